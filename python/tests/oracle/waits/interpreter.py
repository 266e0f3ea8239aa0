"""Runs a generated handler, whose calls are made by either the worker or the model."""

import asyncio
import sys
from collections import Counter


def number_name(key, number):
    return key if number == 1 else f"{key}#{number}"


class Handler:
    """One run. Its result lists every outcome that it has got, and the winners of its races."""

    def __init__(self, calls, program):
        self.calls, self.program = calls, program
        self.seen = []
        self.uses = Counter()
        self.ended_waits = 0
        # The event loop only has weak references to these.
        self.started = []

    async def run(self):
        await self.block(self.program["body"])
        return list(self.seen)

    async def block(self, statements):
        for kind, *arguments in statements:
            await getattr(self, kind)(*arguments)

    def prepare(self, branch):
        """A lone wait is called here and handed to its asyncio task, as in `gather(task.approval(...), ...)`."""
        match branch:
            case [["wait", key]]:
                return self.wait(key)
            case _:
                return self.block(branch)

    async def step(self, name, fails, millis):
        self.seen.append([name, await self.calls.step(name, fails, millis)])

    def wait(self, key):
        self.uses[key] += 1
        name = number_name(key, self.uses[key])
        return self.finish_wait(name, self.calls.wait(name, self.program["waits"][key]))

    async def finish_wait(self, name, call):
        self.seen.append([name, await call])
        self.ended_waits += 1

    async def report(self):
        await self.calls.set_state(self.ended_waits)

    async def together(self, how, branches):
        if how == "gather" or sys.version_info < (3, 11):
            await asyncio.gather(*map(self.prepare, branches))
            return

        async with asyncio.TaskGroup() as group:
            for branch in branches:
                group.create_task(self.prepare(branch))

    def start(self, contestants):
        running = [asyncio.ensure_future(self.prepare(branch)) for branch in contestants]
        self.started += running
        return running

    async def take_winners(self, running):
        """Removes the first to finish from `running`."""
        done, _ = await asyncio.wait(running, return_when=asyncio.FIRST_COMPLETED)
        self.seen.append(["winners", sorted(map(running.index, done))])
        for winner in done:
            running.remove(winner)
            winner.result()

    async def race(self, contestants, awaits_losers):
        running = self.start(contestants)
        try:
            await self.take_winners(running)
        finally:
            # This also cancels them when the run is suspended or fails, which mustn't withdraw them.
            for loser in running:
                loser.cancel()
        if awaits_losers:
            await asyncio.gather(*running, return_exceptions=True)

    async def rounds(self, count, race):
        await self.block([race] * count)

    async def keep(self, contestants, meanwhile, fate):
        """Does something else while the losers of a race carry on."""
        running = self.start(contestants)
        await self.take_winners(running)
        await self.block(meanwhile)

        if fate == "await":
            await asyncio.gather(*running)
        elif fate == "cancel":
            for loser in running:
                loser.cancel()

    async def drain(self, contestants, name):
        """Makes a step for each round of winners, until there are no losers left."""
        running = self.start(contestants)
        while running:
            await self.take_winners(running)
            await self.step(f"{name}-with-{len(running)}-left", 0, 3)
