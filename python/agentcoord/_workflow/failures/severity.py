"""Tells how serious an exception is: whether it stops the program, fails its task permanently, or allows a retry."""

from __future__ import annotations

import inspect
import traceback
from itertools import pairwise

from ...errors import Denied, Fatal, NoMessage, Snooze
from .causes import group_members

_PERMANENT = "_agentcoord_is_permanent"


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


def is_fatal(error: BaseException) -> bool:
    """Returns whether an exception fails its task without a retry."""
    # Another attempt would get the same verdict from `Task.approval`, whereas `request_approval` may ask again.
    return isinstance(error, Fatal | NoMessage) or (isinstance(error, Denied) and error.outcome is not None)


def mark_permanent(error: BaseException) -> None:
    """Has an exception fail its task if it escapes. Unlike `Fatal`, this lets a handler catch it by its class."""
    vars(unwrap(error))[_PERMANENT] = True


def is_permanent(error: BaseException) -> bool:
    return _PERMANENT in vars(error)


def find_retry_delay(error: BaseException) -> float | None:
    """Returns how many seconds have to pass at least before an error is retried, or `None` if it mustn't be."""
    inner = unwrap(error)
    if not isinstance(inner, Exception) or isinstance(inner, Snooze) or is_fatal(inner) or is_permanent(inner):
        return None
    return 0


def unwrap(error: BaseException) -> BaseException:
    """Returns the exception that counts, out of those that a task group has wrapped."""
    return max(map(unwrap, group_members(error)), key=_severity, default=error)


def _severity(error: BaseException) -> tuple[int, float]:
    """Ranks exceptions that were raised together. A snooze mustn't hide a real failure, and the longest one wins."""
    if is_interruption(error):
        return 4, 0
    if is_fatal(error) or is_permanent(error):
        return 3, 0
    if isinstance(error, Snooze):
        return 1, error.delay
    if isinstance(error, Exception | SystemExit):
        return 2, 0
    return 0, 0
