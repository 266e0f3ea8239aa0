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


def find_running_task() -> Task | None:
    """Returns the task whose handler is making this call. A thread that has outlived its handler has none."""
    task = handled_task.get()
    return task if task in _running else None


def adopt(task: Task) -> bool:
    """Makes a step belong to its handler, even in a pool's thread that hasn't inherited the context.

    Returns whether that was necessary, in which case the caller has to clear `handled_task` after the step.
    """
    is_needed = handled_task.get() is None and task in _running
    if is_needed:
        handled_task.set(task)
    return is_needed


@contextmanager
def adopted(task: Task) -> Generator[None, None, None]:
    """Does the same for another of the task's calls."""
    has_adopted = adopt(task)
    try:
        yield
    finally:
        if has_adopted:
            handled_task.set(None)
