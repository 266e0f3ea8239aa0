"""Cancellations and Ctrl-C that arrive at the worst moment: nothing stays held, and no unfinished task completes."""

import asyncio
import itertools
import os
import select
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest
from agentcoord import Denied, LockHeld, aio
from agentcoord._bridge import dispatcher
from clients import PATIENCE, async_test

# Some of these are races with the native threads, which a single round could win by luck.
ROUNDS = 20

ACQUIRE = {
    "claim": lambda coord, wait: coord.claim_task(wait=wait),
    "lock": lambda coord, wait: coord.lock_file("a", wait=wait),
    "permit": lambda coord, wait: coord.semaphore("model", 1).acquire(wait=wait),
}


@pytest.mark.parametrize("is_delivered", [False, True])
@pytest.mark.parametrize("what", ACQUIRE)
@async_test
async def test_a_request_that_is_cancelled_as_it_succeeds_holds_nothing(workspace, what, is_delivered):
    async with aio.CoordinationClient.session("amber") as coord:
        await coord.create_task("only one")
        inbox = dispatcher._by_loop[os.getpid(), id(asyncio.get_running_loop())].inbox

        request = asyncio.ensure_future(ACQUIRE[what](coord, 0))
        await asyncio.sleep(0)
        assert select.select([inbox.descriptor], [], [], PATIENCE)[0]
        if is_delivered:
            # The loop reads the pipe at the end of its next iteration.
            await asyncio.sleep(0)
            await asyncio.sleep(0)
        request.cancel()

        # The exception stays alive, as it does in an `except` block that tries again.
        await asyncio.wait([request])
        assert request.cancelled()
        async with await ACQUIRE[what](coord, PATIENCE):
            pass


@async_test
async def test_an_approval_survives_cancelled_waits(workspace, agentcoord):
    async with aio.CoordinationClient.session("amber") as coord:
        approval = await coord.request_approval("deploy", "Ship it")
        agentcoord("approve", approval.id)

        # Each wait gets a little further, until one of them finishes.
        for turns in itertools.count():
            wait = asyncio.ensure_future(approval.wait())
            for _ in range(turns):
                await asyncio.sleep(0)
            if not wait.cancel():
                break

        await wait
        with pytest.raises(Denied, match="used"):
            await approval.wait()


@pytest.mark.parametrize("what", ACQUIRE)
@async_test
async def test_a_cancellation_at_the_end_of_a_block_leaves_nothing_held(workspace, what):
    async def leave(held):
        async with held:
            asyncio.current_task().cancel()

    async with aio.CoordinationClient.session("amber") as coord:
        ids = await coord.create_tasks(["task"] * ROUNDS)
        kept = []
        for _ in ids:
            kept.append(await ACQUIRE[what](coord, PATIENCE))
            await asyncio.wait([asyncio.create_task(leave(kept[-1]))])

        if what == "claim":
            assert all(outcome.is_completed for outcome in await coord.wait_tasks(ids))


@async_test
async def test_a_handler_that_swallows_its_cancellation_does_not_complete_its_task(workspace):
    started = asyncio.Queue()

    async def handle(task):
        started.put_nowait(task)
        with suppress(asyncio.CancelledError):
            await asyncio.Event().wait()

    async with aio.CoordinationClient.session("worker") as coord:
        task_id = await coord.create_task("slow")
        for _ in range(ROUNDS):
            worker = asyncio.create_task(coord.work(handle))
            await started.get()
            worker.cancel()
            await asyncio.wait([worker])

            assert (await coord.tasks.get(task_id)).status == "pending"


INTERRUPTED_HANDLERS = {
    "returns": "subprocess.run('kill -INT 0', shell=True)",
    "raises": "subprocess.run('kill -INT 0', shell=True, check=True)",
    # Any thread may receive a signal, and then the main thread's wait isn't interrupted.
    "receives the signal": "signal.raise_signal(signal.SIGINT)",
}


@pytest.mark.parametrize("handler", INTERRUPTED_HANDLERS)
def test_ctrl_c_that_also_ends_a_handler_releases_the_task(coord, handler):
    task_id = coord.create_task("build", max_attempts=1)
    code = f"""
import signal, subprocess
from agentcoord import CoordinationClient
signal.signal(signal.SIGINT, signal.default_int_handler)
def build(task):
    {INTERRUPTED_HANDLERS[handler]}
CoordinationClient.session("worker").work(build, limit=1)
"""

    # Like a terminal, `kill` signals the whole process group, so the worker needs its own.
    command = [sys.executable, "-c", code]
    done = subprocess.run(command, start_new_session=True, capture_output=True, text=True, timeout=PATIENCE)

    assert "KeyboardInterrupt" in done.stderr
    task = coord.tasks.get(task_id)
    assert (task.status, task.attempt) == ("pending", 0)


async def cancel_repeatedly(task):
    """Cancels every await, as AnyIO does in a cancelled scope."""
    while task.cancel():
        await asyncio.sleep(0)


@async_test
async def test_a_cancellation_never_leaves_a_session_open(coord):
    kept = []

    async def use(is_open):
        async with aio.CoordinationClient.session("heron") as heron:
            kept.append(heron)
            is_open.set()
            await asyncio.Event().wait()

    for moment in range(ROUNDS):
        is_open = asyncio.Event()
        user = asyncio.create_task(use(is_open))
        await (is_open.wait() if moment % 2 else asyncio.sleep(moment / 2000))
        await cancel_repeatedly(user)
        kept.append(user)

    # A session that was merely abandoned would also end, but only after its time to live.
    with coord.events() as events:
        while len(coord.agents.list()) > 1:
            assert events.next(timeout=15) is not None


@pytest.mark.parametrize("outlived", ["task", "thread", "job"])
@async_test
async def test_a_lock_that_outlives_its_taker_is_not_part_of_a_deadlock(coord, outlived):
    """A later task or thread usually gets the same ID, and would seem to wait in line for its own lock."""

    async def lock_in_passing():
        if outlived == "task":
            return await asyncio.shield(heron.lock_file("a", wait=0.001))
        if outlived == "job":
            return await asyncio.to_thread(coord.lock_file, "a", wait=0.001)
        with ThreadPoolExecutor(1) as thread:
            return thread.submit(coord.lock_file, "a", wait=0.001).result()

    async with aio.CoordinationClient.session("heron") as heron:
        is_locked = asyncio.Event()

        async def wait_in_line():
            await is_locked.wait()
            await (await heron.lock_file("a", wait=PATIENCE)).release()

        waiter = asyncio.create_task(wait_in_line())
        lock = await lock_in_passing()
        is_locked.set()
        while not coord.list_locks()[0].waiters:
            await asyncio.sleep(0)

        for _ in range(ROUNDS):
            with pytest.raises(LockHeld):
                await lock_in_passing()

        if releasing := lock.release():
            await releasing
        await waiter


@pytest.mark.parametrize("is_same_session", [True, False])
@async_test
async def test_a_cancelled_wait_is_not_part_of_a_deadlock(workspace, is_same_session):
    async def wait_and_give_up(has_given_up):
        async with amber.lock_file("a", wait=PATIENCE):
            with suppress(asyncio.CancelledError):
                await amber.lock_file("b", wait=PATIENCE)
            has_given_up.set()
            await asyncio.sleep(0.005)

    async with aio.CoordinationClient.session("amber") as amber, aio.CoordinationClient.session("heron") as heron:
        other = amber if is_same_session else heron
        for _ in range(ROUNDS):
            async with other.lock_file("b"):
                has_given_up = asyncio.Event()
                waiter = asyncio.create_task(wait_and_give_up(has_given_up))
                while not any(lock.waiters for lock in await other.list_locks()):
                    pass

                waiter.cancel()
                await has_given_up.wait()
                async with other.lock_file("a", wait=PATIENCE):
                    await waiter


@pytest.mark.parametrize("how", ["complete", "release", "work"])
@async_test
async def test_closing_a_cancelled_session_does_not_overtake_its_tasks(coord, how):
    async def hold(task=None):
        is_claimed.set()
        await asyncio.Event().wait()

    async def use():
        async with aio.CoordinationClient.session("heron") as heron:
            if how == "work":
                await heron.work(hold)
            async with await heron.claim_task():
                if how == "release":
                    await hold()
                is_claimed.set()

    with coord.events() as events:
        for _ in range(ROUNDS // 2):
            task_id, is_claimed = coord.create_task("task"), asyncio.Event()
            user = asyncio.create_task(use())
            await is_claimed.wait()
            await cancel_repeatedly(user)
            while (task := coord.tasks.get(task_id)).status == "claimed":
                assert events.next(PATIENCE)

            assert (task.status, task.failed_attempts) == ("completed" if how == "complete" else "pending", [])
            if how != "complete":
                coord.cancel_task(task_id)


@async_test
async def test_a_lock_whose_release_was_cancelled_is_free_for_the_next_request(workspace):
    async with aio.CoordinationClient.session("amber") as coord:
        for _ in range(10 * ROUNDS):
            release = asyncio.ensure_future((await coord.lock_file("a")).release())
            await asyncio.sleep(0)
            release.cancel()
            with suppress(asyncio.CancelledError):
                await release
