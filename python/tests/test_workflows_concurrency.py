"""Races, busy event loops and forgotten awaits. `test_workflows_oracle` covers concurrent handlers in general."""

import asyncio
import inspect
import time
from contextlib import suppress
from unittest.mock import create_autospec

import pytest
from agentcoord import Fatal, aio
from journeys import run_once, work_until_done
from operations import eventually

pytestmark = [
    pytest.mark.parametrize("workspace", ["sqlite"], indirect=True),
    pytest.mark.filterwarnings("ignore:coroutine .* was never awaited"),
]


def run(coord, handler):
    task_id = coord.create_task("job", backoff=0.001)
    asyncio.run(work_until_done(handler))
    return coord.tasks.get(task_id)


def fail_at_first(task, error=ConnectionError):
    if task.attempt == 1:
        raise error("down")


async def undo_in_except(task):
    try:
        await task.step("flight", fail_at_first, task)
    except ConnectionError:
        await task.step("undo", int)
        raise


async def undo_in_a_branch(task):
    async def book():
        try:
            await task.step("flight", fail_at_first, task)
        finally:
            await task.step("undo", int)

    await asyncio.gather(book(), task.step("car", int))


async def undo_in_an_inner_except(task):
    try:
        await task.step("flight", fail_at_first, task)
    except ConnectionError:
        try:
            int("no booking")
        except ValueError:
            await task.step("undo", int)
        raise


async def undo_behind_a_shield(task):
    try:
        await task.step("flight", fail_at_first, task)
    finally:
        await asyncio.shield(task.step("undo", int))


def run_after_booking(coord, handler):
    async def handle(task):
        await task.step("hotel", int)
        await handler(task)

    return run(coord, handle)


@pytest.mark.parametrize("handler", [undo_in_a_branch, undo_in_an_inner_except])
def test_an_error_is_final_once_a_step_has_reacted_to_it(coord, handler):
    task = run_after_booking(coord, handler)
    assert (task.status, task.attempt) == ("failed", 1)
    assert "step `undo` has reacted to it" in task.error


@pytest.mark.parametrize("handler", [undo_in_except, undo_behind_a_shield])
def test_an_undo_waits_for_the_last_attempt(coord, handler):
    task = run_after_booking(coord, handler)
    assert (task.status, task.attempt) == ("completed", 2)


def test_trying_every_item_is_not_an_undo(coord):
    async def handle(task):
        errors = []
        for name, function in [("first", lambda: fail_at_first(task)), ("second", int)]:
            try:
                await task.step(name, function)
            except ConnectionError as error:
                errors.append(error)
        if errors:
            raise errors[0]

    task = run(coord, handle)
    assert (task.status, task.attempt, task.warnings) == ("completed", 2, [])


def test_a_fatal_error_may_escape_after_an_undo(coord):
    async def handle(task):
        await task.step("hotel", int)
        try:
            await task.step("flight", fail_at_first, task, Fatal)
        finally:
            await task.step("undo", int)

    task = run(coord, handle)
    assert (task.error, task.warnings) == ("down", [])


@pytest.mark.parametrize("is_cancelled", [True, False])
def test_a_wait_that_is_raced_against_steps_fails_the_task(coord, is_cancelled):
    async def handle(task):
        async def take_turns():
            for number in range(2):
                await task.step(f"turn-{number}", asyncio.sleep, 0.05)

        # Without a step that's always running, the wait would begin if the event loop stalled between two turns.
        is_decided = asyncio.Event()
        slowest = task.step("slowest", is_decided.wait)
        racing = [asyncio.ensure_future(branch) for branch in (slowest, take_turns(), task.receive("stop"))]
        await asyncio.wait(racing, return_when=asyncio.FIRST_COMPLETED)
        if is_cancelled:
            racing[2].cancel()
        is_decided.set()

    task = run(coord, handle)
    assert task.status == "failed" and "dropped `stop`" in task.error and "timeout of zero" in task.error


def test_a_wait_that_an_error_drops_gets_no_warning(coord):
    async def handle(task):
        step = asyncio.ensure_future(task.step("flaky", fail_at_first, task))
        wait = asyncio.ensure_future(task.sleep("pause", 0.001))
        try:
            await asyncio.gather(step, wait)
        finally:
            wait.cancel()

    task = run(coord, handle)
    assert (task.status, task.attempt, task.warnings) == ("completed", 2, [])


class Race:
    """A branch of two steps beats a slow step. In a replay, `between` runs before the branch's second step."""

    def __init__(self, between):
        self.between = between
        self.runs, self.winners = 0, []

    async def handle(self, task):
        self.runs += 1
        finished, has_won = [], asyncio.Event()

        async def fast():
            await task.step("plan", int)
            if self.runs > 1 and await self.between(task) == "removed":
                return
            await task.step("fast", int)
            finished.append("fast")
            has_won.set()

        async def slow():
            await task.step("slow", has_won.wait)
            finished.append("slow")

        await asyncio.gather(fast(), slow())
        self.winners.append(finished[0])
        await task.sleep("pause", 0.2 if self.runs == 1 else 0)


def test_a_blocked_event_loop_does_not_change_a_replays_winner(coord):
    async def let_a_neighbor_block(task):
        asyncio.get_running_loop().call_soon(time.sleep, 1.5)
        await task.progress("planned")

    race = Race(let_a_neighbor_block)
    assert run(coord, race.handle).warnings == []
    assert (race.runs, race.winners) == (2, ["fast", "fast"])


def test_a_call_that_is_late_once_ends_the_run_instead_of_losing(coord):
    async def be_late_once(_task):
        if race.runs == 2:
            await asyncio.Event().wait()

    race = Race(be_late_once)
    task = run(coord, race.handle)
    assert (race.runs, race.winners, task.attempt, task.warnings) == (3, ["fast", "fast"], 1, [])


def test_a_call_that_a_deploy_has_removed_is_skipped_in_the_end(coord):
    async def remove(_task):
        return "removed"

    race = Race(remove)
    task = run(coord, race.handle)
    assert (race.winners, task.status, task.attempt, task.warnings) == (["fast", "slow"], "completed", 1, [])


def test_a_blocked_event_loop_does_not_overrule_a_replayed_timeout(coord):
    runs = []

    async def handle(task):
        runs.append(task.token)
        if len(runs) == 2:
            asyncio.get_running_loop().call_later(0.05, time.sleep, 6)
        with suppress(asyncio.TimeoutError):
            await asyncio.wait_for(task.step("hangs", asyncio.Event().wait), 0.1)
        await task.step("fallback", int)
        await task.sleep("pause", 0.2)

    task = run(coord, handle)
    assert (task.status, task.warnings) == ("completed", [])


def test_a_blocked_event_loop_does_not_make_a_saved_step_time_out(coord):
    runs = []

    async def handle(task):
        runs.append(task.token)
        await task.step("plan", int)
        step = asyncio.ensure_future(task.step("model", str, "the model's answer"))
        if len(runs) == 2:
            # This is what a timeout does if the loop has been blocked since the step was called.
            asyncio.get_running_loop().call_soon(step.cancel)
        try:
            answer = await step
        except asyncio.CancelledError:
            answer = await task.step("fallback", str, "a canned answer")
        await task.sleep("pause", 0.2)
        return answer

    task = run(coord, handle)
    assert (task.result, task.attempt, task.warnings) == ("the model's answer", 1, [])


async def forget_before_a_step(task, refund):
    task.approval("review", "Refund $240")
    await task.step("refund", refund)


async def forget_in_a_condition(task, refund):
    is_approved = task.approval(name="review", description="Refund $240")
    if is_approved:
        await task.step("refund", refund)


async def forget_at_the_end(task, _refund):
    _outcome = task.approval("review", "Publish it")
    return "the draft"


async def forget_in_a_section(task, refund):
    async def review():
        task.approval("review", "Refund $240")

    await task.section("reviewing", review)
    await task.step("refund", refund)


@pytest.mark.parametrize(
    "forget", [forget_before_a_step, forget_in_a_condition, forget_at_the_end, forget_in_a_section]
)
def test_a_forgotten_await_cannot_skip_an_approval(coord, forget):
    refunds = []

    async def handle(task):
        with suppress(Fatal):
            return await forget(task, lambda: refunds.append(240))

    task = run(coord, handle)
    assert (task.status, task.attempt, task.note, refunds) == ("failed", 1, None, [])
    assert "`review` was never awaited" in task.error


FORGOTTEN_CALLS = {
    "step": ("forgotten", int),
    "step_as": (int, "forgotten", int),
    "section": ("forgotten", int),
    "subtasks": ("forgotten", []),
    "receive": ("forgotten",),
    "receive_as": (int, "forgotten"),
    "sleep": ("forgotten", 86_400),
}


@pytest.mark.parametrize("method", FORGOTTEN_CALLS)
def test_a_forgotten_await_cannot_skip_any_other_call(coord, method):
    deleted = []

    async def handle(task):
        assert inspect.iscoroutine(getattr(task, method)(*FORGOTTEN_CALLS[method]))
        await task.step("delete", deleted.append, 1)

    task = run(coord, handle)
    assert (task.status, deleted) == ("failed", [])
    assert "`forgotten` was never awaited" in task.error and f"`task.{method}(...)`" in task.error


@pytest.mark.parametrize("has_step", [True, False])
@pytest.mark.parametrize("start", [asyncio.gather, asyncio.create_task])
def test_a_handler_cannot_go_on_while_another_task_has_its_approval(coord, start, has_step):
    refunds = []

    async def handle(task):
        start(task.approval("review", "Refund $240"))
        if has_step:
            await task.step("refund", refunds.append, 240)

    task_id = coord.create_task("job")
    run_once(coord, handle)
    task = coord.tasks.get(task_id)
    # On a busy machine, the approval may begin to wait first.
    assert task.waiting_for or "`review` is undecided in another asyncio task" in task.error
    assert refunds == []


def test_a_forgotten_await_cannot_complete_a_claimed_task(coord):
    async def work():
        async with aio.CoordinationClient.session("asyncio") as client:
            task = await client.claim_task()
            task.approval("review", "Publish it")
            with pytest.raises(Fatal, match="never awaited"):
                await task.complete()

    coord.create_task("job")
    asyncio.run(work())


def test_an_approval_can_be_kept_closed_or_cancelled(coord):
    async def handle(task):
        task.approval("unneeded", "Ask").close()
        asyncio.ensure_future(task.approval("cancelled", "Ask")).cancel()

        request = task.approval("review", "Refund $240")
        await task.step("flaky", fail_at_first, task)
        await task.sleep("pause", 0.05)
        return (await request).by if request else None

    async def work_and_approve():
        worker = asyncio.ensure_future(work_until_done(handle))
        await asyncio.to_thread(eventually, lambda: worker.done() or coord.approvals.list())
        for request in coord.approvals.list():
            coord.approvals.vote(request.id, "approve", by="ada")
        await worker

    task_id = coord.create_task("job", backoff=0.001)
    asyncio.run(work_and_approve())
    assert coord.wait_task(task_id).result() == "human:ada"


@pytest.mark.usefixtures("workspace")
def test_a_mock_of_an_approval_can_be_awaited():
    task = create_autospec(aio.Task, instance=True)
    asyncio.run(task.approval("review", "Publish it"))
    task.approval.assert_awaited_once()
