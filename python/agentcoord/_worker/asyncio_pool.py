"""Runs a worker's handlers as tasks on the caller's event loop. `thread_pool` is the blocking counterpart."""

from __future__ import annotations

import asyncio
import functools
import inspect
import os
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager, AbstractContextManager, asynccontextmanager, suppress
from typing import Generic, TypeVar

from .. import _native
from .._awaiting import require_decided, run
from .._bridge.calls import log_warnings
from .._bridge.current_task import handling
from .._workflow.failures.severity import is_interruption
from .._workflow.telemetry import RunReports
from .._workflow.threads import ThreadSteps, thread_steps
from ..records import Worked
from .endings import after_raise, after_return
from .exits import fail_exiting_handlers, on_event_loops

T = TypeVar("T")

Handler = Callable[[T], Awaitable[object]]
Manager = AbstractContextManager[object] | AbstractAsyncContextManager[object]
Around = Callable[[T], Manager]
StopEvent = asyncio.Event

IS_ASYNC = True

# Whether a handler is interrupted when it loses its task.
CANCELS_HANDLERS = True

# How long the warnings and endings of an idle worker can go unreported.
_LOG_INTERVAL = 0.25


def check_arguments(handler: Handler[T], until: StopEvent | None) -> None:
    """Refuses anything that would block the event loop."""
    is_async_object = callable(handler) and inspect.iscoroutinefunction(type(handler).__call__)
    if not (inspect.iscoroutinefunction(handler) or is_async_object):
        raise TypeError(
            f"the handler must be an `async def` function, not {handler!r}; use functools.partial to pass it "
            "arguments, or agentcoord.CoordinationClient for a blocking handler"
        )
    if until is not None and not inspect.iscoroutinefunction(getattr(until, "wait", None)):
        raise TypeError(f"until must be an asyncio.Event, not {until!r}")


@asynccontextmanager
async def enter(manager: Manager) -> AsyncGenerator[None, None]:
    """Enters either kind of context manager."""
    if isinstance(manager, AbstractAsyncContextManager):
        async with manager:
            yield
    else:
        with manager:
            yield


async def wait_forever() -> None:
    """Does nothing but log warnings and let signal handlers run."""
    while True:
        await asyncio.sleep(_LOG_INTERVAL)
        log_warnings()


class Pool(Generic[T]):
    """Carries out a running worker's orders."""

    def __init__(
        self,
        worker: _native.Worker,
        handler: Handler[T],
        wrap: Callable[[_native.Task], T],
        until: StopEvent | None,
    ) -> None:
        self._worker = worker
        self._handler = handler
        self._wrap = wrap
        self._until = until
        self._process = os.getpid()
        self._reports = RunReports(worker)
        self._running: dict[int, asyncio.Task[_native.Ending]] = {}
        self._jobs: dict[int, _native.Job] = {}
        self._threads: dict[int, ThreadSteps] = {}
        self._cancelled: set[int] = set()

    async def run(self) -> Worked:
        """Returns once the worker has finished and every handler that it hasn't abandoned has returned."""
        stopper = asyncio.create_task(self._stop_when_asked())
        logger = asyncio.create_task(self._keep_reporting())
        try:
            await self._carry_out_orders()
            return await run(self._worker.join())
        except asyncio.CancelledError:
            if self._worker.is_terminating:
                await self._let_steps_finish()
            raise
        finally:
            stopper.cancel()
            logger.cancel()
            try:
                await self._shut_down()
            finally:
                self._reports.close()

    async def _carry_out_orders(self) -> None:
        while orders := await run(self._worker.next_orders()):
            for order in orders:
                if isinstance(order, int):
                    self._cancel(order)
                else:
                    self._start(order)

    async def _let_steps_finish(self) -> None:
        """Ignores further cancellations, because AnyIO repeats one at every `await`."""
        finishing = asyncio.create_task(self._carry_out_orders())
        while not finishing.done():
            with suppress(asyncio.CancelledError):
                await asyncio.wait([finishing])

    async def _keep_reporting(self) -> None:
        while True:
            await asyncio.sleep(_LOG_INTERVAL)
            log_warnings()
            self._reports.report_endings()
            for token in self._cancelled:
                if self._jobs[token].time_left == 0 and self._threads[token].give_up():
                    self._jobs[token].report_hung_thread()

    async def _stop_when_asked(self) -> None:
        if self._until is not None:
            await self._until.wait()
            self._worker.stop()

    def _start(self, job: _native.Job) -> None:
        if self._until is not None and self._until.is_set():
            self._worker.stop()
        if job.is_worker_stopping:
            job.finish(_native.Ending.release())
            return

        self._reports.report_endings()
        task = job.task()
        threads = self._threads[task.token] = ThreadSteps()
        running = asyncio.create_task(self._handle(task, threads))
        self._running[task.token] = running
        self._jobs[task.token] = job
        on_event_loops.add(task)
        # A callback runs even if the task is cancelled before it starts.
        running.add_done_callback(functools.partial(self._finish, job, task))

    async def _handle(self, task: _native.Task, threads: ThreadSteps) -> _native.Ending:
        thread_steps.set(threads)
        try:
            with handling(task), self._reports.report_run(task):
                try:
                    result = await self._handler(self._wrap(task))
                finally:
                    await threads.wait_if_stopping()
                await require_decided(task)
                return after_return(task, result)
        except SystemExit as error:
            # Letting this out stops the event loop, which is also right in a child that the handler has forked.
            if is_interruption(error) or os.getpid() != self._process:
                raise
            return after_raise(task, error)

    def _cancel(self, token: int) -> None:
        # A second cancellation would interrupt the handler's cleanup.
        if token in self._running and token not in self._cancelled:
            self._cancelled.add(token)
            self._jobs[token].interrupt()
            self._threads[token].is_stopping = True
            self._running[token].cancel()

    def _finish(self, job: _native.Job, task: _native.Task, running: asyncio.Task[_native.Ending]) -> None:
        was_cancelled = task.token in self._cancelled
        self._cancelled.discard(task.token)
        del self._running[task.token], self._jobs[task.token], self._threads[task.token]
        on_event_loops.discard(task)

        try:
            ending = running.result()
        except (KeyboardInterrupt, SystemExit):
            # The event loop has already raised it.
            self._worker.release()
            ending = _native.Ending.release()
        except BaseException as error:
            # A cancellation that didn't come from here counts as a failure, or the task could come back forever.
            is_expected = was_cancelled and isinstance(error, asyncio.CancelledError)
            ending = _native.Ending.release() if is_expected else after_raise(task, error)
        # The exception's traceback now includes this frame. That cycle would keep the handler's locals alive.
        del running

        # A handler that catches its cancellation and returns, or raises something else, still hasn't done its work.
        job.finish(_native.Ending.release() if was_cancelled else ending)

    async def _shut_down(self) -> None:
        if self._running:
            fail_exiting_handlers()
        released = self._worker.shut_down()
        for token in self._running:
            self._cancel(token)
            self._threads[token].give_up()
        await run(released)

        if stopping := [self._running[token] for token, job in self._jobs.items() if not job.is_abandoned]:
            await asyncio.wait(stopping)
