"""A cleanup undoes the step that was running when its task was cancelled."""

import asyncio
import queue
import random
import re
import threading
import time
from collections import Counter
from pathlib import Path

from agentcoord import Task, TaskOutcome, aio, define
from clients import PATIENCE, async_test
from seeds import first_seed

GUIDE = Path(__file__).parents[2] / "docs/guides/definitions.md"


def test_every_charge_of_a_cancelled_or_replaced_task_is_refunded(coord):
    seed = first_seed(1)
    rng = random.Random(seed)
    charged, refunded, shipped = [], [], []
    started = queue.SimpleQueue()
    plans = [(rng.choice(["replace", "cancel", "bulk"]), rng.choice(["before", "beside", "after"])) for _ in range(24)]
    is_cancelled = [threading.Event() for _ in plans]

    def charge(task, order):
        if order % 2:
            task.emit("charging")
        started.put(order)
        # The step returns around the time of the cancellation, just after it, or once its worker has heard of it.
        if plans[order][1] != "beside":
            assert is_cancelled[order].wait(PATIENCE)
        while plans[order][1] == "after" and not task.is_lost:
            time.sleep(0.005)
        charged.append(order)
        return order

    def refund(task: Task, order: int, ended: TaskOutcome):
        refunded.extend(step.result for step in task.client.tasks.steps(ended.id) if step.name == "charge")

    @define(cleanup=refund)
    def checkout(task: Task, order: int):
        task.step("charge", charge, task, order)
        if plans[order][1] != "beside":
            shipped.append(order)
        task.sleep("cooling-off", 3600)

    stop = threading.Event()
    worker = threading.Thread(target=lambda: coord.work([checkout], concurrency=3, until=stop))
    worker.start()
    try:
        for order, (action, _) in enumerate(plans):
            group = f"cart/{order}"
            task_id = coord.create_task(checkout.new(order, group=group))
            assert started.get(timeout=PATIENCE) == order
            if action == "replace":
                coord.create_task("Something else", group=group, replace=True)
            elif action == "cancel":
                coord.cancel_task(task_id)
            else:
                coord.cancel_tasks(group=group)
            is_cancelled[order].set()

        cleanups = coord.wait_tasks([task.id for task in coord.tasks.list(tags="checkout.cleanup")], timeout=PATIENCE)
    finally:
        stop.set()
        worker.join()

    assert [outcome.status for outcome in cleanups] == ["completed"] * len(plans)
    assert Counter(charged) == Counter(refunded) == Counter(range(len(plans))), f"seed {seed}"
    assert shipped == [], "a handler stops at the step that was saved late"


@async_test
async def test_the_guides_refund_finds_an_interrupted_charge_by_its_key(workspace):
    class Payments:
        def __init__(self):
            self.charges = {}
            self.has_charged = asyncio.Event()

        async def charge(self, cents, idempotency_key):
            self.charges[idempotency_key] = cents
            self.has_charged.set()
            await asyncio.Event().wait()

        async def refund_if_charged(self, idempotency_key):
            self.charges.pop(idempotency_key, None)

    [code] = [code for code in re.findall(r"```python\n(.*?)```", GUIDE.read_text(), re.DOTALL) if "payments" in code]
    payments = Payments()
    program = {"payments": payments, "aio": aio, "define": define, "TaskOutcome": TaskOutcome}
    exec(code, program)

    async with aio.CoordinationClient.session("shop") as coord:
        task_id = await coord.create_task(program["checkout"].new(500))
        worker = asyncio.create_task(coord.work([program["checkout"]], until_empty=True))
        await asyncio.wait_for(payments.has_charged.wait(), PATIENCE)
        await coord.cancel_task(task_id)
        await worker

        assert (await coord.tasks.steps(task_id), payments.charges) == ([], {})
