"""Runs a handler straight through, in memory. A wait returns at once, so only an error, a snooze or a deploy
starts it again.
"""

import asyncio
import inspect
import sys
from dataclasses import dataclass, field

from agentcoord import Denied, Fatal, NoMessage, Snooze, TaskFailed, TaskOutcome

from .interpreter import Handler, World


@dataclass(eq=False)
class Failure:
    step: str
    error: BaseException
    followers: list = field(default_factory=list)
    # The first other step that has finished in this run, inside an `except` or `finally` for the error.
    reaction: str | None = None

    @property
    def is_cancellation(self):
        return isinstance(self.error, asyncio.CancelledError)


class Restart(BaseException):
    pass


def is_from_subtask(error):
    return error is not None and (isinstance(error, TaskFailed) or is_from_subtask(error.__cause__))


class Model(World):
    def __init__(self, program):
        super().__init__()
        self.results, self.failures, self.seen = {}, [], []
        self.denials, self.has_failed_subtask = set(), False
        self.unread, self.received = list(program["early_messages"]), {}
        self.has_kept_escaped_failure = self.has_suspected_undo = False
        # The names of the saved steps, sections and lists of subtasks.
        self.work = []
        # How often each step had been called when it timed out, by try. That spares the real run a race with a timer.
        self.timeouts = {}
        self.status, self.result = asyncio.run(self.run(program))

    async def run(self, program):
        charges = []
        while True:
            self.seen = []
            try:
                return "completed", await Handler(self, self, program).run()
            except (Fatal, Denied, NoMessage):
                return "failed", None
            except Restart:
                pass
            except Snooze as snooze:
                self.end_try(snooze)
            except Exception as error:
                if is_from_subtask(error):
                    return "failed", None
                step = self.end_try(error)
                if self.has_suspected_undo:
                    return "failed", None
                charges.append(None if step in self.results else step)
                if sum(step not in self.results for step in charges) >= program["max_attempts"]:
                    return "dead", None

    def restart(self):
        raise Restart

    def find_causes(self, error):
        if error is None or isinstance(error, Fatal):
            return []
        if found := [one for one in self.seen if one.error is error]:
            return found[:1]
        earlier = error.__context__ if isinstance(error, Snooze) else error.__cause__
        return [one for inner in [earlier, *getattr(error, "exceptions", ())] for one in self.find_causes(inner)]

    def end_try(self, error):
        """Forgets some failures, and returns the step that the attempt was spent on."""
        causes = self.find_causes(error)
        forgotten = [one for one in self.failures if not one.followers]
        for escaped in causes:
            if self.denials.union(self.received).intersection(escaped.followers):
                self.has_kept_escaped_failure = True
                continue
            if escaped.reaction and not isinstance(error, Snooze):
                self.has_suspected_undo |= escaped.reaction != self.work[0]
            neighbors = [one for one in self.failures if one.followers[:1] == escaped.followers[:1]]
            forgotten += [one for one in neighbors if one is escaped or one.is_cancellation]
        self.failures = [one for one in self.failures if one not in forgotten]
        return causes[0].step if causes else forgotten[-1].step if forgotten else None

    def list_handled(self):
        handled, error = [], sys.exc_info()[1]
        while error is not None:
            handled += self.find_causes(error)
            error = error.__context__
        return handled

    def save(self, name, result, after):
        if name not in self.results:
            self.results[name] = result
            # A deploy may have removed or moved the step of an earlier failure, which is settled all the same.
            places = [self.failures.index(failure) for failure in after]
            for failure in self.failures[: max(places, default=-1) + 1]:
                failure.followers.append(name)

    async def section(self, name, function):
        if name not in self.results:
            self.save(name, list(await function()), self.seen)
            self.work.append(name)
        return self.results[name]

    def step(self, name, function, *arguments):
        return self.run_step(self.list_handled(), name, function, arguments)

    async def run_step(self, handled, name, function, arguments):
        after = list(self.seen)
        await asyncio.sleep(0)
        failure = next((one for one in self.failures if one.step == name and one not in self.seen), None)
        try:
            if failure and failure.is_cancellation:
                await asyncio.Event().wait()
            if failure:
                # A real replay has a new exception, without this one's past.
                failure.error.__context__ = None
                raise failure.error
            if name not in self.results:
                result = function(*arguments)
                self.save(name, await result if inspect.isawaitable(result) else result, after)
                self.work.append(name)
            for one in handled:
                if one.step != name:
                    one.reaction = one.reaction or name
            return self.results[name]
        except BaseException as error:
            if not failure:
                self.failures.append(failure := Failure(name, error))
            failure.error, failure.reaction = error, None
            self.seen.append(failure)
            raise

    async def approval(self, name, verdict):
        self.save(name, None, self.seen)
        if verdict == "reject":
            self.denials.add(name)
            raise Denied("no", status="rejected")

    async def progress(self, _note):
        pass

    async def sleep(self, _name, _duration):
        pass

    async def receive(self, name, timeout):
        self.save(name, None, self.seen)
        if name not in self.received:
            if not self.unread and timeout is None:
                self.unread.append(name)
            self.received[name] = self.unread.pop(0) if self.unread else None

        if self.received[name] is None:
            raise NoMessage(f"no message arrived in time for `{name}`")
        return self.received[name]

    async def subtasks(self, name, tasks):
        self.save(name, None, self.seen)
        self.work.append(name)
        statuses = ["completed" if task.title == "works" else "failed" for task in tasks]
        self.has_failed_subtask |= "failed" in statuses
        return [TaskOutcome("", "", status, None, None, "1") for status in statuses]

    async def wait_for_timeout(self, running, name):
        for _ in range(3):
            await asyncio.sleep(0)
        if not running.done():
            self.timeouts[f"{self.count('end of try')}/{name}"] = self.count(name)
