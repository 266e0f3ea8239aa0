"""Runs workflows whose call logs, between them, have every field and every kind of entry that Python can cause.

Only a Rust step stores an `error` fault, which is also the only place for a retry policy.
"""

import asyncio
import logging
from contextlib import suppress
from datetime import timedelta

from agentcoord import Denied, NewTask, aio

HOUR = timedelta(hours=1)


class LineDown(Exception):
    def __init__(self) -> None:
        super().__init__("the line is down")
        self.socket = object()


async def succeed() -> None:
    pass


async def fail() -> None:
    raise LineDown


async def recover(task: aio.Task) -> None:
    """A step fails twice inside another, and is followed by a step and a wait."""

    async def pay() -> None:
        for _ in range(2):
            with suppress(LineDown):
                await task.step("charge", fail)
        await task.step("invoice", succeed)

    await task.step("pay", pay)
    await task.subtasks("ship", [NewTask("parcel", tags="parcel")])


async def branch(task: aio.Task) -> None:
    """A step fails and another follows it, beside a third, and outside the handler's own asyncio task."""
    has_recovered = asyncio.Event()

    async def search() -> None:
        with suppress(LineDown):
            await task.step("search", fail)
        await task.step("guess", succeed)
        has_recovered.set()

    await asyncio.gather(task.step("listen", has_recovered.wait), search())
    await task.receive("end")


async def time_out(task: aio.Task) -> None:
    """The handler cancels a step."""
    with suppress(asyncio.TimeoutError):
        await asyncio.wait_for(task.step("slow", asyncio.sleep, 60), 1)
    await task.receive("end")


async def escape(task: aio.Task) -> None:
    """A failure ends the handler, so it's forgotten, and an attempt is charged to its step."""
    await task.step("fetch", succeed)
    await task.step("upload", fail)


async def use_unsaved(task: aio.Task) -> None:
    """The second run uses a part of an exception that wasn't saved."""
    try:
        await task.step("connect", fail)
    except LineDown as error:
        str(error.socket)
    await task.receive("end")


async def reopen(task: aio.Task) -> None:
    """A retry reopens a wait that has a step behind it."""
    try:
        await task.approval("refund", "Refund it")
    except Denied:
        await task.step("apologize", succeed)
        raise


async def converse(task: aio.Task) -> None:
    """A section reads a message as a type."""

    async def take_turn() -> None:
        await task.receive_as(int, "order")

    await task.section("turn", take_turn)
    await task.receive("end")


async def main() -> None:
    async with aio.CoordinationClient.session("worker") as coord:
        ids = {}
        for workflow in (recover, branch, time_out, escape, use_unsaved, reopen, converse):
            ids[workflow] = await coord.create_task(workflow.__name__, tags=workflow.__name__, backoff=HOUR)
            await coord.work(workflow, workflow.__name__, limit=1)

        await coord.send_to_task(ids[use_unsaved], "Continue")
        await coord.work(use_unsaved, "use_unsaved", limit=1)

        await coord.send_to_task(ids[converse], 42)
        await coord.work(converse, "converse", limit=1)

        [request] = await coord.approvals.list()
        await coord.approvals.vote(request.id, "reject", by="ada", note="too much")
        await coord.work(reopen, "reopen", limit=1)
        await coord.retry_task(ids[reopen], resume=True)
        await coord.work(reopen, "reopen", limit=1)


# Some of these handlers are meant to fail.
logging.disable()
asyncio.run(main())
