"""Runs a process's workers in threads, while the main thread decides when the process has to make way for another."""

from __future__ import annotations

import contextvars
import inspect
import math
import signal
import threading
import time
from collections.abc import Callable, Generator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, NoReturn

from .. import _native
from .._bridge.calls import CHECK_INTERVAL, logger, run
from .._worker import sigterm
from .._worker.exits import find_handled_task
from ..blocking import CoordinationClient
from ..errors import AgentCoordError, Refused
from .discovery import AnyDefinition

if TYPE_CHECKING:
    from asyncio import AbstractEventLoop

# `work` would apply a real grace period when the process retires too, and an infinite one means 20 seconds on SIGTERM.
_ENDLESS_GRACE = 1e9
# How long a hung handler has to block the event loop before the other tasks on that loop are given up.
_LOOP_TIMEOUT = 1.0


@dataclass(frozen=True)
class Options:
    """The supervisor's `WorkerOptions`."""

    modules: list[str]
    only: list[str]
    app: str | None
    concurrency: int
    max_tasks: int | None
    grace: float
    is_quiet: bool


def _open_session() -> CoordinationClient:
    """Unlike other programs, a worker converts a shared workspace, and waits for an earlier release to stop."""
    try:
        return CoordinationClient.session("worker")
    except Refused as error:
        if error.rule not in ("earlier_schema", "earlier_processes"):
            raise

    run(_native.upgrade_workspace())
    return CoordinationClient.session("worker")


class _BlockingWorker:
    """A call to `work`, with a session of its own."""

    def __init__(self, definitions: list[AnyDefinition]) -> None:
        self._definitions = definitions
        self.client = _open_session()
        # This claims nothing, but raises an error for any definition or schedule that can't be served.
        self.work(limit=0)
        self.has_finished = False

    def work(self, **options: Any) -> None:
        try:
            self.client.work(self._definitions, **options)
        finally:
            self.has_finished = True

    def give_up_if_blocked(self, hung_tasks: set[str]) -> None:
        """Does nothing, because one thread doesn't hold up the others."""


class _AsyncWorker(_BlockingWorker):
    """Imports asyncio late, because a blocking application may have gevent patch `ssl` first."""

    _loop: AbstractEventLoop | None = None

    def work(self, **options: Any) -> None:
        import asyncio

        from .. import aio

        async def work() -> None:
            self._loop = asyncio.get_running_loop()
            try:
                await aio.CoordinationClient(self.client._session).work(self._definitions, **options)
            finally:
                # `asyncio.run` goes on to wait for any handlers and threads that are hung.
                self.has_finished = True

        asyncio.run(work())

    def give_up_if_blocked(self, hung_tasks: set[str]) -> None:
        """Releases the worker's tasks if a hung handler is keeping them from running."""
        import asyncio

        if self.has_finished or self._loop is None or (current := asyncio.current_task(self._loop)) is None:
            return
        task = find_handled_task(current)
        if task is None or task.id not in hung_tasks:
            return

        has_turned = threading.Event()
        # The loop may have closed since. If the session can't be closed, it expires.
        with suppress(RuntimeError, AgentCoordError):
            self._loop.call_soon_threadsafe(has_turned.set)
            if not has_turned.wait(_LOOP_TIMEOUT):
                self.has_finished = True
                self.client.close()


class Service:
    """Has one worker for each kind of definition."""

    def __init__(self, definitions: list[AnyDefinition], options: Options, tell: Callable[[str], object]) -> None:
        """Opens the sessions, and checks the definitions. `tell` sends the supervisor a message."""
        self._options = options
        self._tell_supervisor = tell
        self._hung_tasks: set[str] = set()
        self._runs = 0
        self._is_retiring = False
        self._lock = threading.Lock()

        asynchronous = [definition for definition in definitions if _is_async(definition.function)]
        blocking = [definition for definition in definitions if definition not in asynchronous]
        kinds = [(_BlockingWorker, blocking), (_AsyncWorker, asynchronous)]
        self._workers = [kind(own) for kind, own in kinds if own]

    def describe_workspace(self) -> str:
        return run(self._workers[0].client._session.describe_workspace())

    def run(self) -> NoReturn:
        """However the process ends, it does so as on SIGTERM, which doesn't wait for threads."""
        sigterm.take_over()
        self._notice_hung_handlers()
        # This comes before the first task, which could kill the process.
        self._tell_supervisor("ready")

        around = None if self._options.max_tasks is None else self._count_run
        options = {"concurrency": self._options.concurrency, "grace": _ENDLESS_GRACE, "around": around}
        for worker in self._workers:
            context = contextvars.copy_context()
            threading.Thread(target=context.run, args=[worker.work], kwargs=options, daemon=True).start()

        release_at = math.inf
        while True:
            time.sleep(CHECK_INTERVAL)
            self._notice_hung_handlers()

            has_finished = [worker.has_finished for worker in self._workers]
            if sigterm.is_terminating():
                release_at = min(release_at, time.monotonic() + self._options.grace)
                if time.monotonic() >= release_at:
                    for running in sigterm.list_workers():
                        running.release()
            elif all(has_finished) if self._is_retiring else any(has_finished):
                signal.raise_signal(signal.SIGTERM)
            elif self._is_retiring:
                # One of the workers may only just have started.
                self._retire()

    def _notice_hung_handlers(self) -> None:
        for task_id in set(_native.take_hung_tasks()) - self._hung_tasks:
            self._hung_tasks.add(task_id)
            self._retire()
            logger.warning("the handler of task %s can't be stopped, so its process is being replaced", task_id)

        if self._hung_tasks:
            for worker in self._workers:
                worker.give_up_if_blocked(self._hung_tasks)

    @contextmanager
    def _count_run(self, task: object) -> Generator[None, None, None]:
        """Counts a run as it ends. Stopping at its start would hand its task over before the first step."""
        try:
            yield
        finally:
            with self._lock:
                self._runs += 1
                is_last = self._runs == self._options.max_tasks
            if is_last:
                self._retire()

    def _retire(self) -> None:
        """Stops claiming, and asks for a replacement. The running steps can take as long as they need."""
        with self._lock:
            if not self._is_retiring:
                self._is_retiring = True
                self._tell_supervisor("retiring")
        for running in sigterm.list_workers():
            running.stop()


def _is_async(function: Callable[..., object]) -> bool:
    return inspect.iscoroutinefunction(function) or inspect.iscoroutinefunction(type(function).__call__)
