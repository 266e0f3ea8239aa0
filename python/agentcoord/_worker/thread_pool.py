"""Runs a worker's handlers in threads. `asyncio_pool` is the counterpart for asyncio."""

from __future__ import annotations

import contextvars
import functools
import inspect
import queue
import threading
import time
from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import Generic, Protocol, TypeVar

from .. import _native
from .._bridge.calls import CHECK_INTERVAL, log_warnings, run, run_signal_handlers, wait
from .._bridge.current_task import handling
from .._workflow.failures.severity import is_interruption
from .._workflow.telemetry import RunReports
from ..errors import LeaseLost, SessionEnded
from ..records import Worked
from .endings import after_raise, after_return
from .interruption import HandlerThread

T = TypeVar("T")

Handler = Callable[[T], object]
Around = Callable[[T], AbstractContextManager[object]]

IS_ASYNC = False

# Whether a handler is interrupted when it loses its task.
CANCELS_HANDLERS = False

# Waiting on the event itself isn't safe: if a process exits while it waits on a `multiprocessing.Event`, setting that
# event blocks forever.
_STOP_CHECK_INTERVAL = 0.05


class StopEvent(Protocol):
    """An `Event` from `threading` or `multiprocessing`."""

    def is_set(self) -> bool: ...


def check_arguments(handler: Handler[T], until: StopEvent | None) -> None:
    """Refuses anything that needs an event loop."""
    if not callable(handler):
        raise TypeError(f"the handler must be a function, not {handler!r}")
    if inspect.iscoroutinefunction(handler):
        raise _asynchronous_handler(handler)
    if until is not None and not hasattr(until, "is_set"):
        raise TypeError(f"until must be a threading.Event, not {until!r}")


def enter(manager: AbstractContextManager[object]) -> AbstractContextManager[object]:
    """Returns the context manager, since a thread can only enter one kind."""
    return manager


def wait_forever() -> None:
    """Does nothing but log warnings and let signal handlers run."""
    while True:
        time.sleep(CHECK_INTERVAL)
        log_warnings()


def _asynchronous_handler(handler: object) -> TypeError:
    return TypeError(f"the handler {handler!r} is asynchronous; use agentcoord.aio.CoordinationClient for it")


class Pool(Generic[T]):
    """Gives each slot of a running worker a thread."""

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
        self._context = contextvars.copy_context()
        self._reports = RunReports(worker)
        self._started_threads = 0
        self._running: set[HandlerThread] = set()
        self._finished = threading.Event()
        self._aborted_by: BaseException | None = None
        self._inbox: queue.SimpleQueue[Callable[[], None] | None] = queue.SimpleQueue()

    def run(self) -> Worked:
        """Returns once the worker has finished. A handler that outlives its task is left running."""
        try:
            if self._until is not None:
                threading.Thread(target=self._stop_when_asked, daemon=True).start()

            worked = self._record_endings()
        finally:
            self._finished.set()
            self._interrupt_abandoned()
            run(self._worker.shut_down())
            self._reports.close()

        if self._aborted_by is not None:
            raise self._aborted_by
        return worked

    def _start_threads(self) -> None:
        """Starts a thread for each slot, and another for each one that's stuck in an abandoned handler."""
        while self._started_threads < self._worker.concurrency + self._worker.abandoned:
            # These are daemon threads, or such a handler would keep the program alive after Ctrl-C.
            threading.Thread(target=self._serve, name=f"agentcoord-worker-{self._started_threads}", daemon=True).start()
            self._started_threads += 1
            self._interrupt_abandoned()

    def _interrupt_abandoned(self) -> None:
        for thread in self._running.copy():
            thread.interrupt_when_due()

    def _record_endings(self) -> Worked:
        """Passes the handlers' endings on to the worker until it has finished.

        Ctrl-C also kills a handler's subprocesses, which makes the handler return or raise early. Only this thread
        sees the `KeyboardInterrupt`, so going through it keeps such an ending from being recorded.
        """
        join = self._worker.join()
        threading.Thread(target=self._announce_end, args=[join], daemon=True).start()

        while True:
            self._start_threads()
            self._reports.report_endings()
            try:
                # A signal doesn't interrupt a wait on Windows, or if it's delivered to another thread.
                finish = self._inbox.get(timeout=CHECK_INTERVAL)
            except queue.Empty:
                log_warnings()
                continue

            run_signal_handlers()
            if finish is None:
                return join.take()
            finish()

    def _announce_end(self, join: _native.Call[Worked]) -> None:
        wait(join)
        self._inbox.put(None)

    def _stop_if_asked(self) -> bool:
        """Passes a request to stop on to the worker, and returns whether there is one."""
        is_asked = self._until is not None and self._until.is_set()
        if is_asked:
            self._worker.stop()
        return is_asked

    def _stop_when_asked(self) -> None:
        while not self._finished.wait(_STOP_CHECK_INTERVAL):
            if self._stop_if_asked():
                return

    def _serve(self) -> None:
        while job := run(self._worker.next_job()):
            self._inbox.put(functools.partial(job.finish, self._handle(job)))
            if job.is_abandoned:
                return

    def _handle(self, job: _native.Job) -> _native.Ending:
        task = job.task()
        if self._stop_if_asked() or job.is_worker_stopping or task.is_lost:
            return _native.Ending.release()

        # This keeps the end of the slot's last run ahead of this one's start in the log.
        self._reports.report_endings()
        self._running.add(thread := HandlerThread(job))
        try:
            result = self._context.copy().run(self._call_handler, task, thread)
        except BaseException as error:
            # This is how a thread finds out that it should stop, so it isn't worth a traceback.
            if task.is_lost and isinstance(error, LeaseLost | SessionEnded):
                return _native.Ending.release()
            return self._abort(error) if is_interruption(error) else after_raise(task, error)
        finally:
            self._running.discard(thread)

        # A lambda or a decorator can hide an asynchronous handler until it's called.
        if inspect.iscoroutine(result):
            result.close()
            return self._abort(_asynchronous_handler(self._handler))
        return after_return(task, result)

    def _call_handler(self, task: _native.Task, thread: HandlerThread) -> object:
        with handling(task), self._reports.report_run(task), thread:
            return self._handler(self._wrap(task))

    def _abort(self, error: BaseException) -> _native.Ending:
        """Releases every task, and makes `run` raise `error`."""
        self._aborted_by = error
        self._worker.release()
        return _native.Ending.release()
