"""Turns what a handler or a `with` block did into the ending of its task."""

from __future__ import annotations

import sys
import traceback

from .. import _json
from .._bridge import parse
from .._bridge.calls import escape_controls, logger
from .._native import Ending, Task
from .._workflow.failures.causes import find_causes
from .._workflow.failures.credentials import find_credentials
from .._workflow.failures.location import locate
from .._workflow.failures.providers import find_retry_after
from .._workflow.failures.severity import is_fatal, is_interruption, is_permanent, unwrap
from .._workflow.unawaited import ignore_unawaited, require_awaited
from ..errors import Fatal, InvalidInput, Snooze, TaskLost

# Redacting is slow, and only a much shorter start of a reason is stored.
_MAX_REASON_LENGTH = 100_000


def after_return(task: Task, result: object) -> Ending:
    """Completes the task, unless the result can't be stored. Another attempt wouldn't help with that."""
    try:
        require_awaited(task)
        # A definition knows which type its result will be read as.
        encode = task.notes.get("encode_result")
        return Ending.complete(encode(result) if encode else _json.encode("the handler's result", result))
    except Exception as error:
        return after_raise(task, Fatal(error))


def after_block(error: BaseException) -> Ending:
    """Ends the task of a `with` block that raised an exception. A cancellation releases it, like an interruption."""
    inner = unwrap(error)
    is_failure = isinstance(inner, Exception | SystemExit) and not is_interruption(inner)
    ending = _from_exception(inner) if is_failure else Ending.release()
    return ending.caused_by(find_causes(error, with_tags=True))


def after_fail(reason: str | BaseException, retry: bool) -> Ending:
    """Fails a task for a reason that the program has given."""
    text = parse.reason(reason)
    if isinstance(reason, str):
        return Ending.fail(text, retry)
    ending = Ending.fail(_redact(text, reason), retry, locate(reason)).retry_after(find_retry_after(unwrap(reason)))
    return ending.caused_by(find_causes(reason, with_tags=True))


def after_snooze(delay: float, reason: str) -> Ending:
    """Snoozes a task. As with `Snooze`, any exception that's being handled counts as the cause."""
    return Ending.snooze(delay, reason).caused_by(find_causes(sys.exc_info()[1]))


def after_raise(task: Task, error: BaseException) -> Ending:
    """Logs a handler's exception, and fails or snoozes the task."""
    ignore_unawaited(task)
    inner = unwrap(error)
    if task.is_suspended or isinstance(inner, TaskLost):
        # The worker knows how the run has ended, whatever has become of the exception, and ignores this ending.
        return Ending.release()

    if is_fatal(inner):
        reason = escape_controls(str(inner))
        logger.error("task %s failed and won't be retried: %s", task.id, reason, exc_info=inner.__cause__)
    elif not isinstance(inner, Snooze):
        logger.error("the handler of task %s raised an exception", task.id, exc_info=error)
    return _from_exception(inner).caused_by(find_causes(error, with_tags=True))


def _from_exception(error: BaseException) -> Ending:
    """Fails or snoozes the task."""
    if isinstance(error, Snooze):
        try:
            return Ending.snooze(float(error.delay), _redact(str(error.reason), error))
        except (InvalidInput, OverflowError) as invalid:
            return Ending.fail(str(invalid), retry=False)
    if is_fatal(error):
        return Ending.fail(_redact(str(error), error), retry=False, location=locate(error))

    # Unlike str(), this names the type, and copes with an exception that can't be printed.
    reason = "".join(traceback.format_exception_only(error))
    ending = Ending.fail(_redact(reason, error), retry=not is_permanent(error), location=locate(error))
    return ending.retry_after(find_retry_after(error))


def _redact(reason: str, error: BaseException) -> str:
    return find_credentials(error).redact(reason[:_MAX_REASON_LENGTH])
