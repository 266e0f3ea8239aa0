"""A task receives each of its messages once, in order."""

import asyncio
import json
import random
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from datetime import date
from pathlib import Path

import pytest
from agentcoord import CoordinationClient, Fatal, InvalidInput, NoMessage, Refused, aio
from clients import PATIENCE, async_test
from conftest import start_redis
from journeys import finish, run_once
from seeds import first_seed

SEED = first_seed(0)


def receive_two(task):
    return [task.receive("first"), task.receive("second")]


def wait_for_event(events, verb):
    while events.next(PATIENCE).verb != verb:
        pass


def test_early_messages_keep_their_order_even_if_they_are_empty(coord):
    messages = [None, [], "", 0, False, {"text": "über"}]
    task_id = coord.create_task("chat")
    for message in messages:
        assert coord.send_to_task(task_id, message)

    task = finish(coord, lambda task: [task.receive(f"turn-{n}", timeout=0) for n in range(6)], task_id)
    assert (task.result, task.unread_messages) == (messages, [])
    assert [(step.kind, step.result) for step in coord.tasks.steps(task_id)] == [("receive", one) for one in messages]


@async_test
async def test_a_message_wakes_an_asyncio_handler(workspace):
    async def handle(task):
        return [await task.receive("first"), await task.receive_as(str, "second")]

    async with aio.CoordinationClient.session("amber") as coord:
        task_id = await coord.create_task("chat")
        for name in ("first", "second"):
            await coord.work(handle, limit=1)
            wait = (await coord.tasks.get(task_id)).waiting_for
            assert (wait.kind, wait.step) == ("receive", name)
            await coord.send_to_task(task_id, name)

        await coord.work(handle, limit=1)
        task = await coord.tasks.get(task_id)
        assert (task.result, task.attempt) == (["first", "second"], 1)


def test_a_wait_blocks_outside_a_worker(coord):
    task_id = coord.create_task("chat")
    task = coord.claim_task()
    with pytest.raises(NoMessage):
        task.receive("silence", timeout=0.01)

    with coord.events() as events, ThreadPoolExecutor() as pool:
        reply = pool.submit(task.receive, "reply")
        wait_for_event(events, "workflow/save")
        coord.send_to_task(coord.create_task("another"), "not yours")
        coord.send_to_task(task_id, "yours")
        assert reply.result() == "yours"
    task.complete()


@async_test
async def test_a_cancelled_receive_leaves_its_message_for_the_next(workspace):
    async with aio.CoordinationClient.session("amber") as coord:
        task_id = await coord.create_task("chat")
        task = await coord.claim_task()
        waiting = asyncio.create_task(task.receive("first"))
        while not await coord.tasks.steps(task_id):
            pass
        waiting.cancel()
        await asyncio.wait([waiting])

        await coord.send_to_task(task_id, "hello")
        assert await task.receive("second") == "hello"


@dataclass
class Booking:
    day: date


def test_a_message_that_does_not_fit_its_type_is_used_up(coord):
    def handle(task):
        with pytest.raises(InvalidInput, match="day"):
            task.receive_as(Booking, "first")
        return task.receive_as(Booking, "second").day.year

    task_id = coord.create_task("book")
    coord.send_to_task(task_id, {"day": "soon"})
    run_once(coord, handle)
    coord.send_to_task(task_id, Booking(date(2030, 1, 2)))
    assert finish(coord, handle, task_id).result == 2030


def test_a_late_message_is_left_for_the_next_wait(coord):
    def handle(task):
        with suppress(NoMessage):
            return ["in time", task.receive("first", timeout=0.2)]
        return ["late", task.receive("second")]

    task_id = coord.create_task("chat")
    run_once(coord, handle)
    next(task for task in coord.watch_task(task_id) if not task.waiting_for or task.waiting_for.step == "second")
    # The deadline's own millisecond still counts as in time.
    coord.wait_task(task_id, timeout=0.01)
    coord.send_to_task(task_id, "hello")
    assert finish(coord, handle, task_id).result == ["late", "hello"]


def test_a_timeout_that_escapes_is_fatal_and_a_retry_waits_again(coord):
    def handle(task):
        return task.receive("reply", timeout=0.01)

    task = finish(coord, handle)
    assert (task.status, task.attempt, task.error_step) == ("failed", 1, "reply")

    coord.retry_task(task.id)
    coord.send_to_task(task.id, "hello")
    assert finish(coord, handle, task.id).result == "hello"


def test_retrying_a_cancelled_task_starts_its_timeout_again(coord):
    task_id = coord.create_task("chat")
    run_once(coord, lambda task: task.receive("reply", timeout=3600))
    coord.cancel_task(task_id)
    coord.retry_task(task_id)

    run_once(coord, lambda task: task.receive("reply", timeout=0))
    assert coord.tasks.get(task_id).status == "failed"


@pytest.mark.parametrize("options", [{}, {"from_start": True}, {"from_step": "second"}])
def test_a_retry_gets_the_same_messages(coord, options):
    def give_up(task):
        raise Fatal(str(receive_two(task)))

    task_id = coord.create_task("chat")
    for message in "abc":
        coord.send_to_task(task_id, message)
    finish(coord, give_up, task_id)

    coord.retry_task(task_id, **options)
    task = finish(coord, receive_two, task_id)
    assert (task.result, task.unread_messages) == (["a", "b"], ["c"])


def test_a_forgotten_message_comes_back_even_if_a_later_one_stays_read(coord):
    def give_up(task):
        raise Fatal(str(receive_two(task)))

    # A deploy adds `first` while the task is already waiting for `second`.
    task_id = coord.create_task("chat")
    run_once(coord, lambda task: task.receive("second"))
    for message in "abc":
        coord.send_to_task(task_id, message)
    finish(coord, give_up, task_id)

    coord.retry_task(task_id, from_step="first")
    assert coord.tasks.get(task_id).unread_messages == ["a", "c"]
    assert finish(coord, receive_two, task_id).result == ["a", "b"]


def test_a_finished_task_refuses_messages_but_remembers_their_keys(coord):
    task_id, other = coord.create_tasks(["chat", "another"])
    assert coord.send_to_task(task_id, "hello", key="hook-1")
    assert coord.send_to_task(other, "hello", key="hook-1")
    coord.cancel_task(task_id)

    assert not coord.send_to_task(task_id, "changed", key="hook-1")
    with pytest.raises(Refused):
        coord.send_to_task(task_id, "hello", key="hook-2")
    assert coord.tasks.get(task_id).unread_messages == ["hello"]


def test_the_command_sends_and_shows_messages_but_does_not_audit_them(coord, agentcoord):
    task_id = coord.create_task("chat")
    run_once(coord, receive_two)
    assert "a message" in agentcoord("tasks", "list")
    assert "waits for a message" in agentcoord("tasks", "show", task_id)

    agentcoord("tasks", "send", task_id, '{"text": "private"}', "--key", "hook")
    assert "already sent" in agentcoord("tasks", "send", task_id, "again", "--key", "hook")
    agentcoord("tasks", "send", task_id, "--message-text", "42")
    agentcoord("tasks", "send", task_id, "private postscript")
    assert coord.tasks.get(task_id).unread_messages == [{"text": "private"}, "42", "private postscript"]
    finish(coord, lambda task: len(receive_two(task)), task_id)

    steps, unread = agentcoord("tasks", "show", task_id).split("unread messages")
    assert '"private"' in steps and "private postscript" in unread
    assert "private" not in repr(coord.audit.read())


def test_no_message_is_lost_or_repeated_through_kills_failover_and_failback(home, tmp_path, monkeypatch, agentcoord):
    """`AGENTCOORD_TEST_SEED` chooses who gets each message, and when the faults happen."""
    chance = random.Random(SEED)
    sent = {}

    def own(process):
        stack.enter_context(process)
        stack.callback(process.kill)
        return process

    def start_worker():
        return own(subprocess.Popen([sys.executable, Path(__file__).parent / "programs/listening_worker.py"]))

    def send(task_id):
        message = f"{task_id}/{len(sent[task_id])}"
        assert coord.send_to_task(task_id, message, key=message)
        sent[task_id].append(message)
        assert not coord.send_to_task(task_id, "repeated", key=chance.choice(sent[task_id]))

    def send_during(fault):
        recipients = chance.choices(list(sent), k=15)
        with coord.events() as events, ThreadPoolExecutor(1) as pool:
            sending = pool.map(send, recipients)
            for _ in range(chance.randint(1, 10)):
                wait_for_event(events, "workflow/save")
            fault()
            list(sending)

    def catch_up():
        # A task that crashed three times without getting any further would be given up on.
        for task_id in sent:
            send(task_id)
            next(task for task in coord.watch_task(task_id) if task.waiting_for)

    def read_backend():
        return json.loads(agentcoord("--json", "tasks", "list"))["meta"]["backend"]

    with ExitStack() as stack:
        server, port = start_redis(tmp_path)
        own(server)
        monkeypatch.setenv("AGENTCOORD_REDIS_URL", f"redis://127.0.0.1:{port}")
        coord = stack.enter_context(CoordinationClient.session("sender"))
        sent.update({task_id: [] for task_id in coord.create_tasks(["chat"] * 3)})

        send_during(start_worker().kill)
        worker = start_worker()
        catch_up()
        assert read_backend() == "redis"

        send_during(server.kill)
        send_during(worker.kill)
        worker = start_worker()
        catch_up()
        assert read_backend() != "redis"

        own(start_redis(tmp_path, port)[0])
        send_during(lambda: agentcoord("store", "use", "redis"))
        send_during(worker.kill)
        start_worker()
        assert read_backend() == "redis"

        for task_id, messages in sent.items():
            coord.send_to_task(task_id, None)
            assert coord.wait_task(task_id, timeout=PATIENCE).result() == messages

    # Not even a run that was killed has seen a message in another place.
    seen = set(Path("seen").read_text().splitlines())
    assert seen == {f"{message} {message}" for messages in sent.values() for message in messages}
