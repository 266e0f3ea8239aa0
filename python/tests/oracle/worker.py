"""A real worker for generated handlers, which kills itself where they say so."""

import asyncio
import os
import signal
import time
from pathlib import Path

from agentcoord import CoordinationClient, Fatal, aio, step

from .interpreter import Handler, World


def read_events(task_id):
    path = Path(f"{task_id}.events")
    return path.read_text().splitlines() if path.exists() else []


class RealWorld(World):
    def __init__(self, task):
        self.task = task
        self.events = read_events(task.id)
        self.has_blocked = False

    def record(self, event):
        super().record(event)
        with open(f"{self.task.id}.events", "a") as file:
            print(event, file=file)

    def maybe_crash(self):
        self.record("opportunity")
        if self.count("opportunity") in self.task.payload["kills"]:
            os.kill(os.getpid(), signal.SIGKILL)

    def decorate(self, function, **options):
        decorated = step(**options)(function)
        return make_awaitable(decorated) if self.task.payload["client"] == "blocking" else decorated

    async def pause(self, millis):
        await asyncio.sleep(millis / 1000)

    def maybe_block_loop(self):
        if self.task.payload["has_busy_neighbor"] and not self.has_blocked and self.count("blocked") < 2:
            self.record("blocked")
            self.has_blocked = True
            # That's longer than it takes a replay to stall.
            asyncio.get_running_loop().call_soon(time.sleep, 1.3)

    async def wait_for_timeout(self, running, name):
        calls = self.task.payload["timeouts"].get(f"{self.count('end of try')}/{name}")
        # The limit only ends a run that has already gone wrong.
        for _ in range(500):
            await asyncio.wait([running], timeout=0.02)
            if running.done() or (calls and self.count(name) >= calls):
                return


class Blocking:
    """Gives a blocking task methods that can be awaited, but never yield."""

    def __init__(self, task):
        self.task = task

    def __getattr__(self, name):
        return make_awaitable(getattr(self.task, name))

    async def section(self, name, function):
        return self.task.section(name, lambda: finish(function()))


def make_awaitable(function):
    async def call(*arguments):
        return function(*arguments)

    return call


def finish(coroutine):
    try:
        coroutine.send(None)
    except StopIteration as returned:
        return returned.value


def handle_blocking(task):
    if task.title == "fails":
        raise Fatal("as planned")
    if task.title == "works":
        return 1
    return finish(Handler(Blocking(task), RealWorld(task), task.payload).run())


async def handle_async(task):
    return await Handler(task, RealWorld(task), task.payload).run()


# A worker that saw more tasks fail would back off.
LIMIT = 4


async def work_async(name):
    async with aio.CoordinationClient.session(name) as coord:
        while True:
            await coord.work(handle_async, "asyncio", limit=LIMIT)


def work(name):
    if name.startswith("asyncio"):
        asyncio.run(work_async(name))
    with CoordinationClient.session("blocking") as coord:
        while True:
            coord.work(handle_blocking, ["blocking", "part"], limit=LIMIT)
