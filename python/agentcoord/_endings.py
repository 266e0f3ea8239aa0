"""Turns what a handler or a `with` block did into the ending of its task."""

from __future__ import annotations

import json
import logging
import traceback

from ._native import Ending
from .errors import Fatal, InvalidInput, Snooze

_logger = logging.getLogger("agentcoord")

# Python would write NaN and Infinity, which aren't JSON.
_encode = json.JSONEncoder(allow_nan=False).encode


def after_return(task_id: str, result: object) -> Ending:
    """Completes the task, unless the result can't be stored. Another attempt wouldn't help with that."""
    try:
        return Ending.complete(None if result is None else _encode(result))
    except Exception as error:
        return after_raise(task_id, Fatal(f"the handler's result isn't JSON: {error}"))


def after_raise(task_id: str, error: BaseException) -> Ending:
    """Logs a handler's exception, and fails or snoozes the task."""
    if isinstance(error, Fatal):
        _logger.error("task %s failed and won't be retried: %s", task_id, error, exc_info=error.__cause__)
    elif not isinstance(error, Snooze):
        _logger.error("the handler of task %s raised an exception", task_id, exc_info=error)
    return from_exception(error)


def from_exception(error: BaseException) -> Ending:
    """Fails or snoozes the task."""
    if isinstance(error, Snooze):
        try:
            return Ending.snooze(error.delay, str(error.reason))
        except InvalidInput as invalid:
            return Ending.fail(str(invalid), retry=False)
    if isinstance(error, Fatal):
        return Ending.fail(str(error), retry=False)

    # Unlike str(), this names the type, and copes with an exception that can't be printed.
    return Ending.fail("".join(traceback.format_exception_only(error)), retry=True)
