"""Keeps a forgotten `await` from skipping an approval.

A handler that's waiting or failing also discards the coroutines that it has kept for later. So a discarded one only
fails the task if the handler carries on.
"""

from __future__ import annotations

from weakref import WeakKeyDictionary

from .._native import Task

# The first approval that each task's handler has discarded, or `None` once the handler has raised an exception.
_discarded: WeakKeyDictionary[Task, object] = WeakKeyDictionary()


def record_discarded(task: Task, name: object) -> None:
    _discarded.setdefault(task, name)


def ignore_discarded(task: Task) -> None:
    _discarded[task] = None


def require_awaited(task: Task) -> None:
    """Fails the task, and raises `Fatal`, if its handler has discarded an approval."""
    if _discarded and (name := _discarded.get(task)) is not None and not task.is_suspended:
        task.halt_fatally(
            f"the approval `{name}` was never awaited, so nobody was asked; add `await` before `task.approval(...)`, "
            "or call `close()` on a request that you don't need"
        )
