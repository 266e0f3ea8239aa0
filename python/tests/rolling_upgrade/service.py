"""A service that runs under either release, so it may only use what both of them have.

It takes one call on each line of stdin, and prints the result. A call names a function in `CALLS`, or a method of the
client. Each step that runs appends its job, its name and its release to the file `effects`.
"""

import asyncio
import dataclasses
import json
import operator
import sys
import threading
from pathlib import Path

import agentcoord
from agentcoord import CoordinationClient, Denied, Fatal, NoMessage, Task, TaskOutcome, aio, define

RELEASE = sys.argv[1]
hanging_points = set()


def reply(value: object) -> None:
    def encode(value: object) -> object:
        return dataclasses.asdict(value) if dataclasses.is_dataclass(value) else str(value)

    print(json.dumps(value, default=encode), flush=True)


def pass_point(name: str) -> None:
    """If a test has asked for it, tells the test that a handler is here, and waits to be killed."""
    if name in hanging_points:
        reply(name)
        threading.Event().wait()


def record(job: str, name: str) -> str:
    pass_point(f"inside {name}")
    with open("effects", "a") as effects:
        effects.write(f"{job} {name} {RELEASE}\n")
    return f"{name} by {RELEASE}"


def step(task: Task, job: str, name: str) -> str:
    result = task.step(name, record, job, name)
    pass_point(f"after {name}")
    return result


def decline(job: str) -> str:
    record(job, "declined")
    raise ConnectionError("the card was declined")


def fail_once(job: str, name: str, error: type[Exception]) -> str:
    if f"{job} {name}-failed " not in Path("effects").read_text():
        record(job, f"{name}-failed")
        raise error(f"{name} is down")
    return record(job, name)


@dataclasses.dataclass
class Quote:
    receipt: str
    prices: dict[int, float]


@define()
def sleeps(task: Task, job: str) -> list[str]:
    invitation = step(task, job, "invite")
    task.sleep("pause", 0.3)
    reminder = step(task, job, "remind")
    return [invitation, reminder, task.receive("answer"), step(task, job, "thank")]


@define()
def approvals(task: Task, job: str) -> list[str]:
    draft = step(task, job, "draft")
    try:
        task.approval("reject-full", "Refund it all", payload=draft)
    except Denied as denied:
        revision = step(task, job, "revise")
        task.approval("half", "Refund half", payload={"draft": revision})
        return [draft, denied.note, revision, step(task, job, "refund")]
    return []


@define()
def messages(task: Task, job: str) -> list[str]:
    seen = [step(task, job, "greet")]
    try:
        seen.append(task.receive("early", timeout=0))
    except NoMessage:
        seen.append("silence")

    for number in range(2):
        seen += [task.receive(f"question-{number}"), step(task, job, f"answer-{number}")]
    return seen


@define()
def part(task: Task, job_and_name: list[str]) -> str:
    return step(task, *job_and_name)


@define()
def subtasks(task: Task, job: str) -> list[str]:
    plan = step(task, job, "plan")
    parts = task.subtasks("parts", [part.new([job, name]) for name in ("wind", "tides")])
    summary = step(task, job, "summarize")
    # This wait makes a later run read the subtasks' outcomes again.
    return [plan, *map(part.result, parts), summary, task.receive("answer")]


def take_turn(task: Task, job: str, number: int) -> list[str]:
    prompt = step(task, job, f"prompt-{number}")
    return [prompt, task.receive(f"question-{number}"), step(task, job, f"answer-{number}")]


@define()
def sections(task: Task, job: str) -> list[str]:
    return [text for number in range(3) for text in task.section(f"turn-{number}", take_turn, task, job, number)]


@define()
def typed_results(task: Task, job: str) -> list[str]:
    def make_quote() -> Quote:
        return Quote(record(job, "quote"), {7: 1.5})

    quote = task.step("quote", make_quote)
    task.approval("accept", "Accept the quote", payload=quote)
    return [quote.receipt, str(quote.prices[7]), step(task, job, "order")]


@define()
def caught_failures(task: Task, job: str) -> list[str]:
    try:
        payment = [task.step("charge", decline, job)]
    except ConnectionError as error:
        payment = [str(error), step(task, job, "invoice")]
    task.approval("credit", "Ship on credit", payload=payment)
    return [*payment, step(task, job, "ship"), task.receive("feedback")]


@define()
async def side_branches(task: aio.Task, job: str) -> list[str]:
    """A step fails and another follows it, beside a third, and outside the handler's own asyncio task."""
    has_recovered = asyncio.Event()

    async def listen() -> str:
        await has_recovered.wait()
        return record(job, "listen")

    async def call(name: str) -> str:
        return decline(job) if name == "search" else record(job, name)

    async def search() -> str:
        try:
            return await task.step("search", call, "search")
        except ConnectionError:
            return await task.step("guess", call, "guess")
        finally:
            has_recovered.set()

    found = await asyncio.gather(task.step("listen", listen), search())
    return [*found, await task.receive("first"), await task.step("report", call, "report"), await task.receive("last")]


@define()
def automatic_retries(task: Task, job: str) -> list[str]:
    return [step(task, job, "fetch"), task.step("upload", fail_once, job, "upload", ConnectionError)]


@define()
def manual_retries(task: Task, job: str) -> list[str]:
    return [step(task, job, "fetch"), task.step("upload", fail_once, job, "upload", Fatal)]


def undo(task: Task, job: str, ended: TaskOutcome) -> None:
    [booked] = [saved.result for saved in task.client.tasks.steps(ended.id) if saved.name == "book"]
    assert booked.startswith("book by ")
    step(task, job, f"undo-{ended.status}")


@define(cleanup=undo)
def failures(task: Task, job: str) -> None:
    step(task, job, "book")
    raise Fatal("sold out")


@define(cleanup=undo)
def cancellations(task: Task, job: str) -> None:
    step(task, job, "book")
    task.receive("cancel")


@define()
def straight(task: Task, job: str) -> list[str]:
    return [step(task, job, name) for name in ("first", "second", "third")]


DEFINITIONS = {name: value for name, value in dict(globals()).items() if isinstance(value, agentcoord.Definition)}
ASYNCIO_DEFINITIONS = [side_branches]


def create(workflow: str, job: str, **options: object) -> str:
    return coord.create_task(DEFINITIONS[workflow].new(job, **options))


def work(client: str = "blocking", hang_at: str | None = None, **options: object) -> None:
    hanging_points.add(hang_at)

    async def work_with_asyncio() -> None:
        async with aio.CoordinationClient.session(f"{RELEASE}-asyncio") as session:
            await session.work(ASYNCIO_DEFINITIONS, **options)

    if client == "asyncio":
        asyncio.run(work_with_asyncio())
    else:
        coord.work([one for one in DEFINITIONS.values() if one not in ASYNCIO_DEFINITIONS], **options)


CALLS = {function.__name__: function for function in (create, work)}

with CoordinationClient.session(RELEASE) as coord:
    reply(agentcoord.__file__)
    for line in sys.stdin:
        name, arguments, options = json.loads(line)
        function = CALLS.get(name) or operator.attrgetter(name)(coord)
        reply(function(*arguments, **options))
