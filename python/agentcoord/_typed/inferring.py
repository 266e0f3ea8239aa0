"""Works out a result's type from its value, and names that type so that another process can find it.

Reading never imports anything: a name only selects a class that the reader has already loaded.
"""

from __future__ import annotations

from collections import Counter, OrderedDict, defaultdict, deque
from contextlib import suppress
from enum import Enum
from itertools import chain
from types import NoneType
from typing import Any, NamedTuple

from . import arrays, providers
from .bulk import Shape
from .changes import Change, list_changes
from .classes import Members, get_class, has_fields, join_members, list_fields, look_up
from .restoring import read_with_shape

Names = list[tuple[str, str, list["Names"]]]
"""The module, the name and the type arguments of each member of a union. Without members, it stands for `Any`."""


class Inferred(NamedTuple):
    shape: Shape
    returned: object
    changes: list[Change]
    """The harmless changes in the fields of its objects."""


def add_type(value: object, shape: Shape) -> Shape:
    return {**shape, "type": _infer([value])}


def try_inferring(value: object, plain: object, shape: Shape, hints: Members = ()) -> Inferred | None:
    """Adds a value's own type to its shape, if that brings it back whole."""
    # This runs the program's own code. The caller explains the loss, since it knows what the program has declared.
    with suppress(Exception):
        shape = add_type(value, shape)
        returned = read_inferred("its JSON", plain, shape, hints)
        changes = list_changes(value, returned)
        if all(change.place and not change.lost_type for change in changes):
            return Inferred(shape, returned, changes)
    return None


def read_inferred(name: str, plain: object, shape: Shape, hints: Members = ()) -> Any:
    """Raises `TypeError` if one of the classes hasn't been imported."""
    return read_with_shape(_resolve(shape["type"]), name, plain, shape, hints, is_exact=True)


def _infer(values: list[Any]) -> Names:
    """Values of the same class share one member, so a long list still has a short type."""
    groups: dict[Any, list[Any]] = {}
    for value in values:
        groups.setdefault(type(value), []).append(value)

    names: Names = []
    for cls, group in groups.items():
        named = _choose_class(cls)
        names.append((named.__module__, named.__qualname__, list(map(_infer, _list_parts(cls, group)))))
    return names


def _choose_class(cls: type) -> Any:
    # These are rebuilt from their shapes.
    if arrays.is_numpy(cls):
        return object
    if issubclass(cls, Enum | bool):
        return cls
    # A task's handle, for example, is stored as a plain string.
    return next((base for base in (str, int, float) if issubclass(cls, base)), get_class(cls))


def _list_parts(cls: Any, values: list[Any]) -> list[list[Any]]:
    """Returns the values that each of a class's type arguments stands for."""
    if cls in (list, tuple, set, frozenset, deque, Counter):
        return [list(chain.from_iterable(values))]
    if cls in (dict, defaultdict, OrderedDict):
        return [list(chain.from_iterable(values)), list(chain.from_iterable(map(dict.values, values)))]

    origin = get_class(cls)
    variables = getattr(origin, "__parameters__", ()) if has_fields(cls) else ()
    if providers.is_model(cls):
        return [providers.list_outputs(values) for _ in variables]
    return [_list_instances(variable, origin, values) for variable in variables]


def _list_instances(variable: object, cls: type, values: list[Any]) -> list[Any]:
    """Returns what a generic class's objects hold in their fields of type `T` or `list[T]`."""
    found: list[Any] = []
    for name, declared in list_fields(cls).items():
        column = [getattr(value, name) for value in values]
        if variable in declared:
            found += column
        elif list[variable] in declared:  # type: ignore[valid-type]
            found += chain.from_iterable(filter(None, column))
    return found


def _resolve(names: Names) -> Any:
    members = []
    for module, name, arguments in names:
        cls: Any = NoneType if (module, name) == ("builtins", "NoneType") else look_up(module, name)
        if cls is None:
            raise TypeError(f"`{module}.{name}` isn't loaded; import it at the top of the handler's module")
        types = tuple(map(_resolve, arguments))
        members.append(cls[(*types, ...) if cls is tuple else types] if types else cls)
    return join_members(tuple(members)) if members else Any
