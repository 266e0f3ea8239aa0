"""Keeps a forgotten `await` from skipping a step or a wait.

A handler that's waiting or failing also discards the coroutines that it has kept for later. So an unawaited call only
fails the task if the handler carries on.
"""

from __future__ import annotations

from weakref import WeakSet

from .._native import Task


class Request:
    """An approval that has yet to be decided, and the asyncio task that made the call."""

    def __init__(self, name: str, creator: object) -> None:
        self.name = name
        self.creator = creator
        self.is_handed_over = False
        """Whether another asyncio task has started it."""


class WatchedCalls:
    """What has become of an asyncio handler's calls."""

    def __init__(self) -> None:
        self.unawaited: dict[str, str] = {}
        """The method of each call that it has discarded, or has used as a condition, without starting it."""
        self.requests: WeakSet[Request] = WeakSet()
        self.errors = 0
        """How many of its calls have raised an exception."""
        self.has_raised = False
        """Whether the handler itself has."""

    def add_request(self, name: str, creator: object) -> Request:
        self.requests.add(request := Request(name, creator))
        return request

    def record_error(self) -> None:
        self.errors += 1
        # An error ends a `gather` that the handler has awaited, but leaves its other calls running.
        self.requests.clear()

    def record_ending(self, request: Request | None, runner: int) -> None:
        """Records that a wait is over, in the asyncio task with this `id`. Only an approval has a `request`."""
        if request is not None:
            self.requests.discard(request)
        # The creator may be acting on each outcome in turn, as with `as_completed`, or on the winner of a race.
        self.requests -= {other for other in self.requests if other.is_handed_over and id(other.creator) != runner}


def get_calls(task: Task) -> WatchedCalls:
    calls: WatchedCalls = task.notes.get("calls") or task.notes.setdefault("calls", WatchedCalls())
    return calls


def record_used(task: Task, name: str) -> None:
    if calls := task.notes.get("calls"):
        calls.unawaited.pop(name, None)


def ignore_unawaited(task: Task) -> None:
    if calls := task.notes.get("calls"):
        calls.has_raised = True


def require_awaited(task: Task) -> None:
    """Fails the task, and raises `Fatal`, if its handler has left a call unawaited."""
    if (calls := task.notes.get("calls")) and calls.unawaited and not calls.has_raised and not task.is_suspended:
        name, method = min(calls.unawaited.items())
        task.halt_fatally(
            f"`{name}` was never awaited, so it hasn't happened; add `await` before `task.{method}(...)`, or call "
            "`close()` on a call that you don't need"
        )


def require_unhanded(task: Task, creator: object) -> None:
    """Fails the task, and raises `Fatal`, if another asyncio task is running one of this one's approvals."""
    requests = get_calls(task).requests
    if names := [request.name for request in requests if request.is_handed_over and request.creator is creator]:
        task.halt_fatally(
            f"the handler has gone on while the approval `{min(names)}` is undecided in another asyncio task; add "
            "`await` before the `gather` or the task that has it. To run a step beside it, gather both"
        )
