# Generated from testing/_async.py by `cargo xtask docs`. Don't edit it.
"""Takes a workflow from one wait to the next, in a unit test."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Literal

from .. import _native
from .._sync.routing import Definitions, build_routes
from .._waiting import require_decided, run
from .._bridge import parse
from .._bridge.parse import Duration, Words
from .._calling.sessions import test_sessions
from .._new_task import NewTask
from .._worker.thread_pool import Around, Handler
from .._workflow.unawaited import require_awaited
from ..blocking import CoordinationClient, Task, TempWorkspace
from ..errors import Snooze
from ..records import ApprovalDetail, TaskDetail


class WorkflowTest:
    """A context manager that runs `handler` on a task and its subtasks, in a temporary workspace.

    Methods such as `start` and `approve` return once all the tasks are waiting or finished. The tasks run in a real
    worker, which retries a failed attempt at once. Instead of a handler, you can pass definitions,
    whose cleanups then run too. `around` is the same as for `work`.

    Before a task completes, its handler is replayed as far as its last saved step, so that the test finds whatever
    would stop a replay in production.

    While it's open, `enqueue` uses this workspace, and so does a new session that names no other. Schedules don't run.
    """

    coord: CoordinationClient
    """The worker's session."""
    task_id: str
    """The ID of the task that was started last, or else of the one that your own code created before `run`."""

    def __init__(
        self, handler: Handler[Task] | Definitions, *, capabilities: Words = (), around: Around[Task] | None = None
    ) -> None:
        self._handler = list(handler) if isinstance(handler, Iterator) else handler
        self._tags = build_routes(self._handler, []).tags
        self._capabilities = capabilities
        self._around = around
        self._results: dict[str, object] = {}

    def __enter__(self) -> WorkflowTest:
        self._workspace = TempWorkspace()
        self.coord = self._workspace.session("test", capabilities=self._capabilities)
        self._driver = _native.TestDriver(self.coord._session, self._tags)
        test_sessions[self.coord._session] = self._workspace.path
        vars(self.coord)["_wrap_handler"] = self._replay_before_completing
        return self

    def __exit__(self, *_: object) -> None:
        del test_sessions[self.coord._session]
        with self._workspace:
            self.coord.close()

    def start(self, task: NewTask | str = "Test", *, payload: object = None) -> None:
        """Creates a task from a title and a payload, or from a `NewTask`, and runs it up to its first wait."""
        if isinstance(task, str):
            task = NewTask(task, payload=payload)
        elif payload is not None:
            raise TypeError("give the payload to the NewTask, or pass a title instead")
        if self._tags and not set(self._tags) & set(parse.words("tags", task.tags)):
            raise TypeError(f"start a task from one of the test's definitions, as in {self._tags[0]}.new(...)")
        [self.task_id] = self.coord.create_tasks([task])
        self.run()

    def run(self) -> None:
        """Runs whatever is ready. You only need this after `enqueue`, or a change through `coord`."""
        if not hasattr(self, "task_id") and len(tasks := self.coord.tasks.list(limit=2)) == 1:
            self.task_id = tasks[0].id

        while run(self._driver.has_work()):
            self.coord.work(self._handler, limit=1, around=self._around)

    def task(self) -> TaskDetail:
        """Returns the task's current state, including what it's waiting for."""
        return self.coord.tasks.get(self._require_task_id())

    def result(self) -> Any:
        """Returns the task's result. Raises `TaskFailed` if it has failed, or `AssertionError` if it's unfinished."""
        outcome = self.coord.wait_task(self._require_task_id(), timeout=0)
        if outcome.status == "unfinished":
            raise AssertionError(f"there's no result yet: {self._describe()}")
        return outcome.result()

    def request(self) -> ApprovalDetail:
        """Returns the oldest pending request of the task or its subtasks, or raises `AssertionError`."""
        requests = self.coord.approvals.list(status="pending")
        if not requests:
            raise AssertionError(f"no approval is pending: {self._describe()}")
        return self.coord.approvals.get(requests[0].id)

    def approve(self, note: str | None = None) -> None:
        """Votes to approve the oldest pending request. Each call votes as a different person."""
        self._vote("approve", note)

    def reply(self, reply: object) -> None:
        """Answers the oldest pending request, which has to be a question from `ask`."""
        self._vote("approve", None, reply)

    def reject(self, reason: str) -> None:
        """Rejects the oldest pending request."""
        self._vote("reject", reason)

    def send(self, message: object, *, topic: str | None = None) -> None:
        """Sends the task a message."""
        self.coord.send_to_task(self._require_task_id(), message, topic=topic)
        self.run()

    def skip_wait(self) -> None:
        """Skips ahead until the next sleep, snooze, timeout or approval expires. Raises `Refused` if there's none."""
        run(self._driver.allow(None))
        self.run()

    def skip_time(self, duration: Duration) -> None:
        """Lets some time pass for the workflow. The system's clock doesn't change."""
        run(self._driver.allow(parse.seconds("duration", duration)))
        self.run()

    def _replay_before_completing(self, handler: Handler[Task]) -> Handler[Task]:
        def handle(task: Task) -> object:
            if task.id in self._results:
                result = self._results.pop(task.id)
                task._run.only_replays = True
                handler(task)
                return result

            result = handler(task)
            if not task._run.has_new_steps or task._task.has_ended or task._task.is_suspended:
                return result
            require_decided(task._task)
            require_awaited(task._task)
            self._results[task.id] = result
            raise Snooze(0, "the test is replaying it")

        return handle

    def _require_task_id(self) -> str:
        if not hasattr(self, "task_id"):
            raise AssertionError(
                "the test doesn't know which task you mean; call `start`, call `run` after your code has created one "
                "task, or set `task_id`"
            )
        return self.task_id

    def _vote(self, verdict: Literal["approve", "reject"], note: str | None, reply: object = None) -> None:
        request = self.request()
        voter = f"reviewer-{len(request.votes) + 1}"
        self.coord.approvals.vote(request.id, verdict, by=voter, note=note, reply=reply)
        self.run()

    def _describe(self) -> str:
        task = self.task()
        detail = task.note if task.status == "scheduled" else task.error
        return f"the task is {task.status}" + (f" ({detail})" if detail else "")
