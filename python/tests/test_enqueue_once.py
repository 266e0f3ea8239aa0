"""An `enqueue` in a handler happens once, however often the handler runs."""

import asyncio
import re
import shlex
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import datetime

import pytest
from agentcoord import Fatal, NoMessage, NotFound, Snooze, define, step
from agentcoord.testing import WorkflowTest
from journeys import Service, finish, run_once

on_sqlite = pytest.mark.parametrize("workspace", ["sqlite"], indirect=True)


@define()
def bill(task, customer: str, cents: int = 5): ...


def start(coord):
    return coord.create_task("job", tags="job", backoff=0.001)


def run(coord, handler, task_id=None):
    return finish(coord, handler, task_id or start(coord), tags="job")


def list_billed(coord):
    return sorted(coord.tasks.get(task.id).payload for task in coord.tasks.list() if "bill" in task.tags)


def in_a_loop(task):
    handles = [bill.enqueue("ann"), bill.enqueue(customer="ann"), bill.using(key="k").enqueue("bob")]
    task.approval("review", "Go on", payload=handles)


def in_a_section(task):
    task.section("bills", in_a_loop, task)


def in_a_pool(task):
    with ThreadPoolExecutor(2) as pool:
        handles = sorted(pool.map(bill.enqueue, ["ann", "ann", "bob"]))
    task.approval("review", "Go on", payload=handles)


async def in_branches(task):
    async def blocking():
        await task.step("look", asyncio.sleep, 0)
        return bill.enqueue("bob")

    handles = await asyncio.gather(bill.aenqueue("ann"), bill.aenqueue("ann"), blocking(), task.step("other", str))
    await task.approval("review", "Go on", payload=handles)


@pytest.mark.parametrize("handler", [in_a_loop, in_a_section, in_a_pool, in_branches])
def test_a_replay_gets_the_same_tasks(coord, handler):
    task = run(coord, handler)
    assert (task.status, task.warnings, list_billed(coord)) == ("completed", [], ["ann", "ann", "bob"])


@on_sqlite
def test_a_dispatchers_list_may_change_between_attempts(coord):
    def dispatch(task):
        for customer in ["ann", "bob"] if task.attempt == 1 else ["cy", "bob"]:
            bill.enqueue(customer)
        bill.using(group=f"shop {task.attempt}").enqueue("di")
        if task.attempt == 1:
            raise ConnectionError("down")
        task.approval("review", "Go on")
        bill.enqueue("ed")

    assert (run(coord, dispatch).status, list_billed(coord)) == ("completed", ["ann", "bob", "cy", "di", "di", "ed"])


@on_sqlite
def test_a_list_with_keys_may_change_across_a_wait(coord):
    lists = [["bob", "cy"], ["ann", "bob"]]

    def dispatch(task):
        for customer in lists.pop():
            bill.using(key=customer).enqueue(customer)
        task.approval("review", "Go on")

    assert (run(coord, dispatch).status, list_billed(coord)) == ("completed", ["ann", "bob", "cy"])


@on_sqlite
def test_a_poller_can_ask_for_a_rerun_each_time(coord):
    handles = []

    def poll(task):
        handles.append(bill.using(key="ann", rerun=True).enqueue("ann"))
        task.client.cancel_task(handles[-1])
        if len(handles) < 3:
            raise Snooze(0.01)

    assert (run(coord, poll).status, len(set(handles))) == ("completed", 3)


@on_sqlite
def test_a_branch_that_outlives_a_failure_does_not_enqueue_twice(coord):
    @step
    async def fetch(customer):
        await asyncio.sleep(0 if customer == "ann" else 0.2)
        if customer == "ann" and not failures:
            raise ConnectionError(failures.append(1))

    async def handle(task):
        async def process(customer):
            await fetch(customer)
            await bill.aenqueue(customer)

        await asyncio.gather(process("ann"), process("bob"))

    failures = []
    assert (run(coord, handle).status, list_billed(coord)) == ("completed", ["ann", "bob"])


@on_sqlite
def test_a_cancelled_handler_can_still_enqueue(coord):
    def handle(task):
        try:
            coord.cancel_task(task.id)
            task.step("work", str)
        finally:
            bill.enqueue("ann")

    assert (run(coord, handle).status, list_billed(coord)) == ("cancelled", ["ann"])


@on_sqlite
def test_a_retry_by_hand_reopens_the_wait_before_an_enqueue(coord):
    def handle(task):
        with suppress(NoMessage):
            return task.receive("address", timeout=0.01)
        bill.enqueue("support")
        raise Fatal("no address")

    task = run(coord, handle)
    coord.retry_task(task.id)
    coord.send_to_task(task.id, "Main Street")
    assert run(coord, handle, task.id).result == "Main Street"


def test_a_workflow_tests_replay_enqueues_nothing(home):
    @define()
    def order(task):
        task.step("pack", str)
        bill.enqueue(str(uuid.uuid4()))

    with WorkflowTest([order, bill]) as test:
        test.start(order.new())
        assert len(list_billed(test.coord)) == 1


@on_sqlite
@pytest.mark.parametrize(("option", "billed"), [("--resume", ["ann"]), ("--from-step [^`]*", ["ann", "bob"])])
def test_a_changed_enqueue_before_a_wait_stops_the_task(coord, agentcoord, option, billed):
    def handle(customer):
        return lambda task: [bill.enqueue(customer), task.approval("review", "Go on").status]

    task_id = start(coord)
    run_once(coord, handle("ann"), tags="job")
    task = run(coord, handle("bob"), task_id)
    assert "another value for `customer`" in task.error and list_billed(coord) == ["ann"]

    agentcoord(*shlex.split(re.search(rf"`agentcoord (tasks retry {task_id} {option})`", task.error)[1]))
    assert (run(coord, handle("bob"), task_id).status, list_billed(coord)) == ("completed", billed)


@on_sqlite
def test_the_current_time_is_no_change(coord):
    task = run(coord, lambda task: [bill.enqueue(str(datetime.now())), task.sleep("pause", 0.05)])
    assert (task.status, len(list_billed(coord))) == ("completed", 1)


@on_sqlite
@pytest.mark.parametrize("raises_another", [False, True])
def test_it_neither_reacts_to_a_failure_nor_settles_it(coord, raises_another):
    service = Service(ship=2)

    def handle(task):
        service.step(task, "pack")
        try:
            service.step(task, "ship")
        except ConnectionError:
            bill.enqueue("support")
            if raises_another:
                raise RuntimeError("not shipped") from None
            raise
        bill.enqueue("ann")
        task.sleep("pause", 0.01)
        bill.enqueue("bob")

    assert (run(coord, handle).status, list_billed(coord)) == ("completed", ["ann", "bob", "support"])


@on_sqlite
def test_a_refused_enqueue_can_be_caught(coord):
    def handle(task):
        with suppress(NotFound):
            bill.using(depends_on="ffffffff").enqueue("ann")
        bill.enqueue("bob")
        task.sleep("pause", 0.01)

    assert (run(coord, handle).status, list_billed(coord)) == ("completed", ["bob"])


@on_sqlite
def test_a_task_that_has_not_saved_its_enqueue_still_reaches_its_approval(coord):
    """As after an upgrade, or a deploy that adds the call."""
    task_id = start(coord)
    run_once(coord, lambda task: task.approval("review", "Go on"), tags="job")
    task = run(coord, lambda task: [bill.enqueue("ann"), task.approval("review", "Go on").status], task_id)
    assert task.status == "completed"
