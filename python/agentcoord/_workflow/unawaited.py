"""Keeps a forgotten `await` from skipping an approval.

A handler that's waiting or failing also discards the coroutines that it has kept for later. So an unawaited approval
only fails the task if the handler carries on.
"""

from __future__ import annotations

from weakref import WeakKeyDictionary

from .._native import Task

# The approvals that each task's handler has discarded, or has used as a condition, without starting them. This is
# `None` once the handler has raised an exception.
_unawaited: WeakKeyDictionary[Task, set[str] | None] = WeakKeyDictionary()


def record_unawaited(task: Task, name: str) -> None:
    if (names := _unawaited.setdefault(task, set())) is not None:
        names.add(name)


def record_used(task: Task, name: str) -> None:
    if names := _unawaited.get(task):
        names.discard(name)


def ignore_unawaited(task: Task) -> None:
    _unawaited[task] = None


def require_awaited(task: Task) -> None:
    """Fails the task, and raises `Fatal`, if its handler has left an approval unawaited."""
    if _unawaited and (names := _unawaited.get(task)) and not task.is_suspended:
        task.halt_fatally(
            f"the approval `{min(names)}` was never awaited, so nobody was asked; add `await` before "
            "`task.approval(...)`, or call `close()` on a request that you don't need"
        )
