"""Turns what a handler or a `with` block did into the ending of its task."""

from __future__ import annotations

import inspect
import sys
import traceback
from itertools import pairwise

from . import _json
from ._bridge import parse
from ._bridge.calls import escape_controls, logger
from ._failures.causes import find_causes, group_members
from ._failures.credentials import find_credentials, redact
from ._failures.location import locate
from ._native import Ending, Task
from .errors import Denied, Fatal, InvalidInput, NoMessage, Snooze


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


def after_return(task: Task, result: object) -> Ending:
    """Completes the task, unless the result can't be stored. Another attempt wouldn't help with that."""
    try:
        return Ending.complete(_json.encode("the handler's result", result))
    except Exception as error:
        return after_raise(task, Fatal(error))


def after_block(error: BaseException) -> Ending:
    """Ends the task of a `with` block that raised an exception. A cancellation releases it, like an interruption."""
    inner = unwrap(error)
    is_failure = isinstance(inner, Exception | SystemExit) and not is_interruption(inner)
    ending = _from_exception(inner) if is_failure else Ending.release()
    return ending.caused_by(find_causes(error))


def after_fail(reason: str | BaseException, retry: bool) -> Ending:
    """Fails a task for a reason that the program has given."""
    text = parse.reason(reason)
    if isinstance(reason, str):
        return Ending.fail(text, retry)
    return Ending.fail(redact(text, find_credentials(reason)), retry, locate(reason)).caused_by(find_causes(reason))


def after_snooze(delay: float, reason: str) -> Ending:
    """Snoozes a task. As with `Snooze`, any exception that's being handled counts as the cause."""
    return Ending.snooze(delay, reason).caused_by(find_causes(sys.exc_info()[1]))


def after_raise(task: Task, error: BaseException) -> Ending:
    """Logs a handler's exception, and fails or snoozes the task."""
    if task.is_suspended:
        # The worker knows about the wait, whatever has become of its exception, and ignores this ending.
        return Ending.release()

    inner = unwrap(error)
    if _is_fatal(inner):
        reason = escape_controls(str(inner))
        logger.error("task %s failed and won't be retried: %s", task.id, reason, exc_info=inner.__cause__)
    elif not isinstance(inner, Snooze):
        logger.error("the handler of task %s raised an exception", task.id, exc_info=error)
    return _from_exception(inner).caused_by(find_causes(error))


def unwrap(error: BaseException) -> BaseException:
    """Returns the exception that counts, out of those that a task group has wrapped."""
    return max(map(unwrap, group_members(error)), key=_severity, default=error)


def _severity(error: BaseException) -> tuple[int, float]:
    """Ranks exceptions that were raised together. A snooze mustn't hide a real failure, and the longest one wins."""
    if is_interruption(error):
        return 4, 0
    if _is_fatal(error):
        return 3, 0
    if isinstance(error, Snooze):
        return 1, error.delay
    if isinstance(error, Exception | SystemExit):
        return 2, 0
    return 0, 0


def _is_fatal(error: BaseException) -> bool:
    # Another attempt would get the same verdict from `Task.approval`, whereas `request_approval` may ask again.
    return isinstance(error, Fatal | NoMessage) or (isinstance(error, Denied) and error.outcome is not None)


def _from_exception(error: BaseException) -> Ending:
    """Fails or snoozes the task."""
    credentials = find_credentials(error)
    if isinstance(error, Snooze):
        try:
            return Ending.snooze(float(error.delay), redact(str(error.reason), credentials))
        except (InvalidInput, OverflowError) as invalid:
            return Ending.fail(str(invalid), retry=False)
    if _is_fatal(error):
        return Ending.fail(redact(str(error), credentials), retry=False, location=locate(error))

    # Unlike str(), this names the type, and copes with an exception that can't be printed.
    reason = "".join(traceback.format_exception_only(error))
    return Ending.fail(redact(reason, credentials), retry=True, location=locate(error))
