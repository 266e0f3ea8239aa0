"""Runs a handler straight through, in memory. A wait returns at once, so only an error, a snooze or a deploy
starts it again.
"""

import asyncio
import inspect
import itertools
import sys
from contextlib import contextmanager
from dataclasses import dataclass, field

from agentcoord import Denied, Fatal, NoMessage, Snooze, TaskFailed, TaskOutcome

from .interpreter import Handler, Postponed, World


@dataclass(eq=False)
class Failure:
    step: str
    error: BaseException
    followers: list = field(default_factory=list)
    # Whether a step has finished in this run as a reaction to the error.
    has_reaction: bool = False

    @property
    def is_cancellation(self):
        return isinstance(self.error, asyncio.CancelledError)


@dataclass
class Run:
    """What's forgotten when the handler starts again."""

    # The failures that the handler has got, and those inside the sections that it has skipped.
    seen: list = field(default_factory=list)
    skipped: list = field(default_factory=list)
    # The names of the calls that it has made, and of those that haven't failed.
    reached: list = field(default_factory=list)
    taken: set = field(default_factory=set)
    # The classes that the enclosing `except` clauses may stop, and the errors that are past all of those.
    catches: list = field(default_factory=list)
    escaping: list = field(default_factory=list)
    # The errors that it's reacting to outside an `except`.
    held: list = field(default_factory=list)
    # The error that has left a step for a later attempt.
    postponing_error: Exception | None = None


class Restart(BaseException):
    pass


def is_from_subtask(error):
    return error is not None and (isinstance(error, TaskFailed) or is_from_subtask(error.__cause__))


def is_retryable(error):
    return not (isinstance(error, Fatal | Denied | NoMessage) or is_from_subtask(error))


async def resolve(result):
    return await result if inspect.isawaitable(result) else result


class Model(World):
    def __init__(self, program):
        super().__init__()
        self.max_attempts, self.charges = program["max_attempts"], []
        self.results, self.failures, self.now = {}, [], Run()
        # By name: each section's calls and failures, and the unresolved failures that each step has come after.
        self.sections, self.tried = {}, {}
        self.retried = set()
        self.denials, self.has_failed_subtask = set(), False
        self.unread, self.received = list(program["early_messages"]), {}
        self.has_kept_escaped_failure = self.has_final_error = self.has_stopped = False
        # How often each step had been called when it timed out, by try. That spares the real run a race with a timer.
        self.timeouts = {}
        self.status, self.result = asyncio.run(self.run(program))

    async def run(self, program):
        while True:
            self.now = Run()
            try:
                result = await Handler(self, self, program).run()
                self.require_running()
                return "completed", result
            except Restart:
                continue
            except Postponed:
                error = self.now.postponing_error
            except Exception as escaped:
                error = escaped

            if isinstance(error, Snooze):
                self.end_try(error)
                continue
            if not is_retryable(error):
                return "failed", None
            if self.is_final(error):
                self.has_final_error = True
                return "failed", None
            step = self.end_try(error)
            self.charges.append(None if step in self.results else step)
            if self.count_attempts_left() <= 0:
                return "dead", None

    def restart(self):
        raise Restart

    def count_attempts_left(self):
        return self.max_attempts - sum(step not in self.results for step in self.charges)

    def is_final(self, error):
        return any(one.has_reaction for one in self.find_causes(error))

    def would_run_again(self, error):
        if isinstance(error, Snooze):
            return True
        return is_retryable(error) and not self.is_final(error) and self.count_attempts_left() > 1

    @contextmanager
    def trying(self, catches=()):
        self.now.catches.append(catches)
        try:
            yield
        except Exception as error:
            if not isinstance(error, tuple(self.now.catches)):
                self.now.escaping.append(error)
            raise
        finally:
            self.now.catches.pop()

    @contextmanager
    def reacting(self, errors):
        self.now.held = errors
        try:
            yield
        finally:
            self.now.held = []

    def find_causes(self, error):
        if error is None or isinstance(error, Fatal):
            return []
        if found := [one for one in self.now.seen if one.error is error]:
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
            neighbors = [one for one in self.failures if one.followers[:1] == escaped.followers[:1]]
            forgotten += [one for one in neighbors if one is escaped or one.is_cancellation]
        self.failures = [one for one in self.failures if one not in forgotten]
        self.retried.update(one.step for one in forgotten)
        return causes[0].step if causes else forgotten[-1].step if forgotten else None

    def list_handled(self):
        handled = [one for error in self.now.held for one in self.find_causes(error)]
        error = sys.exc_info()[1]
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

    def require_running(self):
        if self.has_stopped:
            raise Fatal("a step has changed")
        if self.now.postponing_error:
            raise Postponed

    def take_name(self, name):
        """Numbers the calls that look the same. One that fails leaves its number to the next."""
        self.require_running()
        names = (name if number == 1 else f"{name}#{number}" for number in itertools.count(1))
        free = next(name for name in names if name not in self.now.taken)
        self.now.taken.add(free)
        self.now.reached.append(free)
        return free

    async def section(self, name, function):
        now = self.now
        self.require_running()
        if name in self.sections:
            reached, taken, failures = self.sections[name]
            now.reached += reached
            now.taken |= taken
            now.skipped += failures
            return self.results[name]

        reached, taken, seen, skipped = len(now.reached), set(now.taken), len(now.seen), len(now.skipped)
        result = list(await resolve(function()))
        self.require_running()
        self.save(name, result, now.seen)
        self.sections[name] = (now.reached[reached:], now.taken - taken, now.seen[seen:] + now.skipped[skipped:])
        return result

    def step(self, name, function, *arguments):
        return self.run_step(self.list_handled(), sys.exc_info()[1], name, lambda: function(*arguments))

    def decorate(self, function, name, key, retries):
        async def keep_trying(arguments):
            for _ in range(retries):
                try:
                    return await resolve(function(*arguments))
                except Snooze:
                    raise
                except Exception:
                    pass
            return await resolve(function(*arguments))

        def call(*arguments):
            identity = f"{name}({key(*arguments) if callable(key) else key or arguments[0]['name']})"
            return self.run_step(self.list_handled(), sys.exc_info()[1], identity, lambda: keep_trying(arguments))

        return call

    def may_be_saved_call(self, name):
        """Returns whether a new call may be an earlier one whose arguments have changed."""
        # No deploy separates the calls of any other function that has no key, so those must never stop.
        if not name.startswith("shared-arguments(") or name in self.tried:
            return False
        known = {*self.results, *(one.step for one in self.failures)}
        unreached = [other for other in known.difference(self.now.reached) if other.startswith("shared-arguments(")]
        # The handler may have made a call only because of a failure that has since been retried.
        return any(not self.tried[other] & self.retried.intersection(self.now.reached) for other in unreached)

    async def run_step(self, handled, handled_error, name, function):
        now = self.now
        name, after = self.take_name(name), list(now.seen)
        failure = next((one for one in self.failures if one.step == name and one not in after + now.skipped), None)
        if not failure and name not in self.results:
            if handled_error in now.escaping and self.would_run_again(handled_error):
                now.postponing_error = handled_error
            else:
                self.has_stopped = self.may_be_saved_call(name)
            self.require_running()
            self.tried[name] = self.retried.union(one.step for one in self.failures).difference(self.results, [name])

        try:
            await asyncio.sleep(0)
            if failure and failure.is_cancellation:
                await asyncio.Event().wait()
            if failure:
                # A real replay has a new exception, without this one's past.
                failure.error.__context__ = None
                raise failure.error
            if name not in self.results:
                self.save(name, await resolve(function()), after)
            for one in handled:
                one.has_reaction = True
            return self.results[name]
        except BaseException as error:
            if not failure:
                self.failures.append(failure := Failure(name, error))
            failure.error, failure.has_reaction = error, False
            now.seen.append(failure)
            now.taken.remove(name)
            raise

    def begin_wait(self, name):
        name = self.take_name(name)
        self.save(name, None, self.now.seen)
        return name

    async def approval(self, name, verdict):
        name = self.begin_wait(name)
        if verdict == "reject":
            self.denials.add(name)
            raise Denied("no", status="rejected")

    async def progress(self, _note):
        pass

    async def sleep(self, _name, _duration):
        self.require_running()

    async def receive(self, given_name, timeout):
        name = self.begin_wait(given_name)
        if name not in self.received:
            if not self.unread and timeout is None:
                self.unread.append(name)
            self.received[name] = self.unread.pop(0) if self.unread else None

        if self.received[name] is None:
            raise NoMessage(f"no message arrived in time for `{given_name}`")
        return self.received[name]

    async def subtasks(self, name, tasks):
        self.begin_wait(name)
        statuses = ["completed" if task.title == "works" else "failed" for task in tasks]
        self.has_failed_subtask |= "failed" in statuses
        return [TaskOutcome("", "", status, None, None, "1") for status in statuses]

    async def wait_for_timeout(self, running, name):
        for _ in range(3):
            await asyncio.sleep(0)
        if not running.done():
            self.timeouts[f"{self.count('end of try')}/{name}"] = self.count(name)
