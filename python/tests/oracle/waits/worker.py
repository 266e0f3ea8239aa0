"""A real worker for generated handlers, which keeps their journals and kills itself where they say so."""

import asyncio
import os
import signal

from agentcoord import CoordinationClient, Denied, Fatal, NewTask, NoMessage, aio

from ..worker import LIMIT
from .interpreter import Handler
from .journal import append_entry, read_journal

OPPORTUNITIES = ("opened", "called", "returned", "result", "outcome", "reported")


def tag_subtasks(task_id, name):
    return f"{task_id}-{name}".replace("#", "-")


class RealCalls:
    def __init__(self, task, observer):
        self.task, self.observer = task, observer
        self.entries = read_journal(task.id)
        self.run = self.count("started")
        self.is_ending = False
        self.record("started", value=self.read_state())

    def count(self, kind, name=None):
        return sum(entry.kind == kind and name in (None, entry.name) for entry in self.entries)

    def record(self, kind, name=None, value=None):
        self.entries.append(append_entry(self.task.id, self.run, kind, name, value))
        if kind in OPPORTUNITIES and sum(map(self.count, OPPORTUNITIES)) in self.task.payload["kills"]:
            append_entry(self.task.id, self.run, "killed", None, None)
            os.kill(os.getpid(), signal.SIGKILL)

    def read_state(self):
        """This blocks the event loop, because an `await` would let other branches overtake this one."""
        return self.observer.tasks.get(self.task.id).state

    async def set_state(self, state):
        await self.task.set_state(state)
        self.record("reported", value=self.read_state())

    async def follow(self, name, call, kind):
        """Records how a call ends. A wait is only `dropped` if the handler carries on without it."""
        try:
            value = await call
        except asyncio.CancelledError:
            self.record("dropped" if kind == "outcome" and not self.is_ending else "cancelled", name)
            raise
        except BaseException as error:
            self.is_ending = True
            self.record("raised", name, repr(error))
            raise

        self.record(kind, name, value)
        return value

    async def act(self, name, fails, millis):
        self.record("called", name)
        try:
            await asyncio.sleep(millis / 1000)
        except asyncio.CancelledError:
            self.record("interrupted", name, self.is_ending)
            raise

        if (number := self.count("called", name)) <= fails:
            self.record("failed", name)
            raise ConnectionError(f"{name} failed on call {number}")
        self.record("returned", name)
        return number

    def step(self, name, fails, millis):
        return self.follow(name, self.task.step(f"{name}-once", self.act, name, fails, millis), "result")

    def wait(self, name, wait):
        return self.follow(name, self.describe(name, self.call(name, wait)), "outcome")

    def call(self, name, wait):
        match wait["kind"]:
            case "sleep":
                return self.task.sleep(wait["name"], wait["seconds"])
            case "receive":
                return self.task.receive(wait["name"], wait["seconds"], topic=wait["topic"])
            case "approval":
                return self.task.approval(wait["name"], "Go on")
            case "ask":
                return self.task.ask(wait["name"], "Check this", payload="draft", reply=str)
            case _:
                parts = [NewTask(str(part), tags=tag_subtasks(self.task.id, name)) for part in range(wait["count"])]
                return self.task.subtasks(wait["name"], parts)

    async def describe(self, name, call):
        self.record("opened", name)
        try:
            outcome = await call
        except Denied as denied:
            return denied.status
        except NoMessage:
            return None

        if isinstance(outcome, list):
            return [each.result() if each.is_completed else each.status for each in outcome]
        return getattr(outcome, "status", outcome)


async def work_async(name, observer):
    async def handle(task):
        calls = RealCalls(task, observer)
        try:
            result = await Handler(calls, task.payload).run()
        finally:
            calls.is_ending = True

        calls.record("finished", value=result)
        if task.payload["gives_up"]:
            raise Fatal("as planned")
        return result

    async with aio.CoordinationClient.session(name) as coord:
        while True:
            await coord.work(handle, name, limit=LIMIT)


def work(name):
    with CoordinationClient.session(f"{name}-observer") as observer:
        asyncio.run(work_async(name, observer))
