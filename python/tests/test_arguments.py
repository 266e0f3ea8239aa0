"""What the public functions accept, and how they refuse the rest."""

import asyncio
import dataclasses
import inspect
import math
import os
import re
import subprocess
from datetime import datetime, timedelta, timezone
from pathlib import Path

import agentcoord
import pytest
from agentcoord import AgentCoordError, CoordinationClient, InvalidInput, LockHeld, NewTask, Snooze, aio
from clients import async_test

ODD_VALUES = [
    None,
    True,
    -7,
    2**40,
    10**400,
    1.5,
    math.nan,
    1e18,
    "\ud83d",
    b"bytes",
    [7],
    [["nested"]],
    {"key": 7},
    object(),
    timedelta(days=-3),
    timedelta.max,
]
TIMEOUTS = {"wait", "timeout", "grace"}
DURATIONS = TIMEOUTS | {"seconds", "ttl", "lease", "backoff", "delay", "expires_in", "threshold", "duration"}
WAITS = {"approval", "ask", "subtasks", "sleep", "receive", "receive_as"}
WORKFLOW_METHODS = WAITS | {"step", "step_as", "emit", "section"}
# What PyO3's own errors say, or leave in their notes.
PYO3 = re.compile("extract|while processing|argument '|not an instance of|cannot be (cast|converted|interpreted)")


class Api:
    """Calls each public method with arguments that work and don't wait, apart from the one under test."""

    def __init__(self, coord):
        self.coord = coord
        self.task_id = coord.create_task("done")
        coord.claim_task().complete()
        self.thread = coord.post_thread("title", "text")
        self.approval = coord.request_approval("deploy", "now", expires_in=0.001)

    def methods(self):
        """Yields the name of each class and method that has parameters, along with the parameters."""
        for cls in {getattr(agentcoord, name) for name in agentcoord.__all__}:
            for name, method in inspect.getmembers(cls, inspect.isroutine):
                if not name.startswith("_") and getattr(method, "__module__", None) not in {None, "builtins"}:
                    for parameter in inspect.signature(method).parameters.values():
                        # A step passes `args` and `kwargs` on to its function, and a definition `options` to `NewTask`.
                        if parameter.name not in {"self", "args", "kwargs", "options"}:
                            yield cls.__name__, name, parameter.name

    def call(self, cls, name, parameter, value):
        if cls == "Task" and name in WORKFLOW_METHODS:
            self._call_in_worker(name, parameter, value)
            return

        held = []
        try:
            method = getattr(self._instance(cls, held), name)
            if name in {"claim_task", "work"}:
                self.coord.create_task("ready")
            held.append(self._invoke(method, parameter, value))
            if name == "watch_task":
                next(held[-1])
        finally:
            for item in reversed(held):
                self._let_go(item)

    def _call_in_worker(self, name, parameter, value):
        """Calls a task's method from a handler, where a wait doesn't block."""
        errors = []

        def handle(task):
            try:
                if name == "emit":
                    task.step("write", task.emit, value)
                else:
                    self._invoke(getattr(task, name), parameter, value)
            except (agentcoord.Suspended, agentcoord.NoMessage):
                raise
            except BaseException as error:
                errors.append(error)

        self.coord.create_task("workflow")
        self.coord.work(handle, limit=1)
        if errors:
            raise errors[0]

    def _invoke(self, method, parameter, value):
        parameters = inspect.signature(method).parameters
        arguments = {key: value for key, value in self._defaults().items() if key in parameters}
        arguments[parameter] = value
        positional = [key for key, each in parameters.items() if key == "paths" or each.kind is each.POSITIONAL_ONLY]
        values = [arguments.pop(key) for key in positional]
        result = method(*values, **arguments)
        return asyncio.run(result) if inspect.iscoroutine(result) else result

    def _instance(self, cls, held):
        coord = self.coord
        if cls == "Lock":
            held.append(coord.lock_file("outer"))
        elif cls == "Task":
            held.append(coord.claim_task_by_id(coord.create_task("claimed")))
        elif cls == "Definition":
            return agentcoord.define(name="any")(lambda task, payload: None)
        elif cls == "TaskBuilder":
            held.append(CoordinationClient.session("test"))
            return agentcoord.define(name="any")(lambda task: None).using(key="chat")
        elif cls == "TaskHandle":
            handle = agentcoord.define(name="any")(lambda task: None)._make_task_handle(self.task_id)
            handle._session = coord._session
            return handle
        elif cls == "TaskOutcome":
            return coord.wait_task(self.task_id)
        elif cls in {"Limiter", "Reservation"}:
            # A new name keeps an earlier pause or charge from delaying this call.
            limiter = coord.limiter(os.urandom(8).hex(), tokens=1000)
            return limiter if cls == "Limiter" else limiter.take()
        elif cls == "EventStream":
            held.append(coord.events(since=0))
        elif cls == "TaskStream":
            return coord.stream(self.task_id)
        elif cls == "TempWorkspace":
            held.append(agentcoord.TempWorkspace())
        else:
            views = [coord, coord.agents, coord.tasks, coord.board, coord.approvals, coord.audit]
            others = [*views, self.approval, coord.semaphore("model", 1)]
            return next(other for other in others if type(other).__name__ == cls)
        return held[-1]

    def _defaults(self):
        words = "title what reason note message text context description action_type decision_type by"
        return {
            **dict.fromkeys(words.split(), "text"),
            **dict.fromkeys(["seconds", "ttl", "lease", "permits", "duration"], 60),
            "name": "amber",
            "paths": "file",
            "tasks": "title",
            "task": "title",
            "cron": "@yearly",
            "requests": 5,
            "new_tasks": "title",
            "function": lambda: None,
            "cls": object,
            "verdict": "approve",
            "task_id": self.task_id,
            "task_ids": self.task_id,
            "thread": self.thread,
            "approval_id": self.approval.id,
            "handler": lambda task: None,
            "until_empty": True,
            "limit": 1,
            "delay": 60,
        }

    @staticmethod
    def _let_go(item):
        if isinstance(item, CoordinationClient):
            item.close()
        elif isinstance(item, agentcoord.Lock | agentcoord.Permit):
            item.release()


@pytest.fixture
def api(home):
    with CoordinationClient.session("amber", backend="sqlite") as coord:
        yield Api(coord)


def test_every_argument_either_works_or_is_refused_clearly(api):
    unclear = []
    for cls, name, parameter in api.methods():
        for value in ODD_VALUES:
            try:
                api.call(cls, name, parameter, value)
            except AgentCoordError:
                pass
            except BaseException as error:
                text = " ".join([str(error), *getattr(error, "__notes__", [])])
                is_fatal_misuse = type(error) is agentcoord.Fatal and name in WORKFLOW_METHODS
                is_clear = is_fatal_misuse or (type(error) is TypeError and parameter in text)
                if not is_clear or PYO3.search(text):
                    unclear.append(f"{cls}.{name}({parameter}={value!r:.30}): {error!r}")

    assert not unclear, "\n".join(unclear)


def test_a_new_task_has_no_field_that_the_sweep_misses():
    assert {field.name for field in dataclasses.fields(NewTask) if field.repr} < set(
        inspect.signature(CoordinationClient.create_task).parameters
    )


def test_every_duration_takes_a_timedelta_and_every_timeout_none_or_a_passed_deadline(api):
    durations = [method for method in api.methods() if method[2] in DURATIONS]
    assert len(durations) > 20

    for cls, name, parameter in durations:
        for value in [timedelta(minutes=1), *([None, -0.01, timedelta(seconds=-5)] if parameter in TIMEOUTS else [])]:
            try:
                api.call(cls, name, parameter, value)
            except agentcoord.Denied:
                assert cls == "Approval"


def test_converted_values_mean_what_they_say(coord, agentcoord):
    task_id = coord.create_task("a", priority="high", tags=None, touches=Path("a.py"), delay=-0.2)
    later = coord.create_task("b", delay=timedelta(hours=1))
    coord.edit_task(later, priority="low")
    coord.claim_task().progress("a third", percent=33.3)

    task, later = map(coord.tasks.get, [task_id, later])
    assert (task.priority, task.touches, task.percent, later.priority) == (5, ["a.py"], 33, 1)
    assert round((later.scheduled_for - datetime.now(timezone.utc)) / timedelta(minutes=1)) == 60
    assert (Snooze(timedelta(minutes=1)).delay, Snooze(-0.2).delay) == (60, 0)

    with coord.lock_file([Path("b.py"), b"c.py"]) as lock, pytest.raises(LockHeld):
        assert lock.paths == ["b.py", "c.py"]
        coord.lock_file("b.py", wait=-0.2)
    with pytest.raises(InvalidInput, match="None for no limit"):
        coord.lock_file("b.py", wait=-1)

    coord.post_thread("Comma or tab?", "For the CSV", to="@human")
    assert "Comma or tab?" in agentcoord("inbox")


@async_test
async def test_what_async_with_can_enter_is_also_a_coroutine(home):
    coord = await asyncio.create_task(aio.CoordinationClient.session("amber"))
    async with coord, await asyncio.create_task(coord.lock_file("a")) as lock:
        waiting = asyncio.create_task(coord.lock_file("a", wait=None))
        await asyncio.sleep(0)
        waiting.cancel()
        await asyncio.wait([waiting])

        assert waiting.cancelled() and await lock.is_held()


def test_relative_paths_follow_the_current_directory_inside_the_worktree(home):
    def locked(coord, path):
        with coord.lock_file(path) as lock:
            return lock.paths

    git = ["git", "-c", "user.name=a", "-c", "user.email=a@example.invalid"]
    for command in ["init -q", "commit -q --allow-empty -m start", "worktree add -q nested"]:
        subprocess.run([*git, *command.split()], check=True)
    (home / "service").mkdir()
    (home / "service/app.py").touch()

    with CoordinationClient.session("amber") as coord, CoordinationClient.session("heron", directory=".") as fixed:
        os.chdir("service")
        assert locked(coord, "app.py") == locked(coord, "*.py") == ["service/app.py"]
        assert locked(coord, "@name") == ["@name"]
        assert coord.tasks.get(coord.create_task("edit", touches="../app.py")).touches == ["app.py"]
        assert locked(fixed, "app.py") == ["app.py"]

        for elsewhere in [home.parent, home / "nested"]:
            os.chdir(elsewhere)
            assert locked(coord, "app.py") == ["app.py"]


@pytest.mark.parametrize("client", [CoordinationClient, aio.CoordinationClient])
def test_constructing_a_client_with_a_name_says_how_to_open_a_session(client):
    with pytest.raises(TypeError, match=re.escape("call CoordinationClient.session('me')")):
        client("me")
