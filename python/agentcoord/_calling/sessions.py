"""Finds the session for `enqueue`: the running handler's, the current test's, or else one for the whole process."""

from __future__ import annotations

import os
import threading
from collections.abc import Callable
from typing import TypeVar
from weakref import WeakKeyDictionary

from .. import _native
from .._bridge.calls import run
from .._bridge.current_task import handled_task
from ..errors import SessionEnded
from .runners import is_running_tests

T = TypeVar("T")

Request = Callable[[_native.Session], "_native.Call[T]"]

test_sessions: dict[_native.Session, str] = {}
"""The session and directory of each open `WorkflowTest`. They apply to every thread, including a test client's."""


class _Process:
    """The sessions of one process, which a forked child can't use."""

    def __init__(self) -> None:
        self.of_tests: WeakKeyDictionary[object, _native.Session] = WeakKeyDictionary()
        self.session: _native.Session | None = None
        self.last_error: Exception | None = None
        self._opening = threading.Lock()

    def open(self, ended: _native.Session | None, earlier_error: Exception | None) -> _native.Session:
        """Callers that have been waiting for the same attempt share its error, or an outage would make them queue."""
        with self._opening:
            if self.session is not None and self.session is not ended:
                return self.session
            if self.last_error is not None and self.last_error is not earlier_error:
                raise self.last_error

            call = _native.open(name="producer", role="agent", capabilities=[], directory=None, state_dir=None)
            try:
                self.session = run(call)
            except Exception as error:
                self.last_error = error
                raise
            return self.session


_processes: dict[int, _Process] = {}


def _get_process() -> _Process:
    # Creating its lock this late lets gevent patch `threading` first.
    return _processes.get(os.getpid()) or _processes.setdefault(os.getpid(), _Process())


def open_temporary(
    path: str, name: str, role: str, working_on: str | None, capabilities: list[str]
) -> _native.Call[_native.Session]:
    """Opens a session in a test's directory, without any settings."""
    return _native.open(
        name=name,
        role=role,
        working_on=working_on,
        capabilities=capabilities,
        directory=path,
        state_dir=f"{path}/.state",
        durability="process",
        is_isolated=True,
    )


def lend_session(task: _native.Task, session: _native.Session) -> None:
    """Makes a task's handler enqueue in its worker's session."""
    task.notes["worker"] = (os.getpid(), session)


def lend_to_tests(client: object, session: _native.Session) -> None:
    """Makes the running tests, if any, enqueue in a client's session."""
    if is_running_tests():
        _get_process().of_tests[client] = session


def stop_lending(client: object) -> None:
    _get_process().of_tests.pop(client, None)


def find_lent_session() -> _native.Session | None:
    if (task := handled_task.get()) and (worker := task.notes.get("worker")):
        process_id, session = worker
        if process_id == os.getpid():
            return session
    chosen = list(test_sessions or _get_process().of_tests.values())
    return chosen[-1] if chosen else None


def _refuse_tests() -> None:
    # This isn't `Refused`, because a view may catch that.
    if is_running_tests():
        raise RuntimeError(
            "this test would enqueue a task for your real workers; run it inside `with WorkflowTest(definitions)`, "
            'or if you mean to use the real queue, inside `with CoordinationClient.session("test")`'
        )


def send(lent: _native.Session | None, request: Request[T]) -> T:
    """Makes a call in the session that's been lent, or in the process's own."""
    if lent is not None:
        return run(request(lent))

    _refuse_tests()
    process = _get_process()
    session = process.session or process.open(None, process.last_error)
    try:
        return run(request(session))
    except SessionEnded:
        # A session that expires is renewed, but not one that has been evicted.
        return run(request(process.open(session, process.last_error)))


async def send_async(lent: _native.Session | None, request: Request[T]) -> T:
    """The same for asyncio, which is only imported here so that blocking programs start faster."""
    from asyncio import to_thread

    from .._awaiting import run

    if lent is not None:
        return await run(request(lent))

    _refuse_tests()
    process = _get_process()
    session = process.session or await to_thread(process.open, None, process.last_error)
    try:
        return await run(request(session))
    except SessionEnded:
        return await run(request(await to_thread(process.open, session, process.last_error)))
