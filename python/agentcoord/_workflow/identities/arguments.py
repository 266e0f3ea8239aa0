"""Lists what a step's function is called with: its arguments, its `self`, and the variables that it has captured."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import partial
from types import CellType, CodeType, FunctionType, MethodType
from typing import Any, NamedTuple

from ..stack import list_frames


class Argument(NamedTuple):
    name: str
    slot: str
    """Where the function takes it. That's the same by position or by keyword, and after a parameter is renamed."""
    value: object
    is_captured: bool = False
    cell: CellType | None = None


def unbind(
    function: Any, args: Sequence[object], kwargs: Mapping[str, object]
) -> tuple[Any, Sequence[object], Mapping[str, object]]:
    """Turns what a partial or a method supplies into arguments. A built-in method keeps its `self` to itself."""
    while True:
        if type(function) is partial:
            function, args, kwargs = function.func, [*function.args, *args], {**function.keywords, **kwargs}
        elif type(function) is MethodType:
            function, args = function.__func__, [function.__self__, *args]
        else:
            return function, args, kwargs


def list_arguments(function: Any, args: Sequence[object], kwargs: Mapping[str, object]) -> list[Argument]:
    """Takes an unbound function."""
    while type(function) is FunctionType and "__wrapped__" in vars(function):
        function = vars(function)["__wrapped__"]
    code = function.__code__ if type(function) is FunctionType else None
    names = code.co_varnames[: code.co_argcount] if code else ()

    arguments = [
        Argument(names[index] if index < len(names) else f"argument {index + 1}", str(index), value)
        for index, value in enumerate(args)
    ]
    if kwargs:
        arguments += [Argument(name, str(index), kwargs[name]) for index, name in enumerate(names) if name in kwargs]
        arguments += [Argument(name, f"{name}=", kwargs[name]) for name in sorted(kwargs) if name not in names]

    if code is not None and code.co_name == "<lambda>":
        # That's how a lambda in a loop keeps its item.
        defaults = function.__defaults__ or ()
        arguments += [Argument(name, "", value, True) for name, value in zip(names[::-1], defaults[::-1], strict=False)]
    if code is not None and code.co_freevars:
        for name, cell in zip(code.co_freevars, function.__closure__ or (), strict=True):
            # The cell may be empty.
            with suppress(ValueError):
                arguments.append(Argument(name, "", cell.cell_contents, True, cell))
    return arguments


def is_handlers_variable(name: str, entry: CodeType | None) -> bool:
    """Returns whether a captured variable belongs to a call that the handler is in, and so ends with the run."""
    return any(name in frame.f_code.co_cellvars for frame in list_frames(entry)[0])
