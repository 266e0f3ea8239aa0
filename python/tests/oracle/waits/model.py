"""Runs a handler straight through, in memory, with the outcomes that the driver has provided.

Timing decides when a step finishes and when a wait ends, so the model takes the order of outcomes from the real task's
last run. It refuses any outcome that isn't due, or that overtakes an earlier one.
"""

import asyncio
import itertools
import math

from .driver import Ending
from .interpreter import Handler

# The backend's clock counts whole milliseconds.
CLOCK_ERROR = 0.002
# Enough for a handler to do everything that it can after an outcome.
ITERATIONS = 40


class Violation(Exception):
    pass


def require(condition, problem):
    if not condition:
        raise Violation(problem)


class Model:
    def __init__(self, driver, journal):
        self.driver, self.journal = driver, journal
        self.futures, self.waits = {}, {}
        self.unread = list(driver.messages)
        self.state = None
        # The waits that the handler has got the outcomes of.
        self.delivered = []
        self.result = asyncio.run(self.run())

    def step(self, name, _fails, _millis):
        self.futures[name] = asyncio.get_running_loop().create_future()
        return self.futures[name]

    def wait(self, name, wait):
        self.waits[name] = wait
        return self.step(name, 0, 0)

    async def set_state(self, state):
        self.state = state

    async def settle(self):
        for _ in range(ITERATIONS):
            await asyncio.sleep(0)

    async def run(self):
        handler = asyncio.ensure_future(Handler(self, self.driver.program).run())
        last_run = [entry for entry in self.journal if entry.run == self.journal[-1].run]

        for entry in itertools.takewhile(lambda entry: entry.kind != "finished", last_run):
            if entry.kind not in ("result", "outcome"):
                continue
            await self.settle()
            require(not handler.done(), f"the handler should have finished before it got {entry.name}")
            require(self.is_open(entry.name), f"{entry.name} was delivered, but shouldn't have been open")
            value = self.count_calls(entry.name) if entry.kind == "result" else self.deliver(entry)
            self.futures[entry.name].set_result(value)

        await self.settle()
        require(handler.done(), f"the handler should still be in {list(filter(self.is_open, self.futures))}")
        return handler.result()

    def is_open(self, name):
        return name in self.futures and not self.futures[name].done()

    def find_first(self, kind, name):
        return next((entry for entry in self.journal if (entry.kind, entry.name) == (kind, name)), None)

    def count_calls(self, name):
        return sum((entry.kind, entry.name) == ("called", name) for entry in self.journal)

    def list_endings(self, name):
        """Lists what may end an open wait."""
        wait = self.waits[name]
        endings = [self.driver.endings[name]] if name in self.driver.endings else []
        if wait["kind"] == "receive":
            endings += [message for topic, message in self.unread if topic == wait["topic"]][:1]

        if wait["seconds"] is not None and (opened := self.find_first("opened", name)):
            saved_at = self.driver.saved_at.get(name, math.inf)
            earliest = opened.time if saved_at == math.inf else max(opened.time, saved_at)
            endings.append(Ending(None, earliest + wait["seconds"], saved_at + wait["seconds"]))
        return endings

    def deliver(self, entry):
        name, first = entry.name, self.find_first("outcome", entry.name)
        endings = self.list_endings(name)
        ending = next((ending for ending in endings if ending.value == entry.value), None)
        require(ending, f"{name} got {entry.value!r}, rather than one of {endings}")
        require(ending.earliest < first.time + CLOCK_ERROR, f"{name} was delivered before it had ended")

        for rival in filter(self.is_open, self.waits):
            for other in self.list_endings(rival):
                is_earlier = other.latest + CLOCK_ERROR < ending.earliest
                has_overtaken = is_earlier and self.was_in_the_race(rival, first, ending)
                require(not has_overtaken, f"{name} overtook {rival}: {ending} is later than {other}")

        self.unread = [(topic, message) for topic, message in self.unread if message is not ending]
        self.delivered.append(name)
        return ending.value

    def was_in_the_race(self, rival, delivery, ending):
        """Returns whether `rival` began before another wait had ended, or else no later than that one began.

        A wait that begins any later may find that the other is already on its way to the handler.
        """
        if self.driver.saved_at.get(rival, math.inf) + CLOCK_ERROR < ending.earliest:
            return True

        is_winner_open = False
        for entry in (entry for entry in self.journal if entry.run == delivery.run):
            if (entry.kind, entry.name) == ("opened", rival):
                return True
            if is_winner_open and entry.kind in ("result", "outcome", "reported"):
                return False
            is_winner_open |= (entry.kind, entry.name) == ("opened", delivery.name)
        return False
