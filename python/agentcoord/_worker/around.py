"""Checks the `around` option of `work`, which gives each run a context manager of the program's own."""

from __future__ import annotations

import inspect
from collections.abc import Callable

from .._typed.annotations import accepts


def check_around(around: Callable[..., object] | None, *, is_async: bool) -> None:
    """Refuses a function that would fail every task."""
    if around is None:
        return

    is_undecorated = inspect.isgeneratorfunction(around) or inspect.isasyncgenfunction(around)
    if not callable(around) or not accepts(around, ["task"]) or is_undecorated or inspect.iscoroutinefunction(around):
        raise TypeError(
            f"around must take a task and return a context manager, but got {around!r}; decorate a generator with "
            "@contextmanager, or pass a function such as `lambda task: app.app_context()`"
        )
    if not is_async and inspect.isasyncgenfunction(inspect.unwrap(around)):
        raise TypeError(f"around={around!r} is asynchronous; use agentcoord.aio.CoordinationClient for it")
