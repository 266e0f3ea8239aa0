"""Stands in for a part of an exception that wasn't saved, and notices if the handler needs it."""

from __future__ import annotations

from collections.abc import Callable
from typing import NoReturn


class Unsaved:
    """Calls `on_use` for anything but a test of identity, or the `repr` in a log message."""

    def __init__(self, on_use: Callable[[], NoReturn]) -> None:
        self._on_use = on_use

    def __repr__(self) -> str:
        return "<not saved>"

    def __getattribute__(self, name: str) -> NoReturn:
        # An exception may pass on the probes of `traceback`, such as `__notes__`, to one of its attributes.
        if name.startswith("__") and name not in ("__class__", "__dict__"):
            raise AttributeError(name)
        _use(self)


def _use(unsaved: Unsaved, *_args: object, **_kwargs: object) -> NoReturn:
    on_use: Callable[[], NoReturn] = object.__getattribute__(unsaved, "_on_use")
    on_use()


# Python looks these up on the class, without calling `__getattribute__`.
_OPERATORS = (
    "str format bytes bool int float index hash len iter contains getitem call enter exit fspath "
    "eq ne lt le gt ge add radd sub rsub mul rmul truediv rtruediv"
)
for _operator in _OPERATORS.split():
    setattr(Unsaved, f"__{_operator}__", _use)
