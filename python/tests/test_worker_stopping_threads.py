"""An asyncio run hasn't stopped while one of its steps is still in a thread."""

import asyncio
import threading
import time
from contextlib import suppress

import pytest
from agentcoord import aio, define
from clients import PATIENCE, async_test

pytestmark = pytest.mark.parametrize("workspace", ["sqlite"], indirect=True)


@pytest.mark.parametrize("has_branches", [False, True])
@pytest.mark.parametrize("ending", ["timeout", "cancellation"])
@async_test
async def test_a_step_in_a_thread_is_waited_for_and_saved(workspace, ending, has_branches):
    journal = []
    is_charging = threading.Event()

    def charge(task):
        is_charging.set()
        while not task.is_lost and journal.count("started") == 1:
            time.sleep(0.01)
        # A slot gives up on a handler after two seconds.
        time.sleep(2.5)
        journal.append("charged")
        return "receipt"

    async def watch():
        if journal == ["started"]:
            try:
                await asyncio.Event().wait()
            finally:
                journal.append("cancelled")

    @define(timeout=1 if ending == "timeout" else None)
    async def bill(task):
        journal.append("started")
        charging = task.step("charge", asyncio.to_thread, charge, task)
        receipt = (await asyncio.gather(charging, task.step("watch", watch)))[0] if has_branches else await charging
        journal.append("carried on")
        return receipt

    async with aio.CoordinationClient.session("worker") as coord:
        task_id = await coord.create_task(bill.new())
        stop = asyncio.Event()
        working = asyncio.create_task(coord.work([bill], concurrency=2, until=stop))
        if ending == "cancellation":
            await asyncio.to_thread(is_charging.wait, PATIENCE)
            await coord.cancel_task(task_id)
            await coord.retry_task(task_id)
        assert (await coord.wait_task(task_id, timeout=PATIENCE)).result() == "receipt"
        stop.set()
        await working

    assert journal == ["started", *["cancelled"] * has_branches, "charged", "started", "carried on"]


@async_test
async def test_neither_a_handlers_own_timeout_nor_a_cancelled_worker_waits_for_a_thread(workspace):
    may_return, has_moved_on = threading.Event(), asyncio.Event()
    returned = []

    def block():
        returned.append(may_return.wait(PATIENCE))

    async def handle(task):
        with suppress(asyncio.TimeoutError):
            await asyncio.wait_for(task.step("first", asyncio.to_thread, block), 0.2)
        await task.step("second", asyncio.to_thread, lambda: [loop.call_soon_threadsafe(has_moved_on.set), block()])

    loop = asyncio.get_running_loop()
    async with aio.CoordinationClient.session("worker") as coord:
        await coord.create_task("job")
        working = asyncio.create_task(coord.work(handle))
        await asyncio.wait_for(has_moved_on.wait(), PATIENCE)
        working.cancel()
        await asyncio.wait([working])

    assert not returned
    may_return.set()
