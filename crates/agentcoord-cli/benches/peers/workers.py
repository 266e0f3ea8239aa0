"""The asyncio workers of AgentCoord and BullMQ, with a handler that only returns its payload of 200 bytes.

    python workers.py agentcoord|bullmq REDIS_URL CONCURRENCY

Answers each line on stdin with `done`: `add N` adds tasks, and `work N` starts a worker that completes them.
"""

import asyncio
import sys
from collections.abc import Awaitable, Callable

import agentcoord
import agentcoord.aio
import bullmq

PRIORITIES = 5
TEXT = "x" * 200

Order = Callable[[int], Awaitable[None]]


@agentcoord.define()
async def summarize(task: agentcoord.aio.Task, text: str) -> str:
    return text


async def summarize_job(job: bullmq.Job, _token: str) -> str:
    return job.data


async def serve(add: Order, work: Order) -> None:
    print("ready", flush=True)
    while line := await asyncio.to_thread(sys.stdin.readline):
        verb, count = line.split()
        await (add if verb == "add" else work)(int(count))
        print("done", flush=True)


async def serve_agentcoord(url: str, concurrency: int) -> None:
    session = agentcoord.aio.CoordinationClient.session(
        "worker", redis_url=url, backend="redis", namespace="bench", state_dir="state"
    )
    async with session as coord:

        async def add(count: int) -> None:
            await coord.create_tasks([summarize.new(TEXT, priority=1 + n % PRIORITIES) for n in range(count)])

        async def work(count: int) -> None:
            worked = await coord.work([summarize], concurrency=concurrency, limit=count)
            assert worked.completed == count, worked

        await serve(add, work)


async def serve_bullmq(url: str, concurrency: int) -> None:
    queue = bullmq.Queue(f"bench-{concurrency}", {"connection": url})

    async def add(count: int) -> None:
        jobs = [{"name": "summarize", "data": TEXT, "opts": {"priority": 1 + n % PRIORITIES}} for n in range(count)]
        await queue.addBulk(jobs)

    async def work(count: int) -> None:
        all_completed = asyncio.Event()

        def count_completion(*_: object) -> None:
            nonlocal count
            count -= 1
            if count == 0:
                all_completed.set()

        worker = bullmq.Worker(queue.name, summarize_job, {"connection": url, "concurrency": concurrency})
        worker.on("completed", count_completion)
        await all_completed.wait()
        await worker.close(force=True)

    await serve(add, work)


if __name__ == "__main__":
    name, redis_url, slots = sys.argv[1:]
    main = {"agentcoord": serve_agentcoord, "bullmq": serve_bullmq}[name]
    asyncio.run(main(redis_url, int(slots)))
