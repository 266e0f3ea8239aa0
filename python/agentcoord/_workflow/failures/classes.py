"""Names a class, so that another process can find it among the ones that it has already loaded."""

from __future__ import annotations

from ..._typed.classes import look_up

# The attribute that marks a stand-in, and holds the name of the class that it passes for.
_STAND_IN = "_agentcoord_stand_in"


def name_class(cls: type) -> list[str]:
    """Returns a class's module and name. If those don't lead back to it, they're followed by its ancestors."""
    if _STAND_IN in vars(cls):
        return list(vars(cls)[_STAND_IN])

    name = [cls.__module__, cls.__qualname__]
    if look_up(*name) is cls:
        return name
    return name + [f"{base.__module__}.{base.__qualname__}" for base in cls.__mro__[1:]]


def find_class(name: list[str]) -> type | None:
    """Returns the class that `name_class` gives this name, if there's exactly one."""
    module, qualname, *ancestors = name
    if not ancestors:
        return look_up(module, qualname)

    # A function may have created it, or it may have taken another's name, as in Pydantic AI.
    matches: set[type] = set()
    pending: list[type] = [BaseException]
    while pending:
        cls = pending.pop()
        if cls.__qualname__ == qualname and _STAND_IN not in vars(cls) and name_class(cls) == name:
            matches.add(cls)
        pending += type.__subclasses__(cls)

    # If there are several, we can't tell which will be caught.
    return matches.pop() if len(matches) == 1 else None


def create_stand_in(base: type, name: list[str], members: dict[str, object]) -> type:
    """Returns a subclass with these members, which passes for the class that `name_class` gives this name."""
    module, qualname, *_ = name
    identity = {"__module__": module, "__qualname__": qualname, _STAND_IN: name}
    return type(qualname.rpartition(".")[2], (base,), members | identity)
