"""How ordinary code runs the calls of the native module; `_awaiting` is the same for asyncio."""

from __future__ import annotations

import inspect
import threading
from collections.abc import Callable
from typing import ParamSpec, TypeVar

from ._native import Call

P = ParamSpec("P")
T = TypeVar("T")

Tool = Callable[P, T]


def run(call: Call[T]) -> T:
    """Waits for a call. Other threads run meanwhile, and Ctrl-C ends it."""
    return call.wait()


def lane() -> str:
    """Names the thread that asks for a lock: a deadlock is a circle of threads, not of whole sessions."""
    return f"thread-{threading.get_ident()}"


def check(tool: Callable[P, T]) -> None:
    """Refuses a coroutine function, which would run after the lock was released."""
    if inspect.iscoroutinefunction(tool):
        raise TypeError(f"{tool.__name__} is asynchronous; use agentcoord.aio.CoordinationClient for it")
