"""Blames a handler if an asyncio task that it has started calls `sys.exit`.

That stops the event loop without passing through the handler. If its task were then released for free, like the others,
it would stop one worker after another, forever.
"""

from __future__ import annotations

import gc
from collections.abc import Iterator
from contextlib import suppress
from contextvars import Context

from .._bridge.current_task import handled_task
from .._native import Task
from .._workflow.failures.severity import is_interruption
from ..errors import AgentCoordError
from .endings import after_raise

# How long the backend gets to record a failure. The program is exiting, so it's fine to block the event loop.
_RECORD_TIMEOUT = 5.0

# The tasks whose handlers are running on an event loop.
on_event_loops: set[Task] = set()


def fail_exiting_handlers() -> None:
    """Fails their attempts, as if they had called `sys.exit` themselves. This has to come before any release."""
    if not on_event_loops:
        return

    for task, error in _find_exits():
        on_event_loops.discard(task)
        # A forked child can't use its parent's tasks.
        with suppress(AgentCoordError):
            task.end(after_raise(task, error)).wait(_RECORD_TIMEOUT)


def find_handled_task(asyncio_task: object) -> Task | None:
    """Returns the task whose handler is running in an asyncio task, or has started it."""
    # asyncio only reveals a task's context from Python 3.12.
    context = next((part for part in gc.get_referents(asyncio_task) if type(part) is Context), Context())
    return context.get(handled_task)


def _find_exits() -> Iterator[tuple[Task, SystemExit]]:
    import asyncio  # Importing it up front would slow down the startup of blocking programs.

    # asyncio doesn't list finished tasks.
    for child in gc.get_objects():
        if not issubclass(type(child), asyncio.Task) or not child.done() or child.cancelled():
            continue

        task = find_handled_task(child)
        if task is not None and task in on_event_loops:
            error = child.exception()
            if isinstance(error, SystemExit) and not is_interruption(error):
                yield task, error
