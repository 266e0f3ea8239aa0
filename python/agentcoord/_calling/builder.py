"""Turns a call into a task, and gives the caller a handle on it."""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Any, Generic, ParamSpec, TypeVar, cast

from .. import _native
from .._bridge import parse
from .._bridge.current_task import find_running_task
from .._bridge.parse import Timeout
from .._new_task import NewTask, encode, require_same_classes
from .._workflow.telemetry import report_sending
from ..errors import Fatal
from ..records import TaskOutcome
from .once import SavedEnqueue, plan_saving
from .parameters import Parameters
from .sessions import Request, find_lent_session, send, send_async, test_sessions

A = ParamSpec("A")
R = TypeVar("R")


class TaskHandle(str, Generic[R]):
    """A task that `enqueue` has created. It's also a string with the task's ID, which is all that gets stored of it."""

    _read_result: Callable[[TaskOutcome], R]
    _session: _native.Session | None

    @property
    def id(self) -> str:
        """The task's ID, as a plain string."""
        return str(self)

    def result(self, timeout: Timeout = math.inf) -> R:
        """Waits for the task, and returns its result as the type that the handler declares.

        Raises `TaskFailed` if it doesn't complete, or `TimeoutError` after `timeout`. In a `WorkflowTest`, it doesn't
        wait, so call the test's `run` first. A handler that would wait gets `Fatal`, and has to use `subtasks` instead.
        """
        return self._read_result(send(self._session, self._wait(timeout))[0])

    async def aresult(self, timeout: Timeout = math.inf) -> R:
        """Like `result`, for asyncio."""
        return self._read_result((await send_async(self._session, self._wait(timeout)))[0])

    def _wait(self, timeout: Timeout) -> Request[list[TaskOutcome]]:
        seconds = parse.timeout("timeout", timeout)
        if seconds != 0 and find_running_task() is not None:
            raise Fatal(f"waiting for task {self.id} would hold a slot that it may need; use `task.subtasks` instead")
        if self._session in test_sessions:
            seconds = 0
        return lambda session: session.wait_tasks([self.id], timeout=seconds, any=False)

    def __reduce__(self) -> tuple[type[str], tuple[str]]:
        return str, (self.id,)


class TaskBuilder(Generic[A, R]):
    """A definition with the options that you've given to `using`. Its methods only take the handler's arguments."""

    def __init__(self, parameters: Parameters, fields: dict[str, Any], read_result: Callable[[TaskOutcome], R]) -> None:
        self._parameters = parameters
        self._fields = fields
        self._read_result = read_result

    def new(self, /, *args: A.args, **kwargs: A.kwargs) -> NewTask:
        """Builds a `NewTask`, for `subtasks`, `create_tasks` or `schedule`."""
        return NewTask(**self._fields, **self._parameters.bind(args, kwargs))

    def enqueue(self, /, *args: A.args, **kwargs: A.kwargs) -> TaskHandle[R]:
        """Like `Definition.enqueue`."""
        with report_sending("create task") as trace_context:
            new = self.new(*args, **kwargs)
            tasks = [encode(new, trace_context)]
            saving = self._plan_saving(new)
            created = saving.send(tasks[0]) if saving else None
            ids, stored = created or send(find_lent_session(), lambda session: session.create_tasks(tasks))
        require_same_classes(tasks, ids, stored)
        return self._make_task_handle(ids[0])

    async def aenqueue(self, /, *args: A.args, **kwargs: A.kwargs) -> TaskHandle[R]:
        """Like `Definition.aenqueue`."""
        with report_sending("create task") as trace_context:
            new = self.new(*args, **kwargs)
            tasks = [encode(new, trace_context)]
            saving = self._plan_saving(new)
            created = await saving.send_async(tasks[0]) if saving else None
            ids, stored = created or await send_async(find_lent_session(), lambda session: session.create_tasks(tasks))
        require_same_classes(tasks, ids, stored)
        return self._make_task_handle(ids[0])

    def _plan_saving(self, new: NewTask) -> SavedEnqueue | None:
        # It asks for the work to be done again, as a poller does each time that it wakes from a snooze.
        if new.rerun:
            return None
        first = dict(zip(self._parameters.names, [new.payload], strict=False))
        arguments = {**first, **(new._arguments or {}), "using(group=...)": new.group}
        return plan_saving(self._fields["_definition"], new.key, arguments)

    def _make_task_handle(self, task_id: str) -> TaskHandle[R]:
        handle = cast("TaskHandle[R]", TaskHandle(task_id))
        handle._read_result = self._read_result
        handle._session = find_lent_session()
        return handle
