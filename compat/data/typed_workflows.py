"""Workflows whose saved results, exceptions and messages have types. A release starts them, a later version finishes.

Each workflow checks what its steps return or raise, and then waits for an approval. So `finish` makes the same checks
on what the release saved. Each call is printed.
"""

import sys
from collections.abc import Callable
from dataclasses import dataclass
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from enum import Enum
from pathlib import PurePosixPath
from typing import NamedTuple, TypeVar
from uuid import UUID

from agentcoord import CoordinationClient, InvalidInput, NotFound, RateLimited, Snooze, Task, TaskDetail
from anthropic.types import Message, TextBlock
from openai.types.chat import ChatCompletion
from pydantic import BaseModel, Field, ValidationError

T = TypeVar("T")

# The longest duration that's allowed, because the recorded requests have to stay open.
TEN_YEARS = timedelta(days=3650)


class Carrier(Enum):
    POST = "post"


class Size(NamedTuple):
    width: int
    height: int


@dataclass
class Parcel:
    carrier: Carrier
    size: Size
    barcode: bytes
    label: PurePosixPath


class Invoice(BaseModel):
    total: Decimal
    due: date = Field(alias="dueDate")
    tags: set[str]


class CardDeclined(Exception):
    def __init__(self, carrier: Carrier, amount: Decimal) -> None:
        super().__init__(f"the card was declined for {amount}")
        self.carrier = carrier
        self.amount = amount


PARCEL = Parcel(Carrier.POST, Size(30, 20), b"\x00\xff", PurePosixPath("labels/1.pdf"))
INVOICE = Invoice(total=Decimal("19.90"), dueDate=date(2030, 1, 31), tags={"gift", "rush"})
STANDARD_VALUES = [
    b"\x00\xff",
    date(2030, 1, 31),
    datetime(2030, 1, 31, 9, 30, tzinfo=timezone.utc),
    time(9, 30),
    timedelta(days=2, seconds=1.5),
    UUID(int=7),
]


def call(name: str, result: T) -> T:
    print(name, flush=True)
    return result


def pack() -> Parcel:
    return call("pack", PARCEL)


def pack_all() -> list[Parcel]:
    return call("pack-all", [PARCEL, PARCEL])


def bill() -> Parcel | Invoice:
    return call("bill", INVOICE)


def choose_carrier() -> Carrier:
    return call("choose-carrier", Carrier.POST)


def look_up(task_id: str) -> TaskDetail:
    return call("look-up", session.tasks.get(task_id))


def ask_anthropic() -> Message:
    reply = Message.construct(id="msg_1", role="assistant", content=[{"type": "text", "text": "Yes"}])
    return call("anthropic", reply)


def ask_openai() -> ChatCompletion:
    choice = {"index": 0, "message": {"role": "assistant", "content": "Yes"}}
    return call("openai", ChatCompletion.construct(id="chatcmpl_1", choices=[choice]))


def results(task: Task) -> None:
    assert task.step("dataclass", pack) == PARCEL
    assert task.step("list", pack_all) == [PARCEL, PARCEL]
    assert task.step("model-in-union", bill) == INVOICE
    assert task.step("enum", choose_carrier) is Carrier.POST
    assert task.step("record", look_up, task.id).title == "results"
    assert task.step_as(dict[int, Decimal], "named", call, "price", {1: Decimal("0.10")}) == {1: Decimal("0.10")}

    # These functions declare no type, so only the saved label says what they returned.
    for value in STANDARD_VALUES:
        name = type(value).__name__
        assert task.step(name, call, name, value) == value

    [block] = task.step("anthropic", ask_anthropic).content
    assert isinstance(block, TextBlock) and block.text == "Yes"
    assert task.step("openai", ask_openai).choices[0].message.content == "Yes"

    task.approval("ship", "Ship it", payload=[PARCEL, INVOICE], expires_in=TEN_YEARS)


def catch(task: Task, cls: type[T], function: Callable[[], object]) -> T:
    """Runs a step that has to raise `cls`, and returns the exception."""
    try:
        task.step(cls.__name__, lambda: call(cls.__name__, function)())
    except Exception as error:
        if isinstance(error, cls):
            return error
        raise
    raise AssertionError(f"the step didn't raise {cls.__name__}")


def decline() -> None:
    raise CardDeclined(Carrier.POST, Decimal("19.90")) from ConnectionResetError(104, "reset")


def snooze() -> None:
    raise Snooze(30, "the bank is closed")


def exceed_quota() -> None:
    limiter = session.limiter("bank", per=3600, requests=1)
    limiter.take()
    limiter.take(wait=0)


def failures(task: Task) -> None:
    declined = catch(task, CardDeclined, decline)
    assert str(declined) == "the card was declined for 19.90"
    assert (declined.carrier, declined.amount) == (Carrier.POST, Decimal("19.90"))
    assert isinstance(declined.__cause__, ConnectionResetError) and declined.__cause__.errno == 104

    missing = catch(task, NotFound, lambda: session.tasks.get("ffffffff"))
    assert (missing.noun, missing.id) == ("task", "ffffffff")
    assert catch(task, InvalidInput, lambda: session.create_task("")).field == "title"
    assert catch(task, RateLimited, exceed_quota).name == "bank"
    assert catch(task, Snooze, snooze).delay == 30
    assert catch(task, ValidationError, lambda: Invoice.model_validate({})).error_count() == 3

    task.approval("credit", "Ship on credit", expires_in=TEN_YEARS)


def messages(task: Task) -> None:
    assert task.receive("greeting") == "Hello"
    task.approval("continue", "Read the rest", expires_in=TEN_YEARS)

    assert task.receive("order") == {"order": 42}
    assert task.receive_as(Invoice, "invoice") == INVOICE
    assert task.receive("farewell") == "Goodbye"


def silence(task: Task) -> None:
    assert task.receive("farewell") == "Goodbye"


WORKFLOWS = {workflow.__name__: workflow for workflow in (results, failures, messages, silence)}


def handle(task: Task) -> str:
    WORKFLOWS[task.title](task)
    return task.step("end", call, f"end-{task.title}", task.title)


with CoordinationClient.session("worker") as session:
    if sys.argv[1] == "start":
        ids = {name: session.create_task(name, max_attempts=1) for name in WORKFLOWS}
        session.send_to_task(ids["messages"], "Hello")
        session.send_to_task(ids["messages"], {"order": 42}, key="order-42")
        session.send_to_task(ids["messages"], INVOICE)

    # A worker fails a task whose exception can't be rebuilt, instead of repeating the step.
    assert session.work(handle, limit=len(WORKFLOWS)).failed == 0
