"""Parked tasks, and retries that would build on undone or outdated work."""

import asyncio
import json
import subprocess

import pytest
from agentcoord import Denied, Fatal, InvalidInput, Refused, aio, define
from clients import async_test


def decide(coord, verdict):
    [request] = coord.approvals.list(status="pending")
    coord.approvals.vote(request.id, verdict, by="ann", note="because")


def drain(coord, *definitions):
    """Runs tasks until they're all waiting or finished."""
    while coord.tasks.list(status="pending"):
        coord.work(list(definitions), limit=1)


class Shop:
    """Charges for an order and ships it. Its cleanup refunds the charge."""

    def __init__(self):
        self.log = []
        self.is_down = False

    def ship(self):
        if self.is_down:
            raise Fatal("the warehouse is down")
        self.log.append("ship")

    def release(self, *, title=None, charge="charge"):
        @define(cleanup=lambda task, ended: self.log.append("refund"))
        def checkout(task):
            task.step(charge, self.log.append, "charge")
            if title:
                task.approval("review", title)
            task.step("ship", self.ship)

        return checkout


def park_orders(coord, shop, count=1, **options):
    old = shop.release(title="Ship it?")
    ids = [coord.create_task(old.new(**options)) for _ in range(count)]
    drain(coord, old)
    for request in coord.approvals.list(status="pending"):
        coord.approvals.vote(request.id, "approve", by="ann")
    coord.work([shop.release(title="Ship this order?")], until_done=True)
    return ids


def test_a_reworded_title_parks_the_orders_until_the_deploy_is_undone(coord, agentcoord):
    shop = Shop()
    first, _ = park_orders(coord, shop, 2)
    assert shop.log == ["charge"] * 2
    assert "the task is parked for a person" in agentcoord("tasks", "show", first)
    assert "tasks retry --tag checkout" in agentcoord("inbox")

    assert len(coord.retry_tasks(tag="checkout")) == 2
    drain(coord, shop.release(title="Ship it?"))
    assert shop.log == ["charge"] * 2 + ["ship"] * 2
    assert "parked" not in agentcoord("inbox")


def test_a_parked_order_can_ask_again_if_the_new_title_stays(coord):
    shop = Shop()
    [task_id] = park_orders(coord, shop)
    new = shop.release(title="Ship this order?")

    coord.retry_task(task_id, from_step="review")
    drain(coord, new)
    assert shop.log == ["charge"]
    decide(coord, "approve")
    drain(coord, new)
    assert shop.log == ["charge", "ship"]


def test_the_incident_names_what_is_held_up_and_cancelling_runs_the_cleanup(coord, agentcoord):
    shop = Shop()
    options = {"group": "ada", "key": "cart", "rerun": "queue"}
    [task_id] = park_orders(coord, shop, **options)
    successor = coord.create_task(shop.release().new(**options))
    assert f"holding up group ada, successor {successor}" in agentcoord("inbox", "--json")

    coord.cancel_task(task_id)
    drain(coord, shop.release())
    assert shop.log == ["charge", "refund", "charge", "ship"]


def test_only_resume_accepts_a_step_that_was_taken_for_a_rename(coord, agentcoord):
    shop = Shop()
    old, new = shop.release(title="Ship it?"), shop.release(title="Ship it?", charge="charge-again")
    task_id = coord.create_task(old.new())
    drain(coord, old)
    decide(coord, "approve")

    for _ in range(2):
        drain(coord, new)
        assert (shop.log, coord.tasks.get(task_id).status) == (["charge"], "blocked")
        agentcoord("tasks", "retry", task_id)

    drain(coord, new)
    agentcoord("tasks", "retry", task_id, "--resume")
    drain(coord, new)
    assert shop.log == ["charge", "charge", "ship"]


def test_continuing_a_parked_task_keeps_the_message_that_it_has_received(coord):
    sent = []

    def release(name):
        @define(cleanup=lambda task, ended: sent.append("cleanup"))
        def mail(task):
            task.step(name, sent.append, "welcome")
            sent.append(task.receive("address"))

        return mail

    task_id = coord.create_task(release("greet").new())
    drain(coord, release("greet"))
    coord.send_to_task(task_id, "Main Street")
    drain(coord, release("welcome"))
    coord.retry_task(task_id)
    drain(coord, release("greet"))
    assert sent == ["welcome", "Main Street"]


@pytest.mark.parametrize(
    ("choice", "then"),
    [
        ({"from_start": True}, ["charge", "ship"]),
        ({"from_step": "charge"}, ["charge", "ship"]),
        ({"resume": True}, ["ship"]),
    ],
)
def test_after_a_cleanup_a_person_has_to_choose(coord, caplog, choice, then):
    shop = Shop()
    shop.is_down = True
    checkout = shop.release()
    task_id = coord.create_task(checkout.new())
    coord.work([checkout], limit=1)
    shop.is_down = False

    with pytest.raises(Refused, match="--from-start") as refused:
        coord.retry_task(task_id)
    assert refused.value.rule == "steps_undone"
    assert coord.retry_tasks(tag="checkout") == []
    assert f"skipped a task: task `{task_id}`" in caplog.text
    with pytest.raises(InvalidInput, match="only one of"):
        coord.retry_task(task_id, resume=True, from_start=True)

    coord.retry_task(task_id, **choice)
    drain(coord, checkout)
    assert shop.log == ["charge", "refund", *then]


def test_the_command_refuses_a_named_task_and_skips_a_selected_one(coord, agentcoord):
    shop = Shop()
    shop.is_down = True
    undone = coord.create_task(shop.release().new())
    drain(coord, shop.release())
    healthy = coord.create_task("No steps", tags="checkout")
    coord.claim_task("checkout").fail("down", retry=False)

    named = subprocess.run(["agentcoord", "tasks", "retry", undone], capture_output=True, text=True, check=False)
    assert named.returncode != 0
    assert "--resume" in named.stderr

    selected = json.loads(agentcoord("tasks", "retry", "--tag", "checkout", "--yes", "--json"))["data"]
    assert [[task["id"] for task in selected[name]] for name in ("items", "skipped")] == [[healthy], [undone]]
    assert "skipped 1 task" in agentcoord("tasks", "retry", "--tag", "checkout", "--yes")
    assert "retried 1 task" in agentcoord("tasks", "retry", "--tag", "checkout", "--yes", "--resume")


def test_a_parents_retry_names_the_subtask_that_was_cleaned_up(coord):
    shop = Shop()
    shop.is_down = True
    checkout = shop.release()

    @define()
    def batch(task):
        [outcome] = task.subtasks("orders", [checkout.new()])
        outcome.result()

    parent = coord.create_task(batch.new())
    drain(coord, batch, checkout)
    shop.is_down = False
    [subtask] = coord.tasks.list(tags="checkout")
    with pytest.raises(Refused, match=f"its subtask `{subtask.id}`"):
        coord.retry_task(parent)

    coord.retry_task(subtask.id, from_start=True)
    coord.retry_task(parent)
    drain(coord, batch, checkout)
    assert shop.log == ["charge", "refund", "charge", "ship"]
    assert coord.tasks.get(parent).status == "completed"


@pytest.mark.parametrize("reacts", [True, False])
def test_a_denial_is_only_asked_again_if_no_step_has_reacted_to_it(coord, reacts):
    @define()
    def order(task):
        task.step("reserve", lambda: None)
        try:
            task.approval("review", "Ship it?")
        except Denied:
            if reacts:
                task.step("release", lambda: None)
            raise

    task_id = coord.create_task(order.new())
    drain(coord, order)
    decide(coord, "reject")
    drain(coord, order)

    if reacts:
        with pytest.raises(Refused, match="the step `release`"):
            coord.retry_task(task_id)
    coord.retry_task(task_id, resume=reacts)
    drain(coord, order)
    assert len(coord.approvals.list(status="pending")) == 1


@async_test
async def test_a_step_beside_a_denied_approval_is_no_reaction(workspace):
    @define()
    async def order(task):
        # If the step came second, a stalled event loop might only start it in the replay, after the denial.
        await asyncio.gather(task.step("pack", asyncio.sleep, 0.05), task.approval("review", "Ship it?"))

    async with aio.CoordinationClient.session("shop") as coord:
        task_id = await coord.create_task(order.new())
        await coord.work([order], limit=1)
        [request] = await coord.approvals.list(status="pending")
        await coord.approvals.vote(request.id, "reject", by="ann", note="no")
        await coord.work([order], limit=1)

        assert (await coord.tasks.get(task_id)).status == "failed"
        await coord.retry_task(task_id)
        assert (await coord.tasks.get(task_id)).status == "pending"


@pytest.mark.parametrize("error", [ConnectionError, Fatal])
def test_a_saga_that_has_undone_a_step_only_continues_by_choice(coord, error):
    booked, outages = [], ["no flight"]

    def book_flight():
        if outages:
            raise error(outages.pop())
        booked.append("flight")

    @define(max_attempts=1)
    def trip(task):
        task.step("hotel", booked.append, "hotel")
        try:
            task.step("flight", book_flight)
        except error:
            task.step("cancel", booked.remove, "hotel")
            raise

    task_id = coord.create_task(trip.new())
    drain(coord, trip)
    with pytest.raises(Refused, match="the step `cancel`"):
        coord.retry_task(task_id)

    coord.retry_task(task_id, resume=True)
    coord.work([trip], until_done=True)
    assert (booked, coord.tasks.get(task_id).status) == (["flight"], "completed")


def test_a_rejection_stands_when_a_parked_task_continues(coord):
    shop = Shop()
    old = shop.release(title="Ship it?")
    task_id = coord.create_task(old.new())
    drain(coord, old)
    decide(coord, "reject")
    drain(coord, shop.release())
    assert shop.log == ["charge"]

    coord.retry_task(task_id)
    drain(coord, old)
    assert (shop.log, coord.approvals.list(status="pending")) == (["charge", "refund"], [])


def test_a_restart_after_a_cleanup_has_new_idempotency_keys(coord):
    charges, is_fixed = {}, False

    def refund(task, ended):
        charges[ended.id] = "refunded"

    @define(cleanup=refund)
    def check_out(task):
        task.step("charge", charges.setdefault, task.id, "paid")
        assert coord.tasks.get(task.id).id == task_id
        if not is_fixed:
            raise Fatal("no address")

    task_id = coord.create_task(check_out.new())
    for attempt in range(3):
        is_fixed = attempt == 2
        coord.work([check_out], until_done=True)
        if not is_fixed:
            coord.retry_task(task_id, from_start=True)
    assert (coord.tasks.get(task_id).status, [*charges.values()]) == ("completed", ["refunded", "refunded", "paid"])


@pytest.mark.parametrize("undoer", ["a reaction", "a subtask's cleanup", None])
def test_only_a_restart_after_an_undo_has_a_new_id(coord, undoer):
    ids = []

    def refuse():
        raise Fatal("no address")

    @define(cleanup=lambda task, ended: None)
    def pay(task):
        task.step("charge", str)
        refuse()

    @define()
    def check_out(task):
        ids.append(task.id)
        task.step("charge", str)
        if undoer == "a subtask's cleanup":
            task.subtasks("pay", [pay.new()])[0].result()
        try:
            task.step("ship", int, "unknown")
        except ValueError as error:
            if undoer:
                task.step("refund", str)
            raise Fatal("it can't be shipped") from error

    task_id = coord.create_task(check_out.new())
    coord.work([check_out, pay], until_done=True)
    coord.retry_task(task_id, from_start=True)
    coord.work([check_out, pay], until_done=True)
    assert (ids[0], len(ids[-1])) == (task_id, len(task_id) + bool(undoer))
