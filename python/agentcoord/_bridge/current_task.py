"""Tells the native module which task's handler is making a call, so that one with a lost session can't write."""

from __future__ import annotations

from collections.abc import Generator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from .._native import Task

handled_task: ContextVar[Task | None] = ContextVar("agentcoord task", default=None)

_running: set[Task] = set()


@contextmanager
def handling(task: Task) -> Generator[None, None, None]:
    """Surrounds a handler, which must have a context of its own."""
    handled_task.set(task)
    task.enter()
    _running.add(task)
    try:
        yield
    finally:
        _running.discard(task)
        task.leave()


@contextmanager
def acting_for(task: Task) -> Generator[None, None, None]:
    """Surrounds a step, which belongs to its handler even in a pool's thread that hasn't inherited the context."""
    if handled_task.get() is not None or task not in _running:
        yield
        return

    handled_task.set(task)
    try:
        yield
    finally:
        handled_task.set(None)
