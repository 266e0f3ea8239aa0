"""Keeps an asyncio run from counting as stopped while one of its steps is still in `asyncio.to_thread`.

A thread can't be cancelled. So when a worker cancels a handler, such a step waits for its thread, saves the result, and
only then passes the cancellation on.
"""

from __future__ import annotations

import asyncio
from asyncio.threads import to_thread
from collections.abc import Awaitable, Coroutine
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any, cast


@dataclass
class _Step:
    thread: asyncio.Future[object]
    ended: asyncio.Future[None]
    is_cancelled: bool = False


class ThreadSteps:
    """The steps of one run that are in a thread, or are saving what it has returned."""

    def __init__(self) -> None:
        self.is_stopping = False
        """Whether the worker has cancelled the handler. Any other cancellation takes effect at once."""
        self.loop = asyncio.get_running_loop()
        self._steps: dict[int, _Step] = {}

    async def wait_for_thread(self, call: Coroutine[Any, Any, object]) -> object:
        # Awaiting the call would let a cancellation discard its result. Another asyncio task would let a `SystemExit`
        # stop the event loop.
        try:
            thread: asyncio.Future[object] = call.send(None)
        except StopIteration as returned:
            return returned.value
        call.close()

        step = self._steps[id(asyncio.current_task())] = _Step(thread, self.loop.create_future())
        while not thread.done():
            try:
                await asyncio.wait([thread])
            except asyncio.CancelledError:
                if not self.is_stopping:
                    thread.cancel()
                    raise
                step.is_cancelled = True
        return thread.result()

    def end_step(self, runner: int) -> None:
        """Raises the cancellation that a step has held back, if any. `runner` is the `id` of its asyncio task."""
        if step := self._steps.pop(runner, None):
            step.ended.set_result(None)
            if step.is_cancelled:
                raise asyncio.CancelledError

    async def wait_if_stopping(self) -> None:
        """A cancelled `gather` only waits for the first of its branches."""
        if self.is_stopping and self._steps:
            await asyncio.wait([step.ended for step in self._steps.values()])

    def give_up(self) -> bool:
        """Stops waiting for the threads, and returns whether any was still running."""
        were_running = [step.thread.cancel() for step in self._steps.values()]
        return any(were_running)


thread_steps: ContextVar[ThreadSteps | None] = ContextVar("agentcoord thread steps", default=None)


def keep_thread(call: Awaitable[object]) -> Awaitable[object]:
    """Returns what to await in place of the result of a step's function."""
    steps = thread_steps.get()
    is_thread = getattr(call, "cr_code", None) is to_thread.__code__
    if is_thread and steps is not None and steps.loop is asyncio.get_running_loop():
        return steps.wait_for_thread(cast(Coroutine[Any, Any, object], call))
    return call
