"""Turns what a handler or a `with` block did into the ending of its task."""

from __future__ import annotations

import inspect
import traceback
from itertools import pairwise

from . import _json
from ._calls import logger
from ._native import Ending
from .errors import Fatal, InvalidInput, Snooze


def is_interruption(error: BaseException) -> bool:
    """Returns whether an exception stops the whole program, such as Ctrl-C, and so isn't the task's fault.

    `sys.exit` only counts if a signal handler called it. Libraries such as argparse call it when their input is bad.
    """
    if not isinstance(error, SystemExit):
        return isinstance(error, KeyboardInterrupt)

    # A signal handler runs on top of the frame that it interrupts, and gets that frame as an argument.
    frames = [frame for frame, _ in traceback.walk_tb(error.__traceback__)]
    for caller, frame in pairwise(frames):
        names, varargs, _, values = inspect.getargvalues(frame)
        arguments = [*map(values.get, names), *values.get(varargs or "", ())]
        if any(argument is caller for argument in arguments):
            return True
    return False


def after_return(task_id: str, result: object) -> Ending:
    """Completes the task, unless the result can't be stored. Another attempt wouldn't help with that."""
    try:
        return Ending.complete(_json.encode("the handler's result", result))
    except Exception as error:
        return after_raise(task_id, Fatal(error))


def after_block(error: BaseException) -> Ending:
    """Ends the task of a `with` block that raised an exception. A cancellation releases it, like an interruption."""
    is_failure = isinstance(error, Exception | SystemExit) and not is_interruption(error)
    return from_exception(error) if is_failure else Ending.release()


def after_raise(task_id: str, error: BaseException) -> Ending:
    """Logs a handler's exception, and fails or snoozes the task."""
    if isinstance(error, Fatal):
        logger.error("task %s failed and won't be retried: %s", task_id, error, exc_info=error.__cause__)
    elif not isinstance(error, Snooze):
        logger.error("the handler of task %s raised an exception", task_id, exc_info=error)
    return from_exception(error)


def from_exception(error: BaseException) -> Ending:
    """Fails or snoozes the task."""
    if isinstance(error, Snooze):
        try:
            return Ending.snooze(float(error.delay), str(error.reason))
        except (InvalidInput, OverflowError) as invalid:
            return Ending.fail(str(invalid), retry=False)
    if isinstance(error, Fatal):
        return Ending.fail(str(error), retry=False)

    # Unlike str(), this names the type, and copes with an exception that can't be printed.
    return Ending.fail("".join(traceback.format_exception_only(error)), retry=True)
