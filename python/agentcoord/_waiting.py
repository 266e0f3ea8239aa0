"""How ordinary code runs the calls of the native module; `_awaiting` is the same for asyncio."""

from __future__ import annotations

import itertools
import sys
import threading
import time
from contextlib import AbstractContextManager, nullcontext
from contextvars import ContextVar
from typing import TypeVar
from weakref import WeakKeyDictionary

from ._bridge.calls import run as run
from ._locks.decorator import lock_around as lock_around
from ._native import Call, Step, Task
from ._workflow.alarms import call_within as call_within
from ._workflow.run import Run

T = TypeVar("T")

_numbers = itertools.count(1)
_threads: WeakKeyDictionary[threading.Thread, int] = WeakKeyDictionary()
# A lock can outlive a job on a pool's thread, too. `asyncio.to_thread` gives each job a copy of its caller's context.
_lane: ContextVar[str] = ContextVar("agentcoord lane", default="")


def run_in_turn(step: Step, call: Call[T]) -> T:
    """The same as `run`, because no other task can block this thread."""
    return run(call)


def run_wait(state: Run, step: Step, call: Call[T]) -> T:
    """Lets a handler's task be suspended at once if no other thread could open a wait."""
    if state.thread == threading.get_ident() and not state.threads:
        state.task.report_branches(True)
    return run(call)


def let_rivals_open(state: Run) -> None:
    """Does nothing, because threads can't race a step against a wait."""


def let_handler_react(state: Run) -> None:
    """Does nothing, because a thread's step can't be cancelled."""


def resolve(result: object) -> object:
    """Returns what a step's function has produced."""
    return result


def watch_handler(state: Run) -> AbstractContextManager[object]:
    """Does nothing, because a thread that's waiting can't be cancelled."""
    return nullcontext()


def pause(seconds: float) -> None:
    time.sleep(seconds)


def require_decided(task: Task) -> None:
    """Does nothing, because there's no `await` to forget."""


def hand_over(handler: object, step: Step) -> None:
    """Does nothing, because there's no telling when a thread has reacted to a step's outcome."""


def in_order(handler: object) -> AbstractContextManager[object]:
    """Does nothing, because threads can overtake each other anyway."""
    return nullcontext()


def lane() -> str:
    """Names the thread that asks for a lock: a deadlock is a circle of threads, not of whole sessions."""
    # A thread's ID won't do, because a lock can outlive its thread, whose ID is then reused.
    thread = f"thread-{_threads.setdefault(threading.current_thread(), next(_numbers))}"

    # A blocking call holds up all the tasks of an event loop. Importing asyncio just to ask would slow down startup.
    get_running_loop = getattr(sys.modules.get("asyncio"), "_get_running_loop", None)
    if get_running_loop and get_running_loop():
        return thread

    if not _lane.get().startswith(f"{thread}-"):
        _lane.set(f"{thread}-{next(_numbers)}")
    return _lane.get()
