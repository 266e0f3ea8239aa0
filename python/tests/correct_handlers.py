"""Handlers in ordinary styles, which a replay must never refuse, and a worker that makes life hard for them.

A task's payload says which of its calls to the outside world kill the worker, and whether each fails the first time.
"""

import asyncio
import functools
import itertools
import logging
import os
import random
import signal
import sys
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

import anyio
from agentcoord import CoordinationClient, Denied, NewTask, NoMessage, aio

log = logging.getLogger(__name__)

# Each handler, and the result that it should have, by name.
HANDLERS = {}


def returns(result):
    def register(handler):
        HANDLERS[handler.__name__] = (handler, result)
        return handler

    return register


def read_events(task_id, kind):
    path = Path(f"{task_id}.{kind}")
    return path.read_text().splitlines() if path.exists() else []


class World:
    """What the worker's current task has done in all its runs."""

    task = None

    def record(self, kind, event=""):
        """Returns how often that has happened."""
        with open(f"{self.task.id}.{kind}", "a") as file:
            print(event, file=file)
        return read_events(self.task.id, kind).count(event)

    @property
    def runs(self):
        return len(read_events(self.task.id, "runs"))

    @property
    def is_deployed(self):
        """A deploy happens while the task waits for its first approval."""
        return bool(read_events(self.task.id, "deploys"))


world = World()


def act(what, *_details):
    is_first = world.record("tries", what) == 1
    if len(read_events(world.task.id, "tries")) in world.task.payload["kills"]:
        os.kill(os.getpid(), signal.SIGKILL)
    if is_first and world.task.payload["has_outages"]:
        raise ConnectionError(f"{what} is down")
    world.record("effects", what)
    return what


def read(what):
    """Has no effect, so several steps may make the same call."""
    act(f"read-{len(read_events(world.task.id, 'effects'))}")
    return what


async def act_slowly(what, seconds=0.02):
    await asyncio.sleep(seconds)
    return act(what)


def sell_out(what):
    raise LookupError(f"no {what} is left")


def shuffled(items):
    """Returns the items in another order for each run, as a query without ORDER BY may."""
    first = world.runs % len(items)
    return items[first:] + items[:first]


@dataclass
class Order:
    id: str
    cents: int


def charge(order):
    return act(f"charge-{order.id}")


def logged(function):
    def wrapper(*args):
        return function(*args)

    return wrapper


@logged
def reserve(order):
    return act(f"reserve-{order.id}")


@logged
def screen(order):
    return act(f"screen-{order.id}")


# An approval is rejected if its name starts with "deny". A message is sent for each `receive` that waits.


@returns("send")
def drafts_asks_and_sends(task):
    draft = task.step("draft", act, "draft")
    task.approval("review", "Send the reply", payload=draft)
    return task.step("send", act, "send", draft)


@returns("ship")
def logs_with_a_plain_call_in_finally(task):
    try:
        task.step("charge", act, "charge")
        task.approval("review", "Ship it")
        return task.step("ship", act, "ship")
    finally:
        log.info("done")


@returns("ship")
def alerts_with_a_plain_call_and_raises(task):
    task.step("charge", act, "charge")
    try:
        return task.step("ship", act, "ship")
    except ConnectionError:
        log.exception("could not ship")
        raise


@returns("import")
def logs_with_a_step_when_nothing_can_be_undone(task):
    task.approval("review", "Import the file")
    try:
        return task.step("import", act, "import")
    finally:
        task.step("log", str, "done")


@returns("answer")
def puts_a_timestamp_in_its_prompts(task):
    task.step("plan", act, "plan", f"It's {time.time()}")
    task.approval("review", "Go on")
    return task.step("answer", act, "answer", f"It's {time.time()}", uuid.uuid4())


@returns("send")
def logs_the_same_changing_value_twice(task):
    task.step("started", str, f"run {world.runs}")
    task.approval("review", "Go on")
    task.step("resumed", str, f"run {world.runs // 2 * 2}")
    task.sleep("pause", 0.05)
    return task.step("send", act, "send")


@returns("send")
def rewords_an_approval_that_has_a_payload(task):
    task.approval("review", f"Refund it, as of {time.time()}", payload={"cents": 40})
    return task.step("send", act, "send")


@returns("invoice")
def falls_back_after_an_error(task):
    try:
        paid = task.step("card", sell_out, "credit")
    except LookupError:
        paid = task.step("invoice", act, "invoice")
    task.approval("review", "Ship it")
    return paid


@returns("sold out")
def undoes_a_step_after_a_definite_answer(task):
    task.step("hotel", act, "hotel")
    if task.step("flight", lambda: None) is None:
        task.step("cancel", act, "cancel")
        return "sold out"
    return "booked"


@returns("draft-2")
def revises_until_a_draft_is_accepted(task):
    for number, name in enumerate(["deny-0", "deny-1", "review-2"]):
        draft = task.step(f"draft-{number}", act, f"draft-{number}")
        with suppress(Denied):
            task.approval(name, "Publish it", payload=draft)
            return draft
    return None


@returns("declined")
def completes_after_a_denial(task):
    task.step("quote", act, "quote")
    try:
        task.approval("deny", "Buy it")
    except Denied:
        return "declined"
    return task.step("buy", act, "buy")


@returns("pay")
def decides_in_a_step_whether_to_ask(task):
    if task.step("is-risky", lambda: world.runs == 1):
        task.approval("review", "Refund it")
    return task.step("pay", act, "pay")


@returns(["ready"] * 3)
def polls_with_the_same_arguments(task):
    seen = []
    for number in range(3):
        seen.append(task.step(f"poll-{number}", read, "ready"))
        task.sleep(f"pause-{number}", 0.02)
    return seen


@returns(["a", "b", "c"])
def numbers_its_steps_over_a_saved_list(task):
    pages = task.step("list", shuffled, ["a", "b", "c"])
    summaries = [task.step(f"summary-{number}", act, page) for number, page in enumerate(pages)]
    task.approval("review", "Publish them")
    return sorted(summaries) if summaries == pages else "mixed up"


@returns({"a": "a", "b": "b", "c": "c"})
def names_its_steps_after_items_in_any_order(task):
    summaries = {page: task.step(f"summary-{page}", act, page) for page in shuffled(["a", "b", "c"])}
    task.approval("review", "Publish them")
    return summaries


@returns({"ada": "ada", "bob": "bob", "eve": "eve"})
def lists_its_subtasks_in_any_order(task):
    accounts = shuffled(["ada", "bob", "eve"])
    bills = task.subtasks("bills", [NewTask("bill", tags="blocking", payload=account) for account in accounts])
    task.approval("review", "Send the bills")
    return {account: task.step(account, act, bill.result()) for account, bill in zip(accounts, bills, strict=True)}


@returns(3)
def passes_a_growing_history_to_each_step(task):
    history = []
    for number in range(3):
        history.append(task.step(f"turn-{number}", act, f"turn-{number}", history))
        task.receive(f"question-{number}")
    return len(history)


@returns("second")
def lets_its_steps_fill_a_cache(task):
    def look_up(cache):
        cache[len(cache)] = True
        return read("found")

    cache = {}
    task.step("first", look_up, cache)
    task.step("second", look_up, cache)
    task.approval("review", "Go on")
    return task.step("send", act, "second")


@returns(["denied", "answer-1"])
def chats_after_a_denied_tool_in_its_first_turn(task):
    def take_turn(number):
        task.receive(f"question-{number}")
        if number == 0:
            try:
                task.approval("deny-delete", "Delete the files")
            except Denied:
                return "denied"
        return task.step(f"answer-{number}", act, f"answer-{number}")

    return [task.section(f"turn-{number}", take_turn, number) for number in range(2)]


@returns(["found", "found"])
def repeats_a_call_from_a_saved_section(task):
    first = task.section("before", lambda: task.step("check", read, "found"))
    task.approval("review", "Go on")
    return [first, task.step("check-again", read, "found")]


@returns(["found", "found"])
def repeats_a_call_from_inside_a_saved_step(task):
    first = task.step("outer", lambda: task.step("inner", read, "found"))
    task.approval("review", "Go on")
    return [first, task.step("again", read, "found")]


@returns("turn-2")
def checks_for_a_message_between_its_steps(task):
    for number in range(3):
        with suppress(NoMessage):
            return task.receive(f"stop-{number}", timeout=0)
        last = task.step(f"turn-{number}", act, f"turn-{number}")
    return last


@returns("update")
def takes_a_lock_after_its_wait_and_a_permit_around_it(task):
    with task.client.semaphore("tenant", 1):
        task.approval("review", "Update the prices")
    with task.client.lock_file("prices.csv", wait=30):
        return task.step("update", act, "update")


@returns(["sample"] * 4)
def samples_one_prompt_in_threads(task):
    with ThreadPoolExecutor(2) as pool:
        return list(pool.map(lambda number: task.step(f"sample-{number}", read, "sample"), range(4)))


@returns("ship")
def gains_a_step_in_a_deploy(task):
    order = Order("7", 500)
    if world.is_deployed:
        task.step("screen", screen, order)
    task.step("reserve", reserve, order)
    task.step("charge", charge, order)
    if world.is_deployed:
        task.step("receipt", act, "receipt")
    task.approval("review", "Ship it")
    return task.step("ship", act, "ship")


@returns("ship")
def gains_a_lambda_in_a_deploy(task):
    order = Order("7", 500)
    if world.is_deployed:
        task.step("screen", lambda order: screen(order), order)
        task.step("note", lambda: act("note"))
    task.step("reserve", lambda order: reserve(order), order)
    task.step("charge", lambda: charge(order))
    task.approval("review", "Ship it")
    return task.step("ship", act, "ship")


@returns("ship")
def loses_a_step_and_a_granted_approval_in_a_deploy(task):
    if not world.is_deployed:
        task.step("screen", act, "screen")
        task.approval("review", "Ship it")
    return task.step("ship", act, "ship")


@returns("send")
def loses_a_denied_approval_that_it_has_moved_past(task):
    if not world.is_deployed:
        with suppress(Denied):
            task.approval("deny-discount", "Give a discount")
    task.step("quote", act, "quote")
    task.approval("review", "Send the quote")
    return task.step("send", act, "send")


@returns(["a", "b"])
def reorders_its_steps_and_edits_a_prompt_in_a_deploy(task):
    names = ["b", "a"] if world.is_deployed else ["a", "b"]
    found = {name: task.step(name, act, name, f"Version {world.is_deployed}") for name in names}
    task.approval("review", "Go on")
    return [found["a"], found["b"]]


@returns("declined")
def gains_a_section_before_a_denial(task):
    quote = functools.partial(task.step, "quote", act, "quote")
    task.section("quoting", quote) if world.runs > 1 else quote()
    with suppress(Denied):
        task.approval("deny", "Buy it")
    return "declined"


@returns("send")
async def gathers_an_approval_and_a_step(task):
    await asyncio.gather(task.approval("review", "Send it"), task.step("prepare", act_slowly, "prepare"))
    return await task.step("send", act, "send")


@returns("send")
async def keeps_an_approval_for_later(task):
    request = task.approval("review", "Send it")
    await task.step("prepare", act, "prepare")
    await request
    return await task.step("send", act, "send")


@returns("apologize")
async def reacts_to_a_denial_among_gathered_approvals(task):
    try:
        await asyncio.gather(task.approval("deny-finance", "Refund it"), task.approval("legal", "Refund it"))
    except Denied:
        # This takes long enough for the second approval to get its turn.
        return await task.step("apologize", act_slowly, "apologize", 0.3)
    return await task.step("pay", act, "pay")


@returns(2)
async def acts_on_each_approval_in_turn(task):
    requests = [asyncio.ensure_future(task.approval(name, "Book it")) for name in ("hotel", "flight")]
    booked = itertools.count(1)
    for request in asyncio.as_completed(requests):
        await request
        number = next(booked)
        await task.step(f"book-{number}", str, number)
    return number


@returns(["denied", "flight"])
async def runs_gated_tools_side_by_side(task):
    async def call(tool, approval):
        await task.step(f"check-{tool}", act_slowly, f"check-{tool}")
        try:
            await task.approval(approval, "Call it", payload=tool)
        except Denied:
            return "denied"
        return await task.step(tool, act, tool)

    return await asyncio.gather(call("hotel", "deny-hotel"), call("flight", "allow-flight"))


@returns("index")
async def asks_in_a_branch_that_is_slower_in_a_replay(task):
    async def ask():
        await asyncio.sleep(0.2 if world.runs > 1 else 0)
        with suppress(Denied):
            await task.approval("deny", "Delete the old index")

    async def index():
        await asyncio.sleep(0 if world.runs > 1 else 0.2)
        return await task.step("index", act, "index")

    return (await asyncio.gather(ask(), index()))[1]


@returns(["sample"] * 4)
async def samples_one_prompt_with_a_semaphore(task):
    async def ask(prompt):
        await asyncio.sleep(random.choice([0, 0.05]))
        return read(prompt)

    async def sample(number):
        async with permits:
            return await task.step(f"sample-{number}", ask, "sample")

    permits = asyncio.Semaphore(2)
    return await asyncio.gather(*map(sample, range(4)))


@returns("fallback")
async def drops_its_remaining_steps_after_an_error(task):
    async def book():
        for step in [task.step("hotel", sell_out, "hotel"), task.step("flight", act, "flight")]:
            await step

    with suppress(LookupError):
        await book()
    return await task.step("fallback", act, "fallback")


@returns("send")
async def starts_steps_in_a_task_group(task):
    async with anyio.create_task_group() as group:
        group.start_soon(task.step, "draft", act_slowly, "draft")
        group.start_soon(task.step, "pause", asyncio.sleep, 0)
    await asyncio.create_task(task.approval("review", "Send it"))
    return await task.step("send", asyncio.to_thread, act, "send")


@contextmanager
def entering(task):
    world.task = task
    world.record("runs")
    yield


def handle(task):
    if task.title == "bill":
        return task.payload
    return HANDLERS[task.title][0](task)


async def work_async():
    async def handle_async(task):
        return await handle(task)

    async with aio.CoordinationClient.session("asyncio") as coord:
        await coord.work(handle_async, "asyncio", around=entering)


def work(client):
    if client == "asyncio":
        asyncio.run(work_async())
    with CoordinationClient.session("blocking") as coord:
        coord.work(handle, "blocking", around=entering)


if __name__ == "__main__":
    logging.disable()
    # Forking replaces a killed worker much sooner than starting Python again.
    while child := os.fork():
        _, status = os.waitpid(child, 0)
        assert os.waitstatus_to_exitcode(status) == -signal.SIGKILL
    work(sys.argv[1])
