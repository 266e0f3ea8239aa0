"""`except Exception` doesn't catch the loss of a handler's own task, but still catches any other loss."""

import asyncio
import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest
from agentcoord import AgentCoordError, LeaseLost, SessionEnded, aio
from clients import PATIENCE, async_test
from operations import eventually


def catch(function, *args):
    with pytest.raises((LeaseLost, SessionEnded)) as caught:
        function(*args)
    return caught.value


def run_handler(coord, handler, **options):
    """Returns what a handler returns, even if it has lost its task."""
    results = []
    coord.create_task("job")
    with suppress(SessionEnded):
        coord.work(lambda task: results.append(handler(task)), limit=1, **options)
    return eventually(lambda: results)[0]


def report_from_a_pool(task):
    with ThreadPoolExecutor() as pool:
        pool.submit(task.progress, "halfway").result()


CALLS = {
    "step": lambda task: task.step("paid", pytest.fail, "it ran"),
    "wait": lambda task: task.sleep("pause", 60),
    "progress": lambda task: task.progress("halfway"),
    "pool": report_from_a_pool,
    "complete": lambda task: task.complete(),
}


@pytest.mark.parametrize("call", CALLS.values(), ids=CALLS)
def test_a_cancelled_task_stops_its_handler_without_an_ordinary_error(coord, call):
    def handle(task):
        coord.cancel_task(task.id)
        return task.id, catch(call, task)

    task_id, error = run_handler(coord, handle)
    assert isinstance(error, LeaseLost) and not isinstance(error, Exception)
    assert error.noun == "task" and task_id in str(error)


def test_so_does_an_ended_session(coord):
    def handle(task):
        coord.close()
        return [catch(coord.create_task, "late"), catch(CALLS["step"], task)]

    for error in run_handler(coord, handle):
        assert isinstance(error, SessionEnded) and isinstance(error, LeaseLost) and not isinstance(error, Exception)


def test_a_lock_that_goes_with_the_task_does_not_turn_that_into_an_error(coord):
    def hold_lock(task):
        with task.lock_file("report.txt"):
            coord.cancel_task(task.id)
            eventually(lambda: task.is_lost)

    assert not isinstance(run_handler(coord, lambda task: catch(hold_lock, task)), Exception)


def test_other_losses_are_still_errors_in_a_handler(coord):
    def handle(task):
        lock = task.lock_file("report.txt", ttl=0.01)
        eventually(lambda: not lock.is_held())
        other = coord.claim_task_by_id(coord.create_task("other"))
        coord.cancel_task(other.id)
        errors = [catch(lock.release), catch(other.complete)]

        task.complete()
        return [*errors, catch(task.progress, "after its own ending")]

    assert [isinstance(error, AgentCoordError) for error in run_handler(coord, handle)] == [True] * 3


def test_a_handover_is_neither_an_error_nor_a_wait(coord, caplog):
    is_signalled = threading.Event()

    def send():
        signal.raise_signal(signal.SIGTERM)
        is_signalled.wait(PATIENCE)

    def handle(task):
        task.step("send", send)
        task.progress("sent")
        errors.append(catch(CALLS["step"], task))
        return "a result that has skipped a step"

    errors, task_id = [], coord.create_task("job")
    original = signal.signal(signal.SIGTERM, lambda *_: is_signalled.set())
    try:
        with caplog.at_level("INFO", "agentcoord"):
            assert coord.work(handle).released == 1
    finally:
        signal.signal(signal.SIGTERM, original)

    assert not isinstance(errors[0], Exception)
    assert (coord.tasks.get(task_id).status, coord.tasks.get(task_id).attempt) == ("pending", 0)
    assert [step.name for step in coord.tasks.steps(task_id)] == ["send"]
    assert caplog.messages[-1].endswith(": interrupted")


@async_test
async def test_a_timeout_around_a_held_step_does_not_change_the_result(coord):
    stop, has_timed_out = asyncio.Event(), asyncio.Event()

    async def send():
        stop.set()
        await has_timed_out.wait()

    async def look_up(task):
        await stop.wait()
        await task.progress("looking")
        timeout = PATIENCE if has_timed_out.is_set() else 0.1
        try:
            return await asyncio.wait_for(task.step("look-up", str, "found"), timeout)
        except asyncio.TimeoutError:
            return "timed out"
        finally:
            has_timed_out.set()

    async def handle(task):
        return (await asyncio.gather(task.step("send", send), look_up(task)))[1]

    task_id = coord.create_task("job")
    async with aio.CoordinationClient.session("worker") as worker:
        assert (await worker.work(handle, until=stop)).released == 1
        await worker.work(handle, limit=1)
    assert coord.wait_task(task_id).result() == "found"
