"""The asyncio worker: cancellation, and handlers that end their own tasks."""

import asyncio
import functools
import threading

import pytest
from agentcoord import SessionEnded, aio
from clients import async_test


class Handler:
    """Reports each task that it starts, runs until it's cancelled, and then takes a while to clean up."""

    def __init__(self):
        self.started = asyncio.Queue()
        self.cleaned_up = []

    async def __call__(self, task):
        self.started.put_nowait(task)
        try:
            await asyncio.Event().wait()
        finally:
            await asyncio.sleep(0.02)
            self.cleaned_up.append(task.id)


@async_test
async def test_cancelling_a_task_cancels_its_handler_before_the_slot_is_reused(workspace):
    async with aio.CoordinationClient.session("worker") as coord:
        first, second = await coord.create_tasks(["first", "second"])
        handler = Handler()
        worker = asyncio.create_task(coord.work(handler, until_empty=True))
        task = await handler.started.get()

        await coord.cancel_task(first)
        await handler.started.get()
        assert task.is_lost
        assert handler.cleaned_up == [first]

        await coord.cancel_task(second)
        assert (await worker).lost == 2


@async_test
async def test_a_handler_that_ignores_its_cancellation_loses_its_slot(home, caplog):
    async def handle(task):
        if task.title == "hangs":
            try:
                await coord.cancel_task(task.id)
                await asyncio.Event().wait()
            finally:
                await asyncio.Event().wait()

    async with aio.CoordinationClient.session("worker") as coord:
        await coord.create_tasks(["hangs", "next"])

        assert (await coord.work(handle, until_empty=True)).completed == 1
        assert "continuing without it" in caplog.text


@async_test
async def test_an_expired_lease_cancels_the_handler(workspace):
    async with aio.CoordinationClient.session("worker") as coord:
        await coord.create_task("slow")

        assert (await coord.work(Handler(), lease=0.05, limit=1)).lost == 1


@pytest.mark.parametrize("how", ["cancel", "grace", "close"])
@async_test
async def test_handlers_have_cleaned_up_and_tasks_are_back_when_work_returns(coord, how):
    ids = coord.create_tasks(["a", "b"])
    handler, stop = Handler(), asyncio.Event()

    async with aio.CoordinationClient.session("worker") as session:
        worker = asyncio.create_task(session.work(handler, concurrency=3, until=stop, grace=0.01))
        for _ in ids:
            await handler.started.get()

        if how == "grace":
            stop.set()
            assert (await worker).released == 2
        elif how == "cancel":
            worker.cancel()
            with pytest.raises(asyncio.CancelledError):
                await worker
        else:
            await session.close()
            with pytest.raises(SessionEnded):
                await worker

        assert sorted(handler.cleaned_up) == sorted(ids)
        assert [(task.status, task.attempt) for task in coord.tasks.list()] == [("pending", 0)] * 2


@async_test
async def test_a_handler_may_end_its_task_and_carry_on(workspace):
    async with aio.CoordinationClient.session("worker") as coord:
        task_id = await coord.create_task("self-managed", backoff=0.01)
        steps = iter(
            [lambda task: task.snooze(0.1), lambda task: task.fail("once"), lambda task: task.complete("mine")]
        )
        lost = []

        async def handle(task):
            await next(steps)(task)
            # Long enough for the worker to hear that the claim is over.
            await asyncio.sleep(0.03)
            lost.append(task.is_lost)
            return "ignored"

        worked = await coord.work(handle, until_empty=True)

        assert (worked.released, worked.retried, worked.completed, worked.lost) == (1, 1, 1, 0)
        assert lost == [False] * 3
        assert (await coord.wait_task(task_id)).result() == "mine"


@async_test
async def test_no_handler_starts_once_the_worker_is_asked_to_stop(coord):
    coord.create_tasks(["first", "second"])
    stop = asyncio.Event()

    async def handle(task):
        stop.set()

    async with aio.CoordinationClient.session("worker") as session:
        assert (await session.work(handle, until=stop)).completed == 1
        assert [(task.title, task.attempt) for task in coord.tasks.list(status="pending")] == [("second", 0)]


@async_test
async def test_a_stray_cancellation_counts_as_a_failure(workspace):
    async def handle(task):
        raise asyncio.CancelledError

    async with aio.CoordinationClient.session("worker") as coord:
        await coord.create_task("doomed", max_attempts=1)

        assert (await coord.work(handle, until_empty=True)).failed == 1


@async_test
async def test_what_would_block_the_loop_is_refused(workspace):
    async def handle(result, task):
        return result

    async with aio.CoordinationClient.session("worker") as coord:
        await coord.create_task("untouched")

        with pytest.raises(TypeError, match="async def"):
            await coord.work(lambda task: None)
        with pytest.raises(TypeError, match=r"asyncio\.Event"):
            await coord.work(Handler(), until=threading.Event())

        assert (await coord.work(functools.partial(handle, 1), until_empty=True)).completed == 1
