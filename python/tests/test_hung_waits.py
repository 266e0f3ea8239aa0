"""A handler that's waiting isn't hung, unless it's waiting for itself."""

import asyncio

from agentcoord import aio
from clients import async_test
from operations import data, eventually


async def hang_in(hold):
    async with hold:
        await asyncio.Event().wait()


async def drain(stream):
    async for _ in stream:
        pass


async def follow_events(coord, _):
    await drain(await coord.events())


async def wait_for_votes(coord, _):
    await (await coord.request_approval("deploy", "Deploy")).wait(600)


async def exhaust_quota(coord, _):
    for _ in range(2):
        await coord.limiter("model", per=600, requests=1).take()


WAITS = {
    "lock_file": lambda coord, _: hang_in(coord.lock_file("taken.txt", wait=600)),
    "semaphore": lambda coord, _: hang_in(coord.semaphore("taken", 1)),
    "limiter": exhaust_quota,
    "claim_task": lambda coord, _: coord.claim_task("nothing", wait=600),
    "wait_task": lambda coord, other: coord.wait_task(other),
    "wait_tasks": lambda coord, other: coord.wait_tasks([other]),
    "watch_task": lambda coord, other: drain(coord.watch_task(other)),
    "events": follow_events,
    "approval": wait_for_votes,
}
HANGS = {
    "own permits": lambda coord, _: asyncio.gather(*(hang_in(coord.semaphore("own", 2)) for _ in range(4))),
    "own lock": lambda coord, _: asyncio.gather(*(hang_in(coord.lock_file("own.txt", wait=600)) for _ in range(2))),
}


@async_test
async def test_every_wait_against_hung(coord):
    other = coord.create_task("Nobody takes this", tags="other")
    for title in WAITS | HANGS:
        coord.create_task(title, tags="test")

    def find_hung():
        titles = {task["title"] for item in data("hung", "--threshold=3s")["items"] for task in item["tasks"]}
        # These started last, so any other handler has been quiet for longer.
        return titles >= set(HANGS) and titles

    async with aio.CoordinationClient.session("worker") as worker:

        async def handle(task):
            await (WAITS | HANGS)[task.title](worker, other)

        with coord.lock_file("taken.txt"), coord.semaphore("taken", 1):
            working = asyncio.create_task(worker.work(handle, "test", concurrency=len(WAITS | HANGS)))
            try:
                assert await asyncio.to_thread(eventually, find_hung) == set(HANGS)
                assert len(coord.tasks.list(status=["claimed", "in_progress"])) == len(WAITS | HANGS)
            finally:
                working.cancel()
                await asyncio.wait([working])
