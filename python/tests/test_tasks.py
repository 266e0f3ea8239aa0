"""Task options, batches, `with` blocks, and waiting for results."""

import asyncio
import math
import pickle
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta, timezone

import pytest
from agentcoord import (
    CoordinationClient,
    Fatal,
    InvalidInput,
    LeaseLost,
    NewTask,
    NotFound,
    Refused,
    Snooze,
    TaskFailed,
    aio,
)
from clients import async_test


def minutes_from_now(time):
    return round((time - datetime.now(timezone.utc)) / timedelta(minutes=1))


def test_every_option_takes_effect(coord):
    delayed = coord.create_task("delayed", delay=600)
    dated = coord.create_task("dated", not_before=datetime.now() + timedelta(hours=1))
    deploy = coord.create_task("deploy", requires="prod", max_attempts=5, backoff=60, lease=1200)

    assert [minutes_from_now(coord.tasks.get(task).scheduled_for) for task in (delayed, dated)] == [10, 60]
    assert coord.claim_task() is None
    with pytest.raises(Refused):
        coord.claim_task_by_id(deploy)

    with CoordinationClient.session("deployer", capabilities=["prod"]) as deployer:
        task = deployer.claim_task_by_id(deploy)
        assert minutes_from_now(coord.tasks.get(deploy).lease_until) == 20
        task.fail("not yet")

    stored = coord.tasks.get(deploy)
    assert (stored.max_attempts, stored.requires, minutes_from_now(stored.scheduled_for)) == (5, ["prod"], 1)


def test_bad_options_are_refused_and_create_nothing(coord):
    for field, options in [
        ("max_attempts", {"max_attempts": 0}),
        ("priority", {"priority": -1}),
        ("backoff", {"backoff": -1}),
        ("lease", {"lease": math.inf}),
        ("delay", {"delay": math.nan}),
        ("delay", {"delay": 1, "not_before": datetime.now()}),
        ("tags", {"tags": ""}),
    ]:
        with pytest.raises(InvalidInput) as refused:
            coord.create_tasks([*["fine"] * 150, NewTask("bad", **options)])
        assert refused.value.field == field

    for task in [{"title": "a dict"}, NewTask("a timestamp", not_before=1e9)]:
        with pytest.raises(TypeError):
            coord.create_tasks([task])
    assert coord.tasks.list() == []
    assert coord.create_tasks([]) == []


def test_a_key_ignores_the_order_of_a_dict(coord):
    first = coord.create_task("Order", payload={"tea": 2, "mug": 1}, key="order-7")

    assert coord.create_task("Order", payload={"mug": 1, "tea": 2}, key="order-7") == first
    assert coord.create_tasks([NewTask("Order", payload={"mug": 1, "tea": 2}, key="order-7")]) == [first]
    with pytest.raises(Refused, match="order-7"):
        coord.create_task("Order", payload={"mug": 1, "tea": 3}, key="order-7")


@pytest.mark.parametrize("method", ["retry_task", "retry_task"])
def test_a_cancelled_task_can_be_redriven(coord, method):
    task_id = coord.create_task("undecided")

    coord.cancel_task(task_id, "out of scope")
    assert "out of scope" in coord.tasks.get(task_id).error
    with pytest.raises(Refused):
        coord.cancel_task(task_id)

    getattr(coord, method)(task_id)
    assert coord.claim_task().id == task_id


@pytest.mark.parametrize(
    ("error", "status", "attempt"),
    [
        (ValueError("oops"), "scheduled", 1),
        (Fatal("hopeless"), "failed", 1),
        (Snooze(600, "429"), "scheduled", 0),
        (KeyboardInterrupt(), "pending", 0),
    ],
    ids=lambda value: type(value).__name__ if isinstance(value, BaseException) else None,
)
def test_an_exception_ends_the_attempt_and_leaves_the_block(coord, error, status, attempt):
    task_id = coord.create_task("risky", backoff=600)

    with pytest.raises(type(error)), coord.claim_task():
        raise error

    task = coord.tasks.get(task_id)
    assert (task.status, task.attempt) == (status, attempt)


def test_a_block_completes_its_task_unless_that_has_ended(coord):
    ids = coord.create_tasks(["plain", "with a result", "snoozed", "cancelled", "cancelled too"])

    with coord.claim_task():
        pass
    with coord.claim_task() as task:
        task.complete(7)
    with coord.claim_task() as task:
        task.snooze(600, "later")
    with pytest.raises(LeaseLost), coord.claim_task() as task:
        coord.cancel_task(task.id)
    with pytest.raises(ZeroDivisionError), coord.claim_task() as task:
        coord.cancel_task(task.id)
        raise ZeroDivisionError

    plain, with_result, snoozed = map(coord.tasks.get, ids[:3])
    assert (plain.status, with_result.result) == ("completed", 7)
    assert (snoozed.status, snoozed.note) == ("scheduled", "later")


def test_a_block_knows_that_its_task_has_ended_however_long_it_took(coord):
    def complete(number):
        with coord.claim_task() as task:
            # A claim is watched from its 20th millisecond, and some of these complete at just that moment.
            time.sleep(0.012 + number % 15 / 1000)
            task.complete(number)

    ids = coord.create_tasks(["job"] * 300)
    with ThreadPoolExecutor(30) as pool:
        list(pool.map(complete, range(len(ids))))

    assert sorted(outcome.result() for outcome in coord.wait_tasks(ids)) == list(range(len(ids)))


@async_test
async def test_cancelling_a_block_releases_its_task(workspace):
    async with aio.CoordinationClient.session("amber") as coord:
        task_id = await coord.create_task("slow")

        async def work(task):
            async with task:
                await asyncio.Event().wait()

        with pytest.raises(asyncio.TimeoutError):
            await asyncio.wait_for(work(await coord.claim_task()), 0.01)

        task = await coord.tasks.get(task_id)
        assert (task.status, task.attempt) == ("pending", 0)


@pytest.mark.parametrize("delay", [-1, math.nan, math.inf, "30", None])
def test_snooze_refuses_a_bad_delay_where_it_is_raised(delay):
    with pytest.raises(InvalidInput, match="delay"):
        Snooze(delay)


def test_snooze_can_cross_a_process_pool():
    copy = pickle.loads(pickle.dumps(Snooze(30, "429")))

    assert (copy.delay, copy.reason) == (30, "429")


def test_every_kind_of_outcome_comes_back_in_order(coord):
    completed, failed, cancelled, unfinished = coord.create_tasks(["completed", "failed", "cancelled", "unfinished"])
    unreachable = coord.create_task("indirect", depends_on=coord.create_task("direct", depends_on=failed))
    coord.claim_task_by_id(completed).complete({"answer": 42})
    coord.claim_task_by_id(failed).fail("no luck", retry=False)
    coord.cancel_task(cancelled)

    ids = [unfinished, unreachable, cancelled, failed, completed, completed]
    outcomes = coord.wait_tasks(ids, timeout=0.01)

    assert [outcome.id for outcome in outcomes] == ids
    with pytest.raises(TimeoutError, match="not finished"):
        outcomes[0].result()
    for outcome, status in zip(outcomes[1:4], ["unreachable", "cancelled", "failed"], strict=True):
        with pytest.raises(TaskFailed) as raised:
            outcome.result()
        assert (raised.value.id, raised.value.status) == (outcome.id, status)
    assert (outcomes[1].dependency, outcomes[3].reason) == (failed, "no luck")
    assert outcomes[4].result() == {"answer": 42}


def test_a_bad_wait_fails_before_waiting(coord):
    pending = coord.create_task("pending")

    with pytest.raises(NotFound):
        coord.wait_tasks([pending, "ffffffff"])
    with pytest.raises(InvalidInput):
        coord.wait_task("not an id")
    with pytest.raises(InvalidInput, match="timeout"):
        coord.wait_task(pending, timeout=-1)
    assert coord.wait_tasks([]) == []


@async_test
async def test_a_wait_wakes_up_and_cancelling_it_leaves_the_task_alone(workspace):
    async with aio.CoordinationClient.session("amber") as coord:
        slow, quick = await coord.create_tasks(["slow", "quick"])
        first = asyncio.create_task(coord.wait_tasks([slow, quick], any=True))
        with pytest.raises(asyncio.TimeoutError):
            await asyncio.wait_for(coord.wait_task(quick), 0.05)

        await (await coord.claim_task_by_id(quick)).complete()

        assert [outcome.status for outcome in await first] == ["unfinished", "completed"]


def test_a_join_task_gets_its_dependencies_results_in_order(coord):
    parts = coord.create_tasks(NewTask("part", payload=number) for number in range(10))
    join = coord.create_task("join", depends_on=parts)
    coord.work(lambda task: task.payload, limit=10, concurrency=4)

    outcomes = coord.claim_task_by_id(join).dependency_results()

    assert [outcome.result() for outcome in outcomes] == list(range(10))


def test_a_block_that_snoozes_for_too_long_fails_its_task(coord):
    task_id = coord.create_task("Summarize")

    with pytest.raises(Snooze), coord.claim_task():
        raise Snooze(1e10)

    assert coord.tasks.get(task_id).status == "failed"


def test_a_claimed_task_stays_claimed_when_its_object_is_dropped(coord):
    coord.create_task("Summarize")

    coord.claim_task()

    assert coord.claim_task(wait=0.1) is None


def test_an_edit_changes_only_the_given_fields(coord):
    task_id = coord.create_task("Draft", description="Some text", tags="docs")

    def fields():
        task = coord.tasks.get(task_id)
        return task.title, task.description, list(task.tags), task.priority

    coord.edit_task(task_id, title="Final", priority=5)
    assert fields() == ("Final", "Some text", ["docs"], 5)

    coord.edit_task(task_id, description="Other text", tags=["web", "api"])
    assert fields() == ("Final", "Other text", ["api", "web"], 5)

    coord.edit_task(task_id, description="", tags=[])
    assert fields() == ("Final", None, [], 5)

    with pytest.raises(InvalidInput):
        coord.edit_task(task_id, title="Never", priority=6)
    assert fields() == ("Final", None, [], 5)
