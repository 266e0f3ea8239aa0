"""Tells how serious an exception is: whether it stops the program, fails its task permanently, or allows a retry."""

from __future__ import annotations

import inspect
import traceback
from itertools import pairwise

from ...errors import Denied, Fatal, NoMessage, Snooze
from .causes import group_members
from .providers import find_retry_after, is_fallback_group, is_refusal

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
    vars(error)[_PERMANENT] = True
    for member in group_members(error):
        mark_permanent(member)


def is_permanent(error: BaseException) -> bool:
    # A handler that snoozes because of a refusal expects something to change in the meantime.
    return _PERMANENT in vars(error) or (is_refusal(error) and not isinstance(error, Snooze))


def find_retry_delay(error: BaseException) -> float | None:
    """Returns how many seconds have to pass at least before an error is retried, or `None` if it mustn't be."""
    inner = unwrap(error)
    if not isinstance(inner, Exception) or isinstance(inner, Snooze) or is_fatal(inner) or is_permanent(inner):
        return None
    return find_retry_after(inner)


def unwrap(error: BaseException) -> BaseException:
    """Returns the exception that counts, out of those that a task group has wrapped."""
    choose = min if is_fallback_group(error) else max
    return choose(map(unwrap, group_members(error)), key=_severity, default=error)


def _severity(error: BaseException) -> tuple[int, float]:
    """Ranks exceptions that were raised together. A snooze mustn't hide a real failure, and the longest delay wins."""
    if is_interruption(error):
        return 4, 0
    if is_fatal(error) or is_permanent(error):
        return 3, 0
    if isinstance(error, Snooze):
        return 1, error.delay
    if isinstance(error, Exception | SystemExit):
        return 2, find_retry_after(error)
    return 0, 0
