"""Tells a worker when every branch of an asyncio handler is waiting, so that its task can be suspended at once.

A branch that this can't account for counts as busy, which only delays the suspension by a second.
"""

from __future__ import annotations

import asyncio
import gc
import sys
import threading
from collections.abc import Generator, Iterable
from contextlib import contextmanager
from contextvars import Context
from typing import Any

from .. import _native
from .run import Run, current_run
from .steps import is_in_step
from .unawaited import Request, WatchedCalls

# The native module counts on this many seconds between reports.
_INTERVAL = 0.05
# Enough for a task's end to reach whatever is waiting for it, through a `wait_for` and a `gather` or two.
REACTION_ITERATIONS = 8

# What each of a handler's asyncio tasks is blocked on.
_Snapshot = dict["asyncio.Task[Any]", Any]

# Keeps the latest scan of each thread's event loop.
_local = threading.local()


class Branches:
    """Reports on a run's asyncio tasks for as long as any of them is in a wait."""

    def __init__(self, run: Run) -> None:
        self.loop = asyncio.get_running_loop()
        self._run: Run | None = run
        self.denials: list[tuple[Request, asyncio.Task[Any]]] = []
        """The approvals that were handed to another asyncio task, and have raised `Denied` in it."""
        self._waiting: set[object] = set()
        self._next_look: asyncio.Handle | None = None

    @contextmanager
    def waiting(self, step: _native.Step) -> Generator[None, None, None]:
        """Surrounds a wait."""
        step.expect_reports()
        self._waiting.add(branch := asyncio.current_task())
        self._look_soon()
        try:
            yield
        finally:
            self._waiting.discard(branch)
            self._look_soon()

    def record_denial(self, request: Request, calls: WatchedCalls) -> None:
        """Remembers a denial that was raised in the current asyncio task, if its creator could overlook it."""
        # Once another wait has won a race against it, the creator may have a reason to check it later.
        is_awaited_next = request.is_handed_over and request in calls.requests
        if is_awaited_next and (branch := asyncio.current_task()):
            self.denials.append((request, branch))

    def close(self) -> None:
        self._run = None
        self.denials.clear()
        self._look_soon()

    def _look_soon(self) -> None:
        if self._next_look is not None:
            self._next_look.cancel()
        if not self._waiting or self._run is None or self.loop.is_closed():
            self._next_look = None
        elif self._run.task.is_replaying:
            # The wait is probably over already.
            self._next_look = self.loop.call_later(_INTERVAL, self._look, None, 0)
        else:
            self._next_look = self.loop.call_soon(self._look, None, 0)

    def _look(self, earlier: _Snapshot | None, iterations: int) -> None:
        if self._run is None:
            return
        if iterations:
            self._next_look = self.loop.call_soon(self._look, earlier, iterations - 1)
            return

        snapshot = self._take_snapshot(self._run)
        # A branch may have just ended, and the news takes a few iterations to reach the one that's waiting for it.
        if snapshot is not None and earlier is None and not self._waiting.issuperset(snapshot):
            self._look(snapshot, REACTION_ITERATIONS)
            return

        self._run.task.report_branches(snapshot is not None and earlier in (None, snapshot))
        self._next_look = self.loop.call_later(_INTERVAL, self._look, None, 0)

    def _take_snapshot(self, run: Run) -> _Snapshot | None:
        """Returns `None` if a branch is busy with anything but a wait or other branches."""
        if run.threads or run.task.has_running_steps:
            return None
        branches = {task: getattr(task, "_fut_waiter", None) for task in _list_branches(self.loop, run)}

        for task, future in branches.items():
            if task in self._waiting:
                continue
            if future is None or future.done():
                return None
            if not all(other in branches or other.done() for other in _list_awaited(task, future)):
                return None
        return branches


def _list_branches(loop: asyncio.AbstractEventLoop, run: Run) -> list[asyncio.Task[Any]]:
    """Lists a run's asyncio tasks. The looks that are already due share one scan, since a loop may have thousands."""
    scans: dict[object, dict[Run, list[asyncio.Task[Any]]]] = vars(_local).setdefault("scans", {})
    if loop not in scans:
        scans.clear()
        scans[loop] = {}
        loop.call_soon(scans.clear)
        for task in asyncio.all_tasks(loop):
            context = _get_context(task)
            # What a step has left behind, such as a connection pool's task, can't open a wait.
            if (owner := context.get(current_run)) is not None and not is_in_step(context, owner.task):
                scans[loop].setdefault(owner, []).append(task)
    return scans[loop].get(run, [])


def _get_context(task: asyncio.Task[Any]) -> Context:
    if sys.version_info >= (3, 12):
        return task.get_context()
    else:
        contexts = (item for item in gc.get_referents(task) if type(item) is Context)
        return getattr(task, "_context", None) or next(contexts, Context())


def _list_awaited(task: asyncio.Task[Any], future: asyncio.Future[Any]) -> Iterable[asyncio.Future[Any]]:
    """Lists the futures that stand behind the one that a task is blocked on. A task group only has branches."""
    if (children := getattr(future, "_children", None)) is not None:
        return list(children)

    frames = []
    coroutine: object = task.get_coro()
    while frame := getattr(coroutine, "cr_frame", None):
        frames.append(frame)
        coroutine = getattr(coroutine, "cr_await", None)

    match [(frame.f_globals.get("__name__"), frame.f_code.co_name) for frame in frames[-2:]]:
        case [*_, ("asyncio.tasks", "_wait")]:
            return list(frames[-1].f_locals["fs"])
        case [*_, ("asyncio.tasks", "wait_for")] if asyncio.isfuture(inner := frames[-1].f_locals["fut"]):
            return [inner]
        case [*_, ("asyncio.taskgroups", _) | ("anyio._backends._asyncio", "__aexit__")]:
            return []
        case [("asyncio.tasks", "_wait_for_one"), _]:
            return []
        case _:
            return [future]
