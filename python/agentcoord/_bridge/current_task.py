"""Tells the native module which task's handler is making a call, so that one with a lost session can't write."""

from __future__ import annotations

from collections.abc import Generator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from .._native import Task

handled_task: ContextVar[Task | None] = ContextVar("agentcoord task", default=None)


@contextmanager
def handling(task: Task) -> Generator[None, None, None]:
    """Surrounds a handler, which must have a context of its own."""
    handled_task.set(task)
    task.enter()
    try:
        yield
    finally:
        task.leave()
