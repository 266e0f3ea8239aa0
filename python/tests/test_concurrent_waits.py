"""Several waits at once, races between them, and handlers that outlast their runs."""

import asyncio
import gc
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest
from agentcoord import CoordinationClient, Denied, NewTask, _awaiting, aio
from agentcoord._workflow.branches import Branches
from clients import PATIENCE
from operations import eventually

DAY = 86_400


def work(handler, **options):
    """Runs an asyncio worker until nothing is ready."""

    async def serve():
        async with aio.CoordinationClient.session("worker") as worker:
            while await worker.tasks.list(status="pending"):
                await worker.work(handler, limit=1, **options)

    asyncio.run(asyncio.wait_for(serve(), PATIENCE))


def vote(coord, action, verdict="approve"):
    [request] = [request for request in coord.approvals.list(status="pending") if request.action_type == action]
    coord.approvals.vote(request.id, verdict, by="ada", note="Looked at it")


def result(coord, task_id):
    return coord.wait_task(task_id, timeout=0).result()


async def race(**waits):
    """Returns the name and the outcome of the first to end, and cancels the others."""
    tasks = {asyncio.ensure_future(wait): name for name, wait in waits.items()}
    [winner], losers = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    for loser in losers:
        loser.cancel()
    return [tasks[winner], winner.result()]


def test_waits_of_every_kind_are_open_at_once(coord, caplog):
    async def handle(task):
        if task.parent_id:
            return await task.receive("input")
        page, decision, [child], _ = await asyncio.gather(
            task.receive("crawl", topic="pages"),
            task.approval("go", "Go on"),
            task.subtasks("parts", ["part"]),
            task.sleep("pause", 0),
        )
        return [page, decision.by, child.result()]

    task_id = coord.create_task("whole")
    work(handle)
    waiting = coord.tasks.get(task_id)
    assert (waiting.status, waiting.waiting_for.kind, waiting.waiting_for.others) == ("scheduled", "approval", 2)

    [child] = next(step.subtask_ids for step in coord.tasks.steps(task_id) if step.kind == "subtasks")
    for end_a_wait in [
        lambda: coord.send_to_task(task_id, "a page", topic="pages"),
        lambda: coord.send_to_task(child, "a part"),
        lambda: vote(coord, "go"),
    ]:
        end_a_wait()
        work(handle)

    assert result(coord, task_id) == ["a page", "human:ada", "a part"]
    assert coord.tasks.get(task_id).attempt == 1
    gc.collect()
    assert not caplog.records


def test_a_branch_runs_its_steps_while_another_is_waiting(coord):
    effects = []

    async def handle(task):
        async def branch(name):
            await task.step(f"start {name}", effects.append, f"start {name}")
            message = await task.receive(name, topic=name)
            await task.step(f"finish {name}", effects.append, message)

        await asyncio.gather(branch("a"), branch("b"))

    task_id = coord.create_task("two tools")
    work(handle)
    for topic in "ba":
        coord.send_to_task(task_id, f"finish {topic}", topic=topic)
        work(handle)
        assert effects[-1] == f"finish {topic}"
    assert (sorted(effects[:2]), len(effects), result(coord, task_id)) == (["start a", "start b"], 4, None)


@pytest.mark.parametrize("order", ["abc", "cab", "bca"])
def test_waits_are_delivered_in_the_order_in_which_they_ended(coord, order):
    runs = []

    async def handle(task):
        runs.append(seen := [])

        async def branch(name):
            await (task.approval(name, "Go on") if name == "a" else task.receive(name, topic=name))
            seen.append(name)

        await asyncio.gather(*map(branch, "abc"))
        await task.receive("last")

    task_id = coord.create_task("three")
    work(handle)
    for name in order:
        vote(coord, name) if name == "a" else coord.send_to_task(task_id, 1, topic=name)
    work(handle)
    coord.send_to_task(task_id, 1)
    work(handle)

    assert runs == [[], list(order), list(order)]


def test_a_slow_event_loop_does_not_pick_the_winner(coord):
    async def handle(task):
        async def blocked():
            time.sleep(0.2)
            return await task.receive("message", topic="old")

        return await race(new=task.receive("message", topic="new"), old=blocked())

    task_id = coord.create_task("race")
    for topic in ["old", "new"]:
        coord.send_to_task(task_id, 1, topic=topic)
    work(handle)
    assert result(coord, task_id) == ["old", 1]


def test_a_timer_cannot_overtake_an_earlier_rejection(coord):
    async def handle(task):
        try:
            return await race(timer=task.sleep("limit", 2), vote=task.approval("go", "Go on"))
        except Denied:
            return "denied"

    task_id = coord.create_task("race")
    work(handle)
    [timer] = [step for step in coord.tasks.steps(task_id) if step.kind == "sleep"]
    vote(coord, "go", "reject")
    [rejection] = coord.approvals.list()[0].votes
    eventually(lambda: time.time() > timer.saved_at.timestamp() + 2.1)
    work(handle)

    was_in_time = (rejection.at - timer.saved_at).total_seconds() < 2
    assert result(coord, task_id) == ("denied" if was_in_time else ["timer", None])


@pytest.mark.parametrize("looks", [True, False])
def test_a_denial_that_wins_a_race_cannot_pass_for_an_approval(coord, looks):
    effects = []

    async def handle(task):
        approval = asyncio.create_task(task.approval("go", "Pay"))
        await asyncio.wait([approval, asyncio.create_task(task.sleep("limit", DAY))], return_when="FIRST_COMPLETED")
        await task.step("act", effects.append, "apologize" if looks and approval.exception() else "pay")

    task_id = coord.create_task("race")
    work(handle)
    vote(coord, "go", "reject")
    work(handle)
    assert effects == (["apologize"] if looks else [])
    assert ("which was denied" in (coord.tasks.get(task_id).error or "")) != looks
    # asyncio logs the denial once its task is collected.
    gc.collect()


def test_the_losers_of_a_race_are_withdrawn(coord, caplog):
    async def handle(task):
        first = await race(
            vote=task.approval("go", "Go on"),
            child=task.subtasks("parts", [NewTask("part", requires="nobody", delay=DAY)]),
            news=task.receive("news", topic="news"),
            stop=task.receive("stop", topic="stop"),
        )
        await task.step("note", str)
        return [first, await task.receive("more"), await task.receive("later", topic="news")]

    task_id = coord.create_task("race")
    work(handle)
    coord.send_to_task(task_id, "halt", topic="stop")
    coord.send_to_task(task_id, "headline", topic="news")
    work(handle)

    assert [request.status for request in coord.approvals.list()] == ["cancelled"]
    assert [task.status for task in coord.tasks.list() if task.parent_id] == ["cancelled"]
    assert {step.name for step in coord.tasks.steps(task_id) if step.is_withdrawn} == {"go", "parts", "news[news]"}
    assert coord.tasks.get(task_id).unread_messages == ["headline"]

    coord.send_to_task(task_id, "next")
    work(handle)
    assert result(coord, task_id) == [["stop", "halt"], "next", "headline"]
    gc.collect()
    assert not caplog.records


def test_a_loser_that_had_taken_a_message_does_not_reorder_its_topic(coord):
    async def handle(task):
        async def slow_race():
            racers = [asyncio.create_task(task.receive("race", topic=topic)) for topic in ["red", "blue"]]
            await asyncio.wait(racers, return_when="FIRST_COMPLETED")
            # The loser gets its message while the event loop is blocked.
            time.sleep(0.2)
            racers[1].cancel()

        async def read():
            await asyncio.sleep(0)
            return [await task.receive(f"message {number}", topic="blue") for number in range(2)]

        return (await asyncio.gather(slow_race(), read()))[1]

    task_id = coord.create_task("race")
    for number, topic in enumerate(["red", "blue", "blue"]):
        coord.send_to_task(task_id, number, topic=topic)
    work(handle)
    assert result(coord, task_id) == [1, 2]


@pytest.mark.parametrize("has_step", [True, False])
@pytest.mark.parametrize("messages", [["note", "cancel"], ["note", "note"]])
def test_a_later_approval_cannot_overtake_the_next_message_of_a_loop(coord, messages, has_step):
    async def handle(task):
        approval, seen = asyncio.create_task(task.approval("go", "Publish it")), []
        while "cancel" not in seen:
            message = asyncio.create_task(task.receive("message"))
            await asyncio.wait([approval, message], return_when="FIRST_COMPLETED")
            if approval.done():
                return [*seen, approval.result().status]
            seen.append(message.result())
            await (task.step(f"turn {len(seen)}", str) if has_step else asyncio.sleep(0.05))
        return seen

    task_id = coord.create_task("post")
    work(handle)
    for message in messages:
        coord.send_to_task(task_id, message)
    vote(coord, "go")
    work(handle)
    assert result(coord, task_id) == (messages if "cancel" in messages else [*messages, "approved"])


def test_a_reminder_leaves_its_approval_open_until_the_handler_completes(coord):
    reminders = []

    async def handle(task):
        approval = asyncio.create_task(task.approval("go", "Go on"))
        for number in range(2):
            nudge = asyncio.create_task(task.receive(f"nudge {number}"))
            await asyncio.wait([approval, nudge], return_when=asyncio.FIRST_COMPLETED)
            await task.step(f"remind {number}", reminders.append, nudge.result())

    task_id = coord.create_task("remind")
    work(handle)
    for number, status in enumerate(["pending", "cancelled"]):
        coord.send_to_task(task_id, number)
        work(handle)
        assert [request.status for request in coord.approvals.list()] == [status]
    assert (reminders, result(coord, task_id)) == ([0, 1], None)


@pytest.mark.skipif(sys.version_info < (3, 11), reason="task groups are new in Python 3.11")
def test_an_error_that_will_be_retried_leaves_the_waits_open(coord):
    async def handle(task):
        async def flaky():
            await task.receive("begin")
            if task.attempt == 1:
                raise ConnectionError("down")

        async with asyncio.TaskGroup() as group:
            group.create_task(task.approval("go", "Go on"))
            group.create_task(flaky())

    task_id = coord.create_task(NewTask("group", backoff=0))
    work(handle)
    coord.send_to_task(task_id, 1)
    work(handle)
    assert [request.status for request in coord.approvals.list()] == ["pending"]

    vote(coord, "go")
    work(handle)
    assert (result(coord, task_id), coord.tasks.get(task_id).attempt) == (None, 2)


@pytest.mark.skipif(sys.version_info < (3, 11), reason="task groups are new in Python 3.11")
@pytest.mark.parametrize(("has_sibling", "status"), [(True, "pending"), (False, "cancelled")])
def test_only_a_branch_that_has_caught_an_error_withdraws_the_waits_that_it_dropped(coord, has_sibling, status):
    seen = []

    async def handle(task):
        has_failed = asyncio.Event()

        async def fail():
            await asyncio.to_thread(eventually, coord.approvals.list)
            raise ConnectionError("down")

        async def group():
            with suppress(Exception):
                async with asyncio.TaskGroup() as group:
                    group.create_task(task.approval("go", "Go on"))
                    group.create_task(task.step("flaky", fail))
            has_failed.set()

        async def look():
            await task.step("look", lambda: seen.append(coord.approvals.list()[0].status))

        async def sibling():
            await task.step("slow", has_failed.wait)
            await look()

        await (asyncio.gather(group(), sibling()) if has_sibling else group())
        if not has_sibling:
            await look()

    coord.create_task("group")
    work(handle)
    assert (seen, coord.approvals.list()[0].status) == ([status], "cancelled")


def test_a_question_that_is_asked_again_can_still_lose_its_race(coord):
    async def handle(task):
        question = asyncio.create_task(task.ask("review", "Check this", payload="draft"))
        await asyncio.wait([question, asyncio.create_task(task.sleep("limit", 0))], return_when="FIRST_COMPLETED")
        await task.receive("go")
        await task.step("last", str)
        question.cancel()

    task_id = coord.create_task("race")
    work(handle)
    coord.send_to_task(task_id, 1)
    coord.approvals.vote(coord.approvals.list()[0].id, "approve", by="ada", reply=["not", "text"])
    work(handle)
    assert result(coord, task_id) is None


def test_a_report_beside_an_open_wait_survives_a_failure_just_before_it(coord):
    async def handle(task):
        late = asyncio.create_task(task.receive("late"))
        await asyncio.wait([late, asyncio.create_task(task.sleep("limit", 0))], return_when="FIRST_COMPLETED")
        await task.step("last", str)
        if task.attempt == 1:
            raise ConnectionError("down")
        await task.set_state("done")
        await task.progress("Done")

    task_id = coord.create_task(NewTask("race", backoff=0))
    work(handle)
    eventually(lambda: work(handle) or coord.tasks.get(task_id).status == "completed")
    assert (coord.tasks.get(task_id).state, coord.tasks.get(task_id).progress) == ("done", "Done")


def test_a_branch_that_is_busy_with_something_else_gets_to_open_its_wait(coord):
    async def handle(task):
        async def late():
            await asyncio.sleep(0.05)
            await task.approval("late", "Go on")

        await asyncio.gather(task.approval("early", "Go on"), late())

    coord.create_task("slow branch")
    work(handle)
    assert [request.action_type for request in coord.approvals.list()] == ["early", "late"]


async def alone(task):
    await task.receive("a")


async def gathered(task):
    await asyncio.gather(task.receive("a"), asyncio.wait_for(task.sleep("b", DAY), DAY))


async def raced(task):
    await task.section("race", lambda: asyncio.gather(race(a=task.receive("a"), b=task.sleep("b", DAY))))


async def as_completed(task):
    for next_one in asyncio.as_completed([task.receive("a"), task.sleep("b", DAY)]):
        await next_one


async def after_a_step_with_a_background_task(task):
    async def connect():
        background.add(asyncio.create_task(asyncio.Event().wait()))

    background = set()
    await task.step("connect", connect)
    await task.receive("a")


@pytest.mark.parametrize("handler", [alone, gathered, raced, as_completed, after_a_step_with_a_background_task])
def test_a_handler_whose_branches_are_all_waiting_is_suspended_at_once(coord, monkeypatch, handler):
    # With no second report, the grace for busy branches could never run out.
    monkeypatch.setattr(sys.modules[Branches.__module__], "_INTERVAL", DAY)
    task_id = coord.create_task("idle")
    work(handler)
    assert coord.tasks.get(task_id).waiting_for.kind == "receive"


def test_the_threads_of_a_blocking_handler_can_wait_side_by_side(coord):
    def handle(task):
        with ThreadPoolExecutor() as pool:
            return list(pool.map(lambda name: task.approval(name, "Go on").by, "ab"))

    task_id = coord.create_task("threads")
    with CoordinationClient.session("worker") as worker:
        worker.work(handle, limit=1)
        for name in "ba":
            vote(coord, name)
            worker.work(handle, limit=1)
    assert result(coord, task_id) == ["human:ada"] * 2


async def in_an_agent(task):
    replies = asyncio.Queue()

    async def person():
        await replies.put(await task.receive("answer"))

    agent = asyncio.create_task(person())
    return agent and await replies.get()


async def swallowing(task):
    with suppress(BaseException):
        return await task.receive("answer")
    await asyncio.Event().wait()


async def swallowing_the_cancellation_too(task):
    with suppress(BaseException):
        return await swallowing(task)
    await asyncio.Event().wait()


@pytest.mark.parametrize("handler", [in_an_agent, swallowing, swallowing_the_cancellation_too])
def test_a_handler_that_outlasts_its_run_is_cancelled(coord, monkeypatch, handler):
    monkeypatch.setattr(_awaiting, "_UNWINDING_TIME", 0.05)
    task_id = coord.create_task("framework")
    work(handler)
    coord.send_to_task(task_id, "yes")
    work(handler)

    task = coord.tasks.get(task_id)
    assert (task.result, task.attempt, task.failed_attempts, task.warnings) == ("yes", 1, [], [])


def test_a_stuck_handler_is_only_cancelled_once_its_steps_are_saved(coord, monkeypatch):
    monkeypatch.setattr(_awaiting, "_UNWINDING_TIME", 0.01)

    async def handle(task):
        has_begun, has_ended_run = asyncio.Event(), asyncio.Event()

        async def slow():
            has_begun.set()
            await has_ended_run.wait()
            await asyncio.sleep(0.2)
            return "saved"

        async def misuse():
            await has_begun.wait()
            with suppress(BaseException):
                await task.sleep("bad", "tomorrow")
            has_ended_run.set()

        await asyncio.gather(task.step("slow", slow), misuse(), asyncio.Event().wait())

    task_id = coord.create_task("framework")
    work(handle)
    assert coord.tasks.get(task_id).status == "failed"
    assert [(step.name, step.result) for step in coord.tasks.steps(task_id)] == [("slow", "saved")]
