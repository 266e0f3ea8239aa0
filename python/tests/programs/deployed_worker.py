"""A worker with default settings, whose steps each add a line to `effects`. Uvicorn can also serve it as `app`."""

import asyncio
import os
import random
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, suppress

from agentcoord import CoordinationClient, aio

CONCURRENCY = 3


def begin(task, name):
    """Records an effect, and returns how long its reply takes."""
    with open("effects", "a") as effects:
        print(f"{task.title}/{name}", os.getpid(), file=effects)
    return random.Random(f"{task.title}/{name}").uniform(0, 0.1)


def handle(task):
    def call(name):
        task.step(name, lambda: time.sleep(begin(task, name)))

    def call_nested():
        time.sleep(begin(task, "outer"))
        call("inner")

    try:
        call("first")
        task.progress("started")
        with ThreadPoolExecutor(2) as pool:
            list(pool.map(call, "abcd"))
        task.sleep("pause", 0.01)
        task.step("outer", call_nested)
        task.section("section", call, "last")
    except Exception:
        begin(task, "marked-as-failed")
        raise


async def handle_async(task):
    async def call(name):
        await task.step(name, lambda: asyncio.sleep(begin(task, name)))

    async def call_each(names):
        for name in names:
            await call(name)

    async def call_nested():
        await asyncio.sleep(begin(task, "outer"))
        await call("inner")

    try:
        await call("first")
        await task.progress("started")
        branches = [asyncio.create_task(call_each(names)) for names in ("ab", "cd")]
        try:
            await asyncio.gather(*branches)
        finally:
            # This is what a task group does, which Python 3.10 doesn't have.
            for branch in branches:
                branch.cancel()
        await task.sleep("pause", 0.01)
        await task.step("outer", call_nested)
        await task.section("section", call, "last")
    except Exception:
        begin(task, "marked-as-failed")
        raise


async def work():
    async with aio.CoordinationClient.session("worker") as coord:
        await coord.work(handle_async, concurrency=CONCURRENCY)


@asynccontextmanager
async def lifespan(app):
    async with aio.CoordinationClient.session("web") as coord:
        worker = asyncio.create_task(coord.work(handle_async, concurrency=CONCURRENCY))
        yield
        worker.cancel()
        with suppress(asyncio.CancelledError):
            await worker


if __name__ != "__main__":
    from fastapi import FastAPI

    app = FastAPI(lifespan=lifespan)
elif sys.argv[1] == "asyncio":
    asyncio.run(work())
else:
    CoordinationClient.session("worker").work(handle, concurrency=CONCURRENCY)
