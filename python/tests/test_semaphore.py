"""Semaphores, and locks and permits that are thrown away."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from agentcoord import CoordinationClient, InvalidInput, LockHeld, aio
from clients import PATIENCE, async_test
from test_processes import start


def test_threads_that_share_a_semaphore_each_release_their_own_permit(coord):
    semaphore = coord.semaphore("model", 2)
    pair = threading.Barrier(2, timeout=PATIENCE)
    in_use = set()

    def use(_):
        with semaphore as permit:
            assert permit.slot in {1, 2} - in_use
            in_use.add(permit.slot)
            pair.wait()
            assert permit.is_held()
            in_use.remove(permit.slot)
        assert not permit.is_held()

    with ThreadPoolExecutor(6) as pool:
        list(pool.map(use, range(6)))


def test_a_permit_is_shared_between_processes_and_survives_a_crash(coord):
    code = "permit = CoordinationClient.session('heron').semaphore('gpu', 1).acquire()\nprint(flush=True)\ninput()"
    holder = start(code)
    semaphore = coord.semaphore("gpu", 1)

    with pytest.raises(LockHeld, match="all permits for gpu are in use"):
        semaphore.acquire(wait=0.01)

    holder.kill()
    holder.communicate()
    with semaphore.acquire(wait=PATIENCE, intent="render"):
        assert ("@gpu/1", "render") in [(lock.path, lock.intent) for lock in coord.list_locks()]


@async_test
async def test_a_cancelled_request_leaves_the_line(workspace):
    async with aio.CoordinationClient.session("amber") as coord:
        semaphore = coord.semaphore("model", 1)

        async with semaphore:
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(semaphore.acquire(), 0.05)

        async with semaphore.acquire(wait=PATIENCE) as permit:
            assert permit.slot == 1


def test_bad_semaphores_are_refused(coord):
    for name, permits in [("model", 0), ("model", -1), ("model", 65), ("", 1)]:
        with pytest.raises(InvalidInput), coord.semaphore(name, permits):
            pass


def held(coord):
    # A write waits for any releases that are still in the background.
    coord.working_on("looking")
    return sorted(lock.path for lock in coord.list_locks())


def test_a_discarded_lock_or_permit_lasts_until_its_session_ends(coord):
    with CoordinationClient.session("heron") as heron:
        heron.lock_file("a.py")
        heron.semaphore("model", 1).acquire()
        heron.lock_file("checked.py").is_held()
        heron.lock_file("renewed.py").renew(600)

        assert held(heron) == ["@model/1", "a.py", "checked.py", "renewed.py"]
    assert held(coord) == []


def test_a_lock_that_a_handler_discards_lasts_until_its_run_ends(coord):
    def handle(task):
        coord.lock_file("a.py")
        task.lock_file("b.py")
        return held(coord)

    # The second run would be refused if the first one's locks were still there.
    tasks = [coord.create_task("job", max_attempts=1) for _ in range(2)]
    coord.work(handle, until_empty=True)

    assert [coord.tasks.get(task).result for task in tasks] == [["a.py", "b.py"]] * 2
    assert held(coord) == []


@async_test
async def test_a_discarded_lock_lasts_with_asyncio_too(workspace):
    async with aio.CoordinationClient.session("amber") as coord:

        async def handle(_):
            await coord.lock_file("in-handler.py")
            with pytest.raises(LockHeld):
                await coord.lock_file("in-handler.py")

        await coord.lock_file("a.py")
        task = await coord.create_task("job", max_attempts=1)
        await coord.work(handle, until_empty=True)

        assert (await coord.tasks.get(task)).status == "completed"
        await coord.lock_file("in-handler.py")
        with pytest.raises(LockHeld):
            await coord.lock_file("a.py")
