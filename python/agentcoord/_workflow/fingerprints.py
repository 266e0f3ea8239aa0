"""Describes a step's function and its plain arguments, so that a replay can notice a reordered loop or a renamed step.

Only a digest is saved. Since a replay only acts on descriptions that match, one that varies between runs does no harm.
"""

from __future__ import annotations

import json
from binascii import crc32
from collections.abc import Mapping, Sequence
from contextlib import suppress
from enum import Enum
from functools import partial
from types import BuiltinFunctionType, FunctionType, MethodDescriptorType, MethodType
from typing import Any

# The function, the arguments, and whether there are any and all of them are plain.
Fingerprint = tuple[str, str, bool]

# The values of these modules' classes are fully described by their text.
_TEXT_MODULES = {"datetime", "decimal", "fractions", "ipaddress", "pathlib", "uuid"}


def identify_step(function: Any, args: Sequence[object], kwargs: Mapping[str, object]) -> Fingerprint | None:
    while type(function) is partial:
        args, kwargs = [*function.args, *args], {**function.keywords, **kwargs}
        function = function.func
    captured = _list_captured(function)
    if not args and not kwargs and not captured:
        return None

    encoder = _Encoder(sort_keys=True)
    # A closure may depend on much more than these values.
    encoder.is_complete = bool(args or kwargs)
    try:
        arguments = encoder.encode([args, kwargs, captured])
        return _name_function(function), arguments, encoder.is_complete
    except Exception:
        # They have a cycle, or keys that JSON can't sort. The step is then only known by its name.
        return None


def identify_section(function: object, args: Sequence[object], kwargs: Mapping[str, object]) -> Fingerprint | None:
    """Leaves out lists, because a chat passes its whole history to each section, and skipping those has to be quick."""
    args = [None if type(value) is list else value for value in args]
    kwargs = {name: value for name, value in kwargs.items() if type(value) is not list}
    found = identify_step(function, args, kwargs)
    # Renaming a section repeats nothing, since the calls inside it keep their names.
    return found and (found[0], found[1], False)


class _Encoder(json.JSONEncoder):
    is_complete = True

    def default(self, o: Any) -> object:
        # `isinstance` or `hasattr` could make a lazy object load itself.
        cls: Any = type(o)
        if cls in (set, frozenset):
            return sorted(map(self.encode, o))
        if cls is bytes:
            return [len(o), crc32(o)]
        if issubclass(cls, Enum) or cls.__module__.partition(".")[0] in _TEXT_MODULES:
            return str(o)
        if hasattr(cls, "__dataclass_fields__"):
            return [cls.__qualname__, [getattr(o, name, None) for name in cls.__dataclass_fields__]]
        if hasattr(cls, "__pydantic_validator__"):
            return [cls.__qualname__, vars(o), getattr(o, "__pydantic_extra__", None)]
        # As in `task.step("charge", asyncio.to_thread, charge, order)`.
        if issubclass(cls, type) or (cls is FunctionType and o.__closure__ is None):
            return _name_function(o)

        self.is_complete = False
        return None


def _list_captured(function: object) -> list[object]:
    """Lists a closure's texts, numbers and functions, such as a loop's item, or what a decorator has wrapped."""
    if type(function) is not FunctionType:
        return []

    values = list(function.__defaults__ or ()) if function.__name__ == "<lambda>" else []
    for cell in function.__closure__ or ():
        # The cell may be empty.
        with suppress(ValueError):
            values.append(cell.cell_contents)

    functions = [_name_function(value) for value in values if type(value) is FunctionType]
    return [*functions, *(value for value in values if type(value) in (str, int))]


def _name_function(function: Any) -> str:
    cls = type(function)
    if not issubclass(cls, (FunctionType, MethodType, BuiltinFunctionType, MethodDescriptorType, type)):
        # A wrapper such as `functools.cache` has its function's name.
        wrapped = getattr(function, "__dict__", {}).get("__wrapped__")
        return _name_function(wrapped or cls)

    name = f"{getattr(function, '__module__', '')}.{function.__qualname__}"
    if cls is MethodType:
        # It may be inherited.
        return f"{name} {type(function.__self__).__qualname__}"
    if cls is FunctionType and function.__name__ == "<lambda>":
        return f"{name} {function.__code__.co_names} {function.__code__.co_freevars}"
    return name
