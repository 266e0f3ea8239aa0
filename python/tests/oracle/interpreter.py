"""Runs a generated handler, with either a real task or the model."""

import asyncio
import inspect
import sys
from contextlib import nullcontext

from agentcoord import Denied, Fatal, NewTask, NoMessage, Snooze, Suspended, TaskFailed
from agentcoord._workflow.run import Postponed

if sys.version_info < (3, 11):
    from exceptiongroup import ExceptionGroup

FAULTS = {"down": ConnectionError, "missing": KeyError, "snooze": lambda text: Snooze(0.001, text)}
CLASSES = {"all": Exception, "down": ConnectionError}
KEYS = {"arguments": None, "key": lambda call, *_: call["name"], "order": "constant"}


class World:
    """Whatever is outside the handler, and outlives its runs."""

    def __init__(self):
        self.events = []

    def record(self, event):
        self.events.append(event)

    def count(self, event):
        return self.events.count(event)

    def maybe_crash(self):
        pass

    def restart(self):
        pass

    async def pause(self, _millis):
        pass

    def maybe_block_loop(self):
        pass

    def trying(self, _catches=()):
        """Tells the model that this is the body of a `try`, and which errors may end there."""
        return nullcontext()

    def reacting(self, _errors):
        """Tells the model that these steps are made because of errors, although they're outside any `except`."""
        return nullcontext()


class Handler:
    """One run. Its result lists every value and exception that it has seen."""

    def __init__(self, task, world, program):
        self.task, self.world, self.program = task, world, program
        self.seen = []
        self.release = world.count("deploy") % 3

    async def run(self):
        try:
            await self.block(self.program["body"])
        except (Exception, Postponed) as error:
            self.end_try(error)
            raise
        return self.seen

    def end_try(self, error):
        self.world.record("end of try")
        # A saved snooze followed by a denial or a message would repeat forever.
        if self.world.count("end of try") > 30:
            raise Fatal("endless") from error

    async def block(self, statements):
        for kind, *arguments in statements:
            await getattr(self, kind)(*arguments)

    async def deploy(self, name):
        """Changes the code while the task waits."""
        if is_new := not self.world.count(name):
            self.world.record(name)
            self.world.record("deploy")
            self.world.restart()
        for _ in range(self.world.count(name)):
            await self.sleep(name)

        # On a busy machine, a sleep can be over before the task has been suspended.
        while is_new:
            self.world.record(name)
            await self.sleep(name)

    async def only_in(self, releases, statement):
        if self.release in releases:
            await self.block([statement])

    async def swap_in(self, releases, first, second):
        await self.block([second, first] if self.release in releases else [first, second])

    async def section_in(self, releases, name, body):
        async def run():
            await self.block(body)
            self.world.record(f"step-after-{name}")
            return self.seen

        if self.release in releases:
            self.seen = list(await self.task.section(name, run))
        else:
            await self.block(body)

    def function(self, call, is_alone):
        # Beside other steps, it would be down to chance which of them were in flight. Nor are quick retries saved.
        if is_alone and "retries" not in call:
            self.world.maybe_crash()
        self.world.record(call["name"])
        number = self.world.count(call["name"])

        if number > call["fails"]:
            return f"{call['name']} worked on call {number}"
        if call["fault"] == "hang":
            return asyncio.Event().wait()
        raise FAULTS[call["fault"]](f"{call['name']} failed on call {number}")

    def act(self, call, is_alone, _noise):
        return self.function(call, is_alone)

    async def act_async(self, call, is_alone, _noise=None):
        if "millis" in call:
            await self.world.pause(call["millis"])
        result = self.function(call, is_alone)
        return await result if inspect.isawaitable(result) else result

    def call(self, call, is_alone=False):
        if "function" not in call:
            return self.task.step(call["name"], self.act_async if "millis" in call else self.function, call, is_alone)

        key = KEYS[call["matched_by"]]
        function = self.act if self.program["client"] == "blocking" else self.act_async
        decorated = self.world.decorate(function, name=call["function"], key=key, retries=call.get("retries", 0))
        # With a key, an argument may change between runs.
        return decorated(call, is_alone, len(self.world.events) if key else None)

    def note(self, outcome):
        # These two have IDs in their text.
        self.seen.append(outcome.status if isinstance(outcome, Denied | TaskFailed) else repr(outcome))

    async def step(self, call):
        before = self.world.count(call["name"])
        self.note(await self.call(call, is_alone=True))
        if self.world.count(call["name"]) > before:
            self.world.maybe_crash()

    async def timeout(self, call):
        running = asyncio.ensure_future(self.call(call))
        await self.world.wait_for_timeout(running, call["name"])
        running.cancel()
        try:
            self.note(await running)
        except asyncio.CancelledError as cancelled:
            # Python 3.10 wraps the step's own exception.
            raise TimeoutError from (cancelled if sys.version_info >= (3, 11) else cancelled.__context__)

    async def loop(self, call, tries, sleeps):
        for _ in range(tries - 1):
            try:
                return await self.step(call)
            except Exception as error:
                self.note(error)
            if sleeps:
                await self.sleep(f"{call['name']}-pause")
        await self.step(call)

    async def each(self, rounds, report):
        """Carries on after a failure, and raises the first one at the end. One helper makes all of its steps."""
        errors = []
        for before, call, undo, after in rounds:
            await self.step_if_any(before)
            try:
                await self.step_if_any(call)
                failed = []
            except ConnectionError as error:
                failed = [error]
            errors += failed
            with self.world.reacting(failed):
                await self.step_if_any(undo if failed else after)

        with self.world.reacting(errors):
            await self.step_if_any(report)
        if errors:
            raise errors[0]

    async def step_if_any(self, call):
        if call:
            await self.step(call)

    async def twins(self, call):
        """Makes the same call three times at once."""
        self.note(sorted(await asyncio.gather(*(self.call(call) for _ in range(3)))))

    async def gather(self, calls, raises):
        for outcome in await asyncio.gather(*map(self.call, calls), return_exceptions=True):
            if isinstance(outcome, BaseException if raises else Suspended):
                raise outcome
            self.note(outcome)

    async def batch(self, name, branches, how, raises, saves_with):
        """Runs branches of several steps to their ends, saves the order of their results, and then raises."""
        permits = asyncio.Semaphore(2 if how == "semaphore" else len(branches))
        order, outcomes = [], {}

        async def run(number, branch):
            async with permits:
                for call in branch:
                    was_called = self.world.count(call["name"])
                    try:
                        outcomes[number] = await self.call(call)
                    except ConnectionError as error:
                        outcomes[number] = error
                        return
                    order.append(call["name"])
                    if was_called and call is not branch[-1]:
                        self.world.maybe_block_loop()
                        await self.task.progress(call["name"])

        # These two calls settle the failures before and inside the batch, whatever the timing.
        await self.task.step(f"{name}-before", int)
        running = [asyncio.ensure_future(run(*each)) for each in enumerate(branches)]
        try:
            for finished in asyncio.as_completed(running) if how == "stream" else running:
                await finished
        finally:
            await asyncio.gather(*running, return_exceptions=True)
        tries = self.world.count("end of try")
        outcomes = [outcomes[number] for number in sorted(outcomes)]
        errors = [outcome for outcome in outcomes if isinstance(outcome, Exception)]

        # A step is a reaction to the errors, whereas a section has no effects of its own.
        with self.world.reacting(errors):
            saved_tries, saved_order = await getattr(self.task, saves_with)(f"{name}-after", lambda: [tries, order])
        if saved_tries == tries and saved_order != order:
            self.world.record(f"{name}-changed-its-order")

        if errors and raises != "nothing":
            raise errors[0] if raises == "first" else ExceptionGroup("some branches failed", errors)
        for outcome in outcomes:
            self.note(outcome)

    async def tools(self, tools):
        async def use(question, call):
            try:
                await self.approval(question)
            except Denied as denied:
                return denied
            return await self.call(call)

        for outcome in await asyncio.gather(*(use(*tool) for tool in tools)):
            self.note(outcome)

    async def approval(self, question):
        await self.task.approval(question["name"], question["verdict"])

    async def sleep(self, name):
        await self.task.sleep(name, 0.02)

    async def receive(self, name, is_optional):
        try:
            self.note(await self.task.receive(name, 0.02 if name.startswith("silence") else None))
        except NoMessage as error:
            if not is_optional:
                self.world.record("gave up")
                raise
            self.note(error)
        self.world.maybe_crash()

    async def subtasks(self, name, titles):
        for outcome in await self.task.subtasks(name, [NewTask(title, tags="part") for title in titles]):
            self.note(outcome.result())

    async def catch(self, body, which, handler, then):
        """The source of this `except` doesn't show whether it raises again."""
        caught = CLASSES[which]
        try:
            with self.world.trying(caught):
                await self.block(body)
        except caught as error:
            self.note(error)
            await self.block(handler)
            if then == "wrap":
                raise RuntimeError("wrapped") from error
            if then == "fatal":
                self.world.record("gave up")
                raise Fatal("undone") from error
            if then == "snooze" and self.world.count("end of try") < 3:
                raise Snooze(0.001) from None
            if then != "continue":
                raise

    async def reraise(self, body, which, handler):
        caught = CLASSES[which]
        try:
            with self.world.trying():
                await self.block(body)
        except caught:
            await self.block(handler)
            raise

    async def cleanup(self, body, final):
        try:
            with self.world.trying():
                await self.block(body)
        finally:
            await self.block(final)
