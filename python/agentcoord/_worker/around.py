"""Checks the `around` option of `work`, which gives each run a context manager of the program's own."""

from __future__ import annotations

import inspect
import sys
from collections.abc import Callable

from .._bridge.calls import logger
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


def warn_about_shared_context(concurrency: int) -> None:
    """Warns if concurrent handlers would inherit one Flask context, and with it one database session."""
    has_app_context = getattr(sys.modules.get("flask"), "has_app_context", None)
    if concurrency > 1 and has_app_context is not None and has_app_context():
        logger.warning(
            "this worker's handlers share one Flask application context, so one can commit or roll back another's "
            "writes; pass `around=lambda task: app.app_context()` to `work`"
        )
