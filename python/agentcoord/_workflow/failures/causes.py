"""Traces an exception back to the steps and waits that it comes from."""

from __future__ import annotations

import itertools
import sys
from collections.abc import Sequence

from ...errors import Denied, Fatal, Snooze, TaskFailed

# The attribute that says which tries of steps have raised an exception.
MARK = "_agentcoord_step"
# The attribute that identifies any exception that a step has been made during.
TAG = "_agentcoord_tag"

_tags = itertools.count(1)


def mark(error: BaseException, *call_ids: str) -> None:
    # This also works for a frozen dataclass.
    vars(error)[MARK] = call_ids


def tag(error: BaseException) -> str:
    """Returns an ID for an exception, which needn't come from a step."""
    return str(vars(error).setdefault(TAG, f"exception {next(_tags)}"))


def mark_timeout(error: BaseException, call_id: str) -> None:
    """Marks the timeout that's being handled. A task group between it and the step raises a cancellation of its own."""
    for candidate in (error, _find_earlier(error)):
        if candidate is not None and is_cancellation(candidate):
            vars(candidate).setdefault(MARK, (call_id,))


def is_cancellation(error: BaseException) -> bool:
    # Importing asyncio just to ask would slow down blocking programs.
    return isinstance(error, getattr(sys.modules.get("asyncio"), "CancelledError", ()))


def group_members(error: BaseException) -> Sequence[BaseException]:
    """Returns the exceptions in a group, and nothing for any other exception."""
    # Python 3.10 only has the class in a backport.
    is_group = any(base.__name__ == "BaseExceptionGroup" for base in type(error).__mro__)
    return getattr(error, "exceptions", ()) if is_group else ()


def find_causes(error: BaseException | None, *, with_tags: bool = False) -> list[str]:
    """Returns the IDs of the failed steps, denied approvals and failed subtasks that have led to an exception.

    `with_tags` also returns the tag of each tagged exception in the chain.
    """
    causes: list[str] = []
    seen: set[int] = set()
    pending = [error]

    while pending:
        error = pending.pop()
        if error is None or id(error) in seen:
            continue
        seen.add(id(error))

        if with_tags and TAG in vars(error):
            causes.append(vars(error)[TAG])
        if found := _identify(error):
            causes += found
        elif isinstance(error, Fatal):
            # The error that it replaces hasn't escaped, but a step may have reacted to it.
            earlier = error.__cause__ or error.__context__
            causes += [vars(earlier)[TAG]] if with_tags and earlier is not None and TAG in vars(earlier) else []
        else:
            pending += [_find_earlier(error), *group_members(error)]
    return causes


def find_handled(innermost: BaseException) -> list[str]:
    """Like `find_causes`, for the exceptions that this `except` block and any outer ones are handling."""
    errors = [innermost]
    while (outer := errors[-1].__context__) is not None and not any(outer is error for error in errors):
        errors.append(outer)
    return [cause for error in errors for cause in find_causes(error)]


def _identify(error: BaseException) -> list[str]:
    fields = vars(error)
    # A step may have asked for the subtask's result, and then both are causes.
    subtask = fields.get("id") if isinstance(error, TaskFailed) else fields.get("_unfinished_task")
    subtasks = [subtask] if subtask else []
    if MARK in fields:
        return [*fields[MARK], *subtasks]
    if isinstance(error, Denied) and error.outcome is not None:
        return [error.outcome.id]
    return subtasks


def _find_earlier(error: BaseException) -> BaseException | None:
    """Returns an exception's cause. Its context doesn't usually count, because that may have been handled by now."""
    if error.__cause__ is not None:
        return error.__cause__

    # Some timeouts, and Python 3.10, replace a cancellation without naming it as the cause.
    context = error.__context__
    is_timeout = isinstance(error, TimeoutError) or is_cancellation(error)
    if isinstance(error, Snooze) or (is_timeout and context is not None and is_cancellation(context)):
        return context
    return None
