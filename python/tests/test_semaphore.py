"""Semaphores, and the warning about locks and permits that are thrown away."""

import asyncio
import threading
import warnings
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


def test_a_discarded_lock_or_permit_warns_at_the_line_that_dropped_it(coord):
    with pytest.warns(RuntimeWarning, match=r"the lock on a\.py was dropped") as caught:
        coord.lock_file("a.py")
    assert caught[0].filename == __file__

    with pytest.warns(RuntimeWarning, match="the permit for model was dropped"):
        coord.semaphore("model", 1).acquire()


@async_test
async def test_a_discarded_lock_warns_with_asyncio_too(workspace):
    async with aio.CoordinationClient.session("amber") as coord:
        with pytest.warns(RuntimeWarning, match="dropped without being used"):
            await coord.lock_file("a.py")
            await asyncio.sleep(0)


def test_locks_that_were_used_or_outlived_their_session_do_not_warn(workspace):
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        with CoordinationClient.session("amber") as coord:
            with coord.lock_file("entered"):
                pass
            coord.lock_file("released").release()
            coord.lock_file("checked").is_held()
            kept = coord.lock_file("kept")
        del kept

    assert [str(warning.message) for warning in caught] == []
