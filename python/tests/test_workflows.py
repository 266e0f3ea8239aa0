"""Saved steps and waits, as ordinary Python meets them. The library's tests cover the rules."""

import asyncio
import gc
import logging
import subprocess
import sys
import threading
import uuid
import weakref
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from datetime import date
from pathlib import Path

import anyio
import pytest
from agentcoord import CoordinationClient, Denied, Fatal, InvalidInput, LeaseLost, NewTask, Refused, Snooze, aio
from clients import PATIENCE, async_test, work_until_empty


def new_text():
    return uuid.uuid4().hex


def next_request(coord, task_id):
    return next(task.waiting_for.approval_id for task in coord.watch_task(task_id) if task.waiting_for)


def work_async(handler, **options):
    async def work():
        async with aio.CoordinationClient.session("worker") as worker:
            return await asyncio.wait_for(worker.work(handler, **options), PATIENCE)

    return asyncio.run(work())


@contextmanager
def reviewing_worker():
    program = Path(__file__).parent / "programs/reviewing_worker.py"
    with subprocess.Popen([sys.executable, program], stdout=subprocess.PIPE, text=True) as worker:
        try:
            yield worker
        finally:
            worker.kill()


def test_a_worker_cannot_start_the_vote_on_a_suspended_task_but_a_person_can(coord, agentcoord):
    def vote():
        command = ["agentcoord", "approve", request, "--by", "ada"]
        return subprocess.run(command, capture_output=True, text=True, check=False).stderr

    def handle(task):
        return vote() if task.title == "tool" else task.approval("review", "Refund").status

    plan = coord.create_task("plan")
    coord.work(handle, limit=1)
    request = next_request(coord, plan)
    assert "for people only" in vote()

    tool = coord.create_task("tool")
    coord.close()
    with CoordinationClient.session("successor") as successor:
        successor.work(handle, limit=1)
        assert "for people only" in successor.tasks.get(tool).result

        agentcoord("approve", request, "--by", "ada")
        successor.work(handle, limit=1)
        assert successor.tasks.get(plan).result == "approved"


def test_one_slot_serves_a_hundred_reviews_and_other_work_through_three_kills(coord):
    def kill_after(runs):
        with reviewing_worker() as worker:
            for _ in range(runs):
                assert worker.stdout.readline()

    reviews = coord.create_tasks(NewTask(f"page {number}", tags="review") for number in range(100))
    kill_after(30)
    with reviewing_worker():
        requests = [coord.approvals.get(next_request(coord, task)) for task in reviews]
        assert coord.wait_task(coord.create_task("ordinary"), timeout=PATIENCE).is_completed

    for request in requests:
        coord.approvals.vote(request.id, "approve", by="ada")
    kill_after(30)
    with reviewing_worker():
        outcomes = coord.wait_tasks(reviews, timeout=PATIENCE)

    assert len(coord.approvals.list()) == 100
    assert [(request.task_id, request.payload) for request in requests] == [(o.id, o.result()) for o in outcomes]
    assert {task.attempt for task in coord.tasks.list()} == {1}


def test_a_step_returns_the_same_json_on_every_run(coord):
    seen = []

    def handle(task):
        seen.append((task.step("pair", lambda name: (name, new_text()), name="a"), task.step("none", seen.clear)))
        task.sleep("pause", 0.01)
        if task.attempt == 1:
            raise OSError

    task_id = coord.create_task("job", backoff=0.001)
    coord.work(handle, until_empty=True)

    pair, nothing, pause = coord.tasks.steps(task_id)
    assert len(seen) >= 2 and all(values == (pair.result, None) for values in seen)
    assert pair.result[0] == "a"
    assert (nothing.is_finished, pause.kind) == (True, "sleep")


SHARED = [1.5, {"a": None}]
AWKWARD_RESULTS = [
    *[None, True, 0, -0.0, 1e300, 2**70, "", "é\n", "\ud83d", "$agentcoord.type"],
    *[[], {}, SHARED, [[[[[1]]]]], list(range(100)), [(1, 2)], {"$agentcoord.type": 1}],
]


def test_the_first_run_gets_exactly_what_a_replay_gets(coord):
    runs = []

    def handle(task):
        runs.append([task.step(f"step {n}", lambda value=value: value) for n, value in enumerate(AWKWARD_RESULTS)])
        task.sleep("pause", 0.01)

    coord.create_task("job")
    assert coord.work(handle, until_done=True).completed == 1

    assert len(runs) == 2 and ascii(runs[0]) == ascii(runs[1])
    # Changing a result mustn't change what the function has kept.
    copy = runs[0][AWKWARD_RESULTS.index(SHARED)]
    assert copy is not SHARED and copy[1] is not SHARED[1]


def test_a_denial_fails_the_task_and_a_retry_asks_again(coord):
    def handle(task):
        return task.approval("publish", "Publish it", payload=task.step("draft", new_text)).note

    def decide(verdict, note):
        coord.work(handle, limit=1)
        request = coord.approvals.get(next_request(coord, task_id))
        coord.approvals.vote(request.id, verdict, by="ada", note=note)
        coord.work(handle, limit=1)
        return request.payload

    task_id = coord.create_task("job")
    draft = decide("reject", "too long")
    task = coord.tasks.get(task_id)
    assert task.status == "failed" and task.error.endswith("rejected by human:ada: too long")

    coord.retry_task(task_id)
    assert decide("reject", "still too long") == draft
    coord.retry_task(task_id, from_start=True)
    assert decide("approve", "better") != draft
    assert coord.wait_task(task_id).result() == "better"


@pytest.mark.parametrize("style", ["swallows", "wraps", "completes", "block"])
def test_the_task_waits_whatever_becomes_of_the_exception(coord, style, caplog):
    sent = []

    def handle(task):
        if style == "block":
            with task:
                task.approval("publish", "Publish it")
        try:
            task.approval("publish", "Publish it")
        except BaseException as error:
            if style == "wraps":
                raise RuntimeError("the tool failed") from error
            if style == "completes":
                task.complete()
        with suppress(BaseException):
            task.step("send", sent.append, "unreviewed")

    task_id = coord.create_task("job")
    coord.work(handle, limit=1)

    task = coord.tasks.get(task_id)
    assert (task.status, task.waiting_for.step, task.attempt, task.scheduled_for) == ("scheduled", "publish", 0, None)
    assert not sent
    assert not [record for record in caplog.records if record.levelno >= logging.ERROR]


def wait_under_lock(task):
    with task.lock_file("page.md"):
        task.sleep("pause", 60)


def test_a_mistake_is_fatal_even_if_it_is_caught_and_loses_no_step(coord):
    mistakes = {
        "used twice": lambda task: task.step("paid", new_text),
        "result isn't JSON": lambda task: task.step("bad", object),
        "NaN": lambda task: task.step("bad", float, "nan"),
        "return a reference": lambda task: task.step("bad", lambda: "x" * 2**23),
        "use a key instead": lambda task: task.step("x" * 129, new_text),
        "instead of calling it": lambda task: task.step("bad", new_text()),
        "agentcoord.aio": lambda task: task.step("bad", asyncio.sleep, 0),
        "inside step `outer`": lambda task: task.step("outer", task.sleep, "pause", 60),
        "lock on page.md": wait_under_lock,
        "payload isn't JSON": lambda task: task.approval("bad", "Publish it", payload=object()),
        "no key": lambda task: task.subtasks("bad", [NewTask("part", key="part")]),
        "step name": lambda task: task.sleep("", 60),
    }

    def handle(task):
        task.step("paid", new_text)
        with suppress(Fatal):
            mistakes[task.title](task)

    coord.create_tasks(mistakes)
    assert coord.work(handle, until_empty=True).failed == len(mistakes)
    for task in coord.tasks.list():
        assert task.status == "failed" and task.title in task.error
        is_lost = task.title in ("result isn't JSON", "NaN", "return a reference")
        assert [step.name for step in coord.tasks.steps(task.id)] == ["paid"] + ["bad"] * is_lost


def test_a_call_whose_result_is_lost_is_only_repeated_on_request(coord):
    calls = []

    def refund():
        calls.append("refund")
        return object()

    def retry(handler, **options):
        coord.retry_task(task_id, **options)
        coord.work(handler, until_empty=True)
        return coord.tasks.get(task_id)

    task_id = coord.create_task("job")
    coord.work(lambda task: task.step("refund", refund), until_empty=True)
    assert f"tasks retry {task_id} --from-step refund" in retry(lambda task: task.step("refund", refund)).error
    assert len(calls) == 1

    # `None` would pass for a real result if the type had always allowed it.
    assert retry(lambda task: task.step_as(str | None, "refund", refund), from_step="refund").status == "failed"
    assert retry(lambda task: task.step_as(str | None, "refund", refund)).status == "failed"
    retry(lambda task: task.step("refund", refund), from_step="refund")

    task = retry(lambda task: [task.step_as(str | None, "refund", refund)])
    assert (task.result, len(calls)) == ([None], 3)
    assert task.warnings == ["step `refund`: its result was lost, so the handler has continued without it"]


def test_a_deploy_cannot_change_which_messages_were_acted_on(coord):
    def serve(cls):
        def handle(task):
            read = []
            for number in range(3):
                with suppress(InvalidInput):
                    read.append(task.receive_as(cls, f"message-{number}"))
            return read

        coord.work(handle, limit=1)
        return coord.tasks.get(task_id)

    task_id = coord.create_task("chat")
    coord.send_to_task(task_id, ["refused"])
    coord.send_to_task(task_id, "accepted")
    serve(str)
    coord.send_to_task(task_id, ["new"])
    assert "step `message-1`: an earlier run has acted on its message" in serve(list[str]).error

    coord.retry_task(task_id)
    assert serve(str | list[str]).result == ["accepted", ["new"]]


def test_a_section_is_skipped_whole_but_its_names_stay_taken(coord):
    entered = []

    def ask(task, name) -> date:
        entered.append(name)
        return date.fromisoformat(task.step(name, str, "2030-01-02"))

    def handle(task):
        assert task.section("first", ask, task, "day") == date(2030, 1, 2)
        task.sleep("pause", 0.01)
        task.section("second", ask, task, "day")

    task_id = coord.create_task("job")
    coord.work(handle, until_empty=True)

    assert entered == ["day", "day"]
    assert "`day` was used twice in one run, first in section `first`" in coord.tasks.get(task_id).error


def test_a_wait_in_a_task_group_lets_the_other_steps_save(coord):
    calls = []

    async def ask(number):
        calls.append(number)
        await asyncio.sleep(0.05 * number)
        return number

    async def handle(task):
        if task.title == "part":
            return await task.step("plain function", new_text)
        async with anyio.create_task_group() as group:
            group.start_soon(task.subtasks, "parts", ["part"])
            for number in range(3):
                group.start_soon(task.step, f"ask-{number}", ask, number)

    task_id = coord.create_task("job")
    worked = work_async(handle, until_empty=True)

    assert (worked.completed, worked.released, sorted(calls)) == (2, 1, [0, 1, 2])
    saved = {step.name: step for step in coord.tasks.steps(task_id)}
    [part] = saved["parts"].subtask_ids
    assert (coord.tasks.get(part).parent_id, coord.tasks.get(part).key) == (task_id, None)


def test_a_snooze_lets_the_other_steps_save(coord):
    async def handle(task):
        has_started, has_failed = asyncio.Event(), asyncio.Event()

        async def slow():
            has_started.set()
            await has_failed.wait()
            await asyncio.sleep(0.1)

        async def limited():
            await has_started.wait()
            raise Snooze(600)

        try:
            await asyncio.gather(task.step("slow", slow), task.step("limited", limited))
        finally:
            has_failed.set()

    task_id = coord.create_task("job")
    work_async(handle, limit=1)
    assert [step.name for step in coord.tasks.steps(task_id)] == ["slow"]


@pytest.mark.parametrize(
    ("errors", "expected"),
    [
        ([Snooze(600)], ("scheduled", 0, None)),
        ([ValueError("bad"), Fatal("hopeless")], ("failed", 1, "hopeless")),
        ([Snooze(600), ValueError("bad")], ("scheduled", 1, "ValueError: bad")),
    ],
)
def test_task_groups_do_not_hide_their_exceptions(coord, errors, expected):
    async def fail(error):
        raise error

    async def handle(_task):
        async with anyio.create_task_group(), anyio.create_task_group() as group:
            for error in errors:
                group.start_soon(fail, error)

    task_id = coord.create_task("job", backoff=600)
    work_async(handle, limit=1)
    task = coord.tasks.get(task_id)
    assert (task.status, task.attempt, task.error) == expected


@pytest.mark.parametrize("client", ["blocking", "asyncio"])
def test_a_failed_handlers_locals_are_freed(coord, client, monkeypatch):
    # pytest would keep the logged tracebacks.
    monkeypatch.setattr(logging.getLogger("agentcoord"), "disabled", True)
    alive = weakref.WeakSet()

    def handle(_task):
        document = threading.Event()
        alive.add(document)
        raise ValueError

    coord.create_task("job", max_attempts=1)
    gc.disable()
    try:
        assert work_until_empty(client, handle).failed == 1
        assert not alive
    finally:
        gc.enable()


def test_a_released_lock_or_permit_cannot_be_entered(coord):
    for held in (coord.lock_file("state.json"), coord.semaphore("model", 1).acquire()):
        with held:
            pass
        with pytest.raises(LeaseLost, match="has been released"), held:
            pass


def test_a_claimed_task_blocks_until_its_request_is_decided(coord):
    coord.create_task("job")
    task = coord.claim_task()
    with coord.events() as events, ThreadPoolExecutor() as pool:
        waiting = pool.submit(task.approval, "publish", "Publish it")
        next(event for event in events if event.verb == "workflow/ask")
        coord.approvals.vote(coord.approvals.list()[0].id, "approve", by="ada", note="fine")
        assert waiting.result(PATIENCE).votes[0].note == "fine"

    coord.cancel_task(task.id)
    with pytest.raises(LeaseLost):
        task.step("paid", pytest.fail, "a cancelled task has to stop spending")


@async_test
async def test_a_watch_yields_every_note(workspace):
    notes = [f"word {number // 2}" for number in range(200)]

    async with aio.CoordinationClient.session("amber") as coord:
        watch = coord.watch_task(await coord.create_task("job"))
        assert (await anext(watch)).status == "pending"
        async with await coord.claim_task() as task:
            for note in notes:
                await task.progress(note)
        states = [task async for task in watch]

    assert [task.status for task in states] == ["claimed", *["in_progress"] * 200, "completed"]
    assert [task.note for task in states[1:-1]] == notes


def test_votes_and_cancellations_follow_the_rules(coord):
    request = coord.request_approval("deploy", "Deploy it", quorum=2)
    assert coord.approvals.vote(request.id, "approve", by="ada") == "pending"
    with pytest.raises(Refused, match="already voted"):
        coord.approvals.vote(request.id, "approve", by="Ada")
    with pytest.raises(InvalidInput, match=r"reason.*`note` argument"):
        coord.approvals.vote(request.id, "reject", by="bob")
    with CoordinationClient.session("heron") as other, pytest.raises(LeaseLost, match="requested by"):
        other.approvals.cancel(request.id)

    request.cancel()
    with pytest.raises(Denied, match="cancelled"):
        request.wait()


def test_signatures_are_required_and_verified_on_every_run(home):
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", "ada"], check=True)
    key = Path("ada.pub").read_text()
    Path("approvers").write_text(f"ada {key}")

    def handle(task):
        task.approval("publish", "Publish it")
        raise Snooze(0)

    with CoordinationClient.session("amber", backend="sqlite", approvers="approvers") as coord:
        task_id = coord.create_task("job")
        coord.work(handle, limit=1)
        request = next_request(coord, task_id)
        with pytest.raises(Refused):
            coord.approvals.vote(request, "approve", by="ada")

        sign = ["ssh-keygen", "-q", "-Y", "sign", "-n", "agentcoord-approval", "-f", "ada"]
        signature = subprocess.check_output(sign, input=coord.approvals.statement(request, "approve"), text=True)
        coord.approvals.vote(request, "approve", by="ada", signature=signature)
        assert coord.work(handle, limit=2).released == 2

        Path("approvers").write_text(f"bob {key}")
        assert coord.work(handle, limit=1).failed == 1
        assert "0 of 1 required votes" in coord.tasks.get(task_id).error
