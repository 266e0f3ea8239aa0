"""Turns a call into a task, and gives the caller a handle on it."""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Any, Generic, NamedTuple, ParamSpec, TypeVar, cast

from .. import _json, _native
from .._bridge import parse
from .._bridge.current_task import find_running_task
from .._bridge.parse import Timeout
from .._new_task import NewTask, encode, require_same_classes
from .._workflow.telemetry import report_sending
from ..errors import Fatal
from ..records import TaskOutcome
from .once import Created, Save, SavedEnqueue, plan_saving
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


class _Sending(NamedTuple):
    new: dict[str, object]
    letter: tuple[str, str | None, str | None, str | None]

    def request(self, session: _native.Session) -> _native.Call[Created]:
        return session.send_or_start(self.new, self.letter)

    def save(self, step: _native.Step, session: _native.Session) -> _native.Call[Created]:
        return step.send_or_start(session, self.new, self.letter)


def _enqueue(new: dict[str, object]) -> Save:
    return lambda step, session: step.enqueue(session, new)


class TaskBuilder(Generic[A, R]):
    """A definition with the options that you've given to `using`. Its methods only take the handler's arguments."""

    def __init__(self, parameters: Parameters, fields: dict[str, Any], read_result: Callable[[TaskOutcome], R]) -> None:
        self._parameters = parameters
        self._topic = parse.optional(parse.text, "topic", fields.pop("topic", None))
        self._message_key = parse.optional(parse.text, "message_key", fields.pop("message_key", None))
        self._fields = fields
        self._read_result = read_result

    def new(self, /, *args: A.args, **kwargs: A.kwargs) -> NewTask:
        """Builds a `NewTask`, for `subtasks`, `create_tasks` or `schedule`."""
        if self._topic is not None or self._message_key is not None:
            raise TypeError("the options `topic` and `message_key` are only for `send` and `asend`")
        return self._build(args, kwargs)

    def _build(self, args: tuple[object, ...], kwargs: dict[str, object]) -> NewTask:
        return NewTask(**self._fields, **self._parameters.bind(args, kwargs))

    def enqueue(self, /, *args: A.args, **kwargs: A.kwargs) -> TaskHandle[R]:
        """Like `Definition.enqueue`."""
        with report_sending("create task") as trace_context:
            new = self.new(*args, **kwargs)
            tasks = [encode(new, trace_context)]
            saving = self._plan_saving(new)
            created = saving.send(_enqueue(tasks[0])) if saving else None
            ids, stored = created or send(find_lent_session(), lambda session: session.create_tasks(tasks))
        require_same_classes(tasks, ids, stored)
        return self._make_task_handle(ids[0])

    async def aenqueue(self, /, *args: A.args, **kwargs: A.kwargs) -> TaskHandle[R]:
        """Like `Definition.aenqueue`."""
        with report_sending("create task") as trace_context:
            new = self.new(*args, **kwargs)
            tasks = [encode(new, trace_context)]
            saving = self._plan_saving(new)
            created = await saving.send_async(_enqueue(tasks[0])) if saving else None
            ids, stored = created or await send_async(find_lent_session(), lambda session: session.create_tasks(tasks))
        require_same_classes(tasks, ids, stored)
        return self._make_task_handle(ids[0])

    def send(self, message: object, /, *args: A.args, **kwargs: A.kwargs) -> TaskHandle[R]:
        """Sends a message to the unfinished task with this `key`, or else to a new one with these arguments.

        ```python
        chat.using(key=f"chat/{customer}").send("Where's my order?", customer)
        ```

        That's a single operation, so no message is lost. If the task completes after reading at least one, any unread
        messages start a successor with the same arguments. If it has read none, fails or is cancelled, an incident
        lists them. A message with a `message_key` is only sent once, and a handler's replays don't send again.
        """
        with report_sending("send message") as trace_context:
            sending, saving = self._plan_sending(message, self._build(args, kwargs), trace_context)
            ids, _ = (saving.send(sending.save) if saving else None) or send(find_lent_session(), sending.request)
        return self._make_task_handle(ids[0])

    async def asend(self, message: object, /, *args: A.args, **kwargs: A.kwargs) -> TaskHandle[R]:
        """Like `send`, for asyncio."""
        with report_sending("send message") as trace_context:
            sending, saving = self._plan_sending(message, self._build(args, kwargs), trace_context)
            saved = await saving.send_async(sending.save) if saving else None
            ids, _ = saved or await send_async(find_lent_session(), sending.request)
        return self._make_task_handle(ids[0])

    def _plan_sending(
        self, message: object, new: NewTask, trace_context: str | None
    ) -> tuple[_Sending, SavedEnqueue | None]:
        name = self._fields["_definition"]
        if new.key is None:
            raise TypeError(f'a message needs the key of its task, as in {name}.using(key="chat/42").send(message)')

        letter = (_json.encode_input("message", message) or "null", self._message_key, self._topic, trace_context)
        arguments = {"message": message, "using(key=...)": new.key, "using(topic=...)": self._topic}
        return _Sending(encode(new, trace_context), letter), plan_saving(f"{name}.send", self._message_key, arguments)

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
