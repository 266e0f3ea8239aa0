"""Typed tasks: routing, timeouts, cleanups and a program's own IDs."""

import asyncio
import re
import subprocess
import sys
import threading
import time
from dataclasses import dataclass
from pathlib import Path

import pytest
from agentcoord import Fatal, InvalidInput, NewTask, NotFound, Task, TaskOutcome, aio, define
from agentcoord.testing import AsyncWorkflowTest, WorkflowTest
from clients import PATIENCE, async_test

GUIDE = Path(__file__).parents[2] / "docs/guides/definitions.md"


@dataclass
class Push:
    commit: str


@dataclass
class Verdict:
    problems: int


@define()
def lint(task: Task, push: Push) -> Verdict:
    return Verdict(len(push.commit))


def run_python(code):
    return subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, timeout=PATIENCE)


def test_the_guides_review_is_replaced_and_cleaned_up(coord, enqueue_here, capsys):
    definition, push = re.findall(r"```python\n(.*?)```", GUIDE.read_text(), re.DOTALL)[:2]
    exec(definition + push.replace("b2", "a1") + push, guide := {})

    coord.work([guide["review"]], until_empty=True)

    assert capsys.readouterr().out == "a1: cancelled\n"
    assert "b2 looks good" in [coord.tasks.get(task.id).result for task in coord.tasks.list()]


def test_one_worker_serves_many_definitions_and_leaves_other_tasks_alone(coord):
    @define(priority=5)
    def review(task: Task, commits: list[str]) -> int:
        task.step("notify", task.client.create_task, "Not for this worker")
        linted = task.subtasks("lint", [lint.new(Push(commit)) for commit in commits])
        return sum(lint.result(outcome).problems for outcome in linted)

    task_id = coord.create_task(review.new(["a1", "b22"], tags="urgent"))
    assert coord.work([review, lint], until_empty=True).completed == 3

    task = coord.tasks.get(task_id)
    assert (task.title, task.tags, task.priority) == ("review", ["review", "urgent"], 5)
    assert review.result(coord.wait_task(task_id)) == 5
    assert [task.title for task in coord.tasks.list(status="pending")] == ["Not for this worker"]


def test_a_deploy_can_change_the_defaults_behind_a_key(coord):
    def sync(task, files: dict[str, int]):
        pass

    first = coord.create_task(define(max_attempts=2)(sync).new({"a": 1, "b": 2}, key="files"))
    assert coord.create_task(define(max_attempts=9)(sync).new({"b": 2, "a": 1}, key="files")) == first


def test_a_key_finds_its_newest_task(coord):
    with pytest.raises(NotFound):
        coord.tasks.find("a1")

    task_ids = []
    for _ in range(2):
        task_ids.append(coord.create_task(lint.new(Push("a1"), key="a1", rerun=True)))
        coord.work(lint, until_empty=True)
        assert coord.tasks.find("a1") == task_ids[-1]
    assert task_ids[0] != task_ids[1]


def test_a_payload_from_an_untyped_producer_fails_without_a_retry(coord):
    task_id = coord.create_task("By hand", tags="lint", payload={"branch": "main"})
    coord.work(lint, until_empty=True)

    task = coord.tasks.get(task_id)
    assert (task.status, task.attempt) == ("failed", 1)
    assert "the payload of lint doesn't fit" in task.error


def take_two(task, one, other, /):
    pass


async def asynchronous(task):
    pass


def unresolved(task, push: "Missing"):  # noqa: F821
    pass


@pytest.mark.parametrize(
    ("mistake", "error", "advice"),
    [
        (lambda coord: lint.new("a1"), InvalidInput, "doesn't fit"),
        (lambda coord: lint.new(Push("a1"), commit="b2"), TypeError, "no option called commit"),
        (lambda coord: define()(asynchronous).new(7), InvalidInput, "takes no payload"),
        (lambda coord: define(asynchronous), TypeError, "@define()"),
        (lambda coord: define(retries=3)(asynchronous), TypeError, "max_attempts"),
        (lambda coord: define(name="bill ")(asynchronous), InvalidInput, "no leading or trailing spaces"),
        (lambda coord: define(timeout=0)(asynchronous), InvalidInput, "more than 0"),
        (lambda coord: define(cleanup_timeout=0)(asynchronous), InvalidInput, "cleanup_timeout must be more than 0"),
        (lambda coord: define(cleanup_attempts=0)(asynchronous), InvalidInput, "from 1 to 1000"),
        (lambda coord: define(cleanup_attempts=9)(asynchronous), TypeError, "has no cleanup"),
        (lambda coord: coord.create_task(lint.new(Push("a1"), group_limit=2)), InvalidInput, "a group to be set"),
        (lambda coord: define()(take_two), TypeError, "must accept keywords"),
        (lambda coord: define(cleanup=asynchronous)(lint.function), TypeError, "(task, payload, ended)"),
        (lambda coord: coord.create_task(lint.new(Push("a1")), key="a1"), TypeError, "give the options to"),
        (lambda coord: coord.work(define()(unresolved)), TypeError, "top level of the module"),
        (lambda coord: coord.work([lint, define()(lint.function)]), InvalidInput, "two definitions are called lint"),
        (lambda coord: coord.work([lint, lint.function]), TypeError, "decorate it"),
        (lambda coord: coord.work([define()(asynchronous)]), TypeError, "agentcoord.aio"),
        (lambda coord: coord.work([lint], "other"), TypeError, "their own tags"),
        (lambda coord: coord.work([]), InvalidInput, "at least one"),
    ],
)
def test_a_mistake_says_what_to_do(home, mistake, error, advice):
    with WorkflowTest(lint) as test, pytest.raises(error, match=re.escape(advice)):
        mistake(test.coord)


def test_plain_types_work_without_pydantic(home):
    done = run_python("""
import sys
sys.modules["pydantic"] = None
from agentcoord import InvalidInput, define
from agentcoord.testing import WorkflowTest

@define()
def add(task, rows: list[dict[str, float | None]]) -> float:
    return sum(row["price"] or 0 for row in rows)

with WorkflowTest(add) as test:
    test.start(add.new([{"price": 1.5}, {"price": 2}, {"price": None}]))
    print(test.result())
try:
    add.new([{"price": "high"}])
except InvalidInput as error:
    print(error)
""")
    assert done.stdout.startswith("3.5\nthe payload of add doesn't fit list["), done.stderr


@async_test
async def test_a_timeout_cancels_an_asyncio_handler_and_is_a_failed_attempt(workspace):
    journal = []

    async def give_up(task: aio.Task, ended: TaskOutcome):
        steps = await task.client.tasks.steps(ended.id)
        journal.append((ended.reason, [step.name for step in steps]))

    @define(timeout=1, max_attempts=2, backoff=0, cleanup=give_up)
    async def parse(task: aio.Task):
        await task.step("download", journal.append, "downloaded")
        try:
            await task.step("parse", asyncio.Event().wait)
        finally:
            journal.append("stopped")

    async with aio.CoordinationClient.session("parser") as coord:
        task_id = await coord.create_task(parse.new())
        await coord.work([parse], until_empty=True)
        task = await coord.tasks.get(task_id)

    assert journal == ["downloaded", "stopped", "stopped", ("timed out after 1s, in step `parse`", ["download"])]
    assert (task.status, [attempt.crashed for attempt in task.failed_attempts]) == ("dead", [False, False])


@async_test
async def test_a_cleanup_that_hangs_uses_its_own_timeout_and_attempts_and_then_frees_its_group(workspace):
    async def apologize(task: aio.Task, text: str, ended: TaskOutcome):
        await asyncio.Event().wait()

    @define(cleanup=apologize, cleanup_attempts=1, cleanup_timeout=0.05)
    async def reply(task: aio.Task, text: str):
        if text == "first":
            raise Fatal("the model is down")

    async with aio.CoordinationClient.session("chat") as coord:
        _, second = await coord.create_tasks(reply.new(text, group="chat/1") for text in ["first", "second"])
        await coord.work([reply], until_empty=True)
        [cleanup] = await coord.tasks.list(tags="reply.cleanup")

        assert (cleanup.status, cleanup.attempt, cleanup.error) == ("dead", 1, "timed out after 50ms")
        assert (await coord.tasks.get(second)).status == "completed"


def test_a_default_group_limit_only_applies_in_a_group(coord):
    index = define(name="index", group_limit=2)(lambda task: None)

    for options, ready in [({}, 3), ({"group": "acme"}, 2), ({"group": "chat", "group_limit": 1}, 1)]:
        task_ids = coord.create_tasks(index.new(**options) for _ in range(3))
        assert [coord.tasks.get(task_id).status for task_id in task_ids].count("pending") == ready


def test_a_blocking_handler_that_times_out_is_told_and_cannot_complete(coord):
    @define(timeout=0.2, max_attempts=1)
    def parse(task: Task) -> str:
        while not task.is_lost:
            time.sleep(0.01)
        return "too late"

    task_id = coord.create_task(parse.new())
    coord.work(parse, until_empty=True)
    assert coord.wait_task(task_id).reason == "timed out after 200ms"


def test_a_cleanup_starts_when_a_cancelled_thread_stops_even_after_its_slot_has_moved_on(coord):
    journal = []
    has_moved_on = threading.Event()

    @define(cleanup=lambda task, ended: journal.append(ended.status))
    def index(task: Task):
        task.client.create_task(carry_on.new())
        task.client.cancel_task(task.id)
        assert has_moved_on.wait(PATIENCE)
        journal.append("stopped")

    @define()
    def carry_on(task: Task):
        has_moved_on.set()

    coord.create_task(index.new())
    with coord.events() as events:
        coord.work([index, carry_on], until_empty=True)
        assert journal == ["stopped", "cancelled"]
        # Otherwise, it would only have started after its ten seconds.
        while events.next(PATIENCE).verb != "task/vacate":
            pass


def test_a_task_that_kills_its_workers_is_cleaned_up_once(coord):
    program = """
import os
from agentcoord import CoordinationClient, define

@define(cleanup=lambda task, name, ended: print(name, ended.reason))
def index(task, name: str):
    os.kill(os.getpid(), 9)

with CoordinationClient.session("indexer") as coord:
    coord.create_task(index.new("report.pdf", key="report"))
    coord.work([index], until_done=True)
"""
    outputs = [run_python(program).stdout for _ in range(5)]
    assert outputs == ["", "", "", "report.pdf lost 3 workers\n", ""]

    [cleanup] = coord.tasks.list(tags="index.cleanup")
    assert (cleanup.cleanup_of, cleanup.key) == (coord.tasks.find("report"), None)


def test_the_test_helper_runs_subtasks_and_cleanups(home):
    cleaned = []

    @define(cleanup=lambda task, push, ended: cleaned.append(push))
    def publish(task: Task, push: Push):
        task.subtasks("lint", [lint.new(push)])
        task.approval("publish", "Publish it")

    with WorkflowTest([publish, lint]) as test:
        test.start(publish.new(Push("a1")))
        test.reject("not yet")
        assert cleaned == [Push("a1")]

        with pytest.raises(TypeError, match=r"publish\.new"):
            test.start(NewTask("Something else"))


@async_test
async def test_the_test_helper_names_a_missing_definition(home):
    @define()
    async def publish(task: aio.Task):
        await task.subtasks("lint", [lint.new(Push("a1"))])
        raise Fatal("unreachable")

    async with AsyncWorkflowTest(publish) as test:
        with pytest.raises(Exception, match="the definition of the subtask `lint`"):
            await test.start(publish.new())
