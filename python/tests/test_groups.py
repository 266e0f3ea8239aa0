"""Groups and pauses."""

import re
import subprocess
import threading
from pathlib import Path

import pytest
from agentcoord import CoordinationClient, Fatal, InvalidInput, LockHeld, NewTask, Snooze, Task, aio, define
from clients import PATIENCE, async_test
from conftest import start_redis

GUIDE = (Path(__file__).parents[2] / "docs/guides/flow-control.md").read_text()


def run_guide(coord, text, **names):
    """Runs the first of the guide's Python blocks that contains `text`."""
    blocks = re.findall(r"```python\n(.*?)```", GUIDE, re.DOTALL)
    names |= {"coord": coord, "define": define, "Task": Task}
    exec(next(block for block in blocks if text in block), names)
    return names


def test_a_conversation_stays_in_order_through_retries_and_waits(coord, enqueue_here):
    replies = []

    @define()
    def reply(task, message):
        if message == "Hello" and task.attempt == 1:
            task.sleep("think", 0.02)
            raise TimeoutError
        replies.append((message, task.group))

    run_guide(coord, "chat/42", reply=reply)
    assert coord.work([reply], concurrency=4, until_done=True).retried == 1
    assert replies == [("Hello", "chat/42"), ("Are you there?", "chat/42")]


def test_a_small_tenant_only_waits_for_a_large_ones_limit(coord, enqueue_here):
    run_guide(coord, "group_limit")
    coord.create_tasks([NewTask("Index", tags="index_page", group="acme", group_limit=8)] * 120)
    small = coord.create_task("Index", tags="index_page", group="initech", group_limit=8)

    served = []
    assert coord.work(lambda task: served.append(task.group), "index_page", limit=10).completed == 10
    assert served == ["acme"] * 8 + ["initech", "acme"]
    assert [(task.id, task.group) for task in coord.tasks.list(group="initech")] == [(small, "initech")]


@async_test
async def test_a_pause_holds_tasks_until_they_are_resumed(workspace):
    async with aio.CoordinationClient.session("amber") as coord:
        ids = await coord.create_tasks([NewTask("Summarize", tags="llm")] * 80)
        assert await coord.pause_tasks(tag="llm", reason="an outage")
        assert not await coord.resume_tasks()

        [pause] = await coord.tasks.pauses()
        assert (pause.tag, pause.group, pause.by, pause.reason) == ("llm", None, "agent:amber", "an outage")
        assert {(task.status, task.note) for task in await coord.tasks.list()} == {("blocked", "paused")}
        assert await coord.claim_task() is None

        assert await coord.resume_tasks(tag="llm")
        assert [task.id for task in await coord.tasks.list(status="pending")] == ids


def test_the_guides_snooze_outlasts_any_number_of_attempts(coord):
    class Overloaded(Exception):
        pass

    answers = iter([Overloaded()] * 12 + ["A summary"])

    def ask_model(text):
        if isinstance(answer := next(answers), Exception):
            raise answer
        return answer

    def snooze_briefly(delay, reason):
        return Snooze(0.001, reason)

    names = {"ask_model": ask_model, "ProviderDown": Overloaded, "Snooze": snooze_briefly}
    summarize = run_guide(coord, "Snooze", **names)["summarize"]
    task = coord.create_task(summarize.new("A report"))

    assert coord.work([summarize], until_empty=True).released == 12
    assert coord.wait_task(task).result() == "A summary"


def test_a_chat_is_retried_in_order_after_an_outage(coord):
    def reply_during_outage(task):
        raise (Fatal if task.title == "3" else ConnectionError)("bad gateway")

    ids = coord.create_tasks([NewTask(title, group="chat/42", max_attempts=1) for title in "1234"])
    coord.work(reply_during_outage, until_done=True)
    assert coord.retry_tasks(error="no credit") == []
    run_guide(coord, "retry_tasks")

    replies = []
    coord.work(lambda task: replies.append(task.id), until_done=True)
    assert replies == ids


@async_test
async def test_a_group_is_cancelled_with_one_call(workspace):
    async with aio.CoordinationClient.session("amber") as coord:
        ids = await coord.create_tasks([NewTask("Send", group="acme", group_limit=4)] * 80)
        other = await coord.create_task("Send", group="initech")
        for selection in [{}, {"error": " "}, {"tag": "llm", "group": "acme"}, {"group": "acme", "reason": " "}]:
            with pytest.raises(InvalidInput):
                await coord.cancel_tasks(**selection)

        assert await coord.cancel_tasks(group="acme", reason="unsubscribed") == ids
        errors = {task.error for task in await coord.tasks.list(group="acme")}
        assert errors == {"cancelled by agent:amber: unsubscribed"}
        assert (await coord.claim_task()).id == other


def test_the_guides_schedule_starts(coord):
    coord.work([run_guide(coord, "schedule=")["write_digest"]], until_empty=True)
    assert [schedule.name for schedule in coord.schedules()] == ["write_digest"]


def test_a_subtask_in_its_parents_group_is_refused(coord):
    parent = coord.create_task("Reply", group="chat/42")
    coord.work(lambda task: task.subtasks("parts", [NewTask("Search", group=task.group)]), until_empty=True)

    [task] = coord.tasks.list()
    assert (task.id, task.status) == (parent, "failed")
    assert "would deadlock" in task.error


def test_bad_input_changes_nothing(coord):
    for options, message in [
        ({"group": "chat\n42"}, "such as `chat/42`"),
        ({"group": "acme", "group_limit": -1}, "1 to 256"),
        ({"group_limit": 8}, "a group to be set as well"),
        ({"group": "acme", "tags": [str(n) for n in range(17)]}, "at most 16"),
    ]:
        with pytest.raises(InvalidInput, match=message):
            coord.create_tasks(["fine"] * 100 + [NewTask("bad", **options)])
    for scope in [{"tag": ""}, {"tag": "llm", "group": "acme"}]:
        with pytest.raises(InvalidInput):
            coord.pause_tasks(**scope)

    assert coord.tasks.list() == coord.tasks.pauses() == []


def test_a_semaphore_for_each_tenant_still_works(coord):
    """Earlier releases recommended this, before there were groups."""
    is_served = threading.Event()

    def handle(task):
        try:
            permit = coord.semaphore(f"tenant-{task.title}", 2).acquire(wait=0)
        except LockHeld:
            raise Snooze(5, "the tenant is using all its slots") from None
        with permit:
            if task.title == "small":
                is_served.set()
            assert is_served.wait(PATIENCE)

    *_, small = coord.create_tasks(["large"] * 6 + ["small"])
    assert coord.work(handle, concurrency=3, until=is_served).retried == 0
    assert coord.wait_task(small, timeout=0).is_completed


def test_listing_a_group_reads_no_other_groups_tasks(home, monkeypatch, tmp_path):
    server, port = start_redis(tmp_path)
    monkeypatch.setenv("AGENTCOORD_BACKEND", "redis")
    monkeypatch.setenv("AGENTCOORD_REDIS_URL", f"redis://127.0.0.1:{port}?namespace=shop")

    def count_commands():
        stats = subprocess.check_output(["redis-cli", "-p", str(port), "info", "stats"], text=True)
        return int(re.search(r"total_commands_processed:(\d+)", stats)[1])

    try:
        with CoordinationClient.session("shop") as coord:
            coord.create_tasks(NewTask("Index", group=f"tenant/{n % 2}") for n in range(2000))
            coord.cancel_tasks(group="tenant/0")
            own = coord.create_tasks(NewTask("Reply", tags=tag, group="chat") for tag in ["a", "b", "b"])
            coord.cancel_task(own[2])

            before = count_commands()
            assert len(coord.tasks.list(group="chat")) == 3
            assert len(coord.tasks.list(group="chat", tags="b")) == 2
            command = ["agentcoord", "-o", "id", "tasks", "--group=chat", "--since=1h"]
            listed = subprocess.check_output(command, text=True)
            assert sorted(listed.split()) == sorted(own)
            assert count_commands() - before < 800
    finally:
        server.terminate()
        server.wait()


def test_the_cli_pages_through_a_group_and_retries_it(coord, agentcoord):
    own = coord.create_tasks([NewTask("Reply", group="chat")] * 3)
    other = coord.create_task("Reply", group="other")
    # The page is exactly full after the ready task.
    assert own[0] in agentcoord("tasks", "--group=chat", "--limit=1")

    while task := coord.claim_task():
        task.fail("401", retry=False)
    assert "retried 3 tasks" in agentcoord("tasks", "retry", "--group=chat", "--yes")
    assert coord.tasks.get(other).status == "failed"
