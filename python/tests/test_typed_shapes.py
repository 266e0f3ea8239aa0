"""What JSON leaves out of a typed value: classes, unset fields, and which fields have already been converted."""

import json
import subprocess
import sys
from collections import deque
from dataclasses import dataclass, make_dataclass
from datetime import datetime
from typing import Annotated, Any, Generic, NamedTuple, TypeVar
from zoneinfo import ZoneInfo

import pytest
from agentcoord import Fatal, NewTask
from agentcoord._json import decode_as
from generated_values import list_parts
from pydantic import BaseModel, BeforeValidator, Field, create_model, field_validator
from test_typed import new_task, returning, run_twice
from typing_extensions import TypeAliasType, TypedDict

T = TypeVar("T")
Cents = Annotated[int, BeforeValidator(lambda dollars: round(float(dollars) * 100))]


@dataclass(frozen=True)
class Credit:
    amount: int


@dataclass(frozen=True)
class Debit:
    amount: int


Entry = TypeAliasType("Entry", Credit | Debit)


class Update(BaseModel):
    name: str | None = None
    cents: Cents = 0

    @field_validator("name")
    @classmethod
    def strip(cls, name):
        return name.strip()


@dataclass
class Box(Generic[T]):
    items: list[T]


class Page(BaseModel, Generic[T]):
    item: T


class Row(NamedTuple):
    number: int
    entry: Entry


class Form(TypedDict):
    entry: Entry
    update: Update


class Response(BaseModel):
    """This is how Gemini's SDK declares its structured output."""

    parsed: BaseModel | dict | None = None


@pytest.fixture(autouse=True)
def forget_warnings(monkeypatch):
    monkeypatch.setattr("agentcoord._typed.changes._reported", set())
    monkeypatch.setattr("agentcoord._workflow.results.changes._reported", set())


@pytest.mark.parametrize(
    ("cls", "value"),
    [
        (list[Entry], [Credit(100), Debit(30)]),
        (deque[Entry], deque([Debit(30)])),
        (list[dict | Debit], [Debit(30), {"amount": 30}]),
        (Update, Update(cents="19.99")),
        (Box[Entry], Box([Debit(30)])),
        (Page[Credit] | Page[Debit], Page[Debit](item=Debit(30))),
        (Row, Row(1, Debit(30))),
        (Form, {"entry": Debit(30), "update": Update()}),
        (datetime, datetime(2030, 10, 27, 2, 30, fold=1, tzinfo=ZoneInfo("Europe/Paris"))),
    ],
)
def test_a_value_comes_back_as_it_was(coord, caplog, cls, value):
    step = run_twice(coord, lambda task: task.step("get", returning(cls, value)))
    assert list_parts(step) == list_parts(new_task(coord, payload=value).payload_as(cls)) == list_parts(value)
    assert not caplog.messages


def test_subtasks_retries_and_schedules_keep_a_shape(coord):
    def handle(task):
        if task.parent_id:
            return task.payload_as(Entry)
        [outcome] = task.subtasks("post", [NewTask("child", payload=task.payload_as(Entry))])
        return outcome.result_as(Entry)

    task = new_task(coord, payload=Debit(30))
    task.fail("not yet", retry=False)
    coord.redrive_task(task.id)
    coord.work(handle, until_done=True)
    assert coord.wait_task(task.id).result_as(Entry) == Debit(30)


def test_other_programs_and_types_only_get_the_json(coord, agentcoord):
    task = new_task(coord, payload=[Debit(30)], key="post")
    task.step_as(list[Entry], "get", lambda: [Debit(30)])
    assert task.payload == task.payload_as(list[dict]) == [{"amount": 30}]
    assert task.payload_as(list[Credit]) == [Credit(30)]
    assert coord.create_task("typed", payload=[{"amount": 30}], key="post") == task.id

    shown = agentcoord("tasks", "show", task.id, "--json")
    assert json.loads(shown)["data"]["task"]["payload"] == [{"amount": 30}]
    assert "\t" not in shown and "Debit" not in shown


def test_a_field_for_any_model_gets_the_class_that_the_call_names(coord, caplog):
    def generate(config) -> Response:
        return Response(parsed=Update(cents="19.99"))

    parsed = run_twice(coord, lambda task: task.step("ask", generate, config={"response_schema": Update})).parsed
    assert list_parts(parsed) == list_parts(Update(cents="19.99")) and not caplog.messages

    assert run_twice(coord, lambda task: task.step("ask", generate, None)).parsed == {"name": None, "cents": 1999}
    assert "`parsed`: Update comes back as dict" in caplog.text


@pytest.mark.parametrize(
    ("field", "value", "warning"),
    [
        ((str, Field("", exclude=True)), "hunter2", "`Order.part`: str comes back with another value"),
        ((Any, ...), (1, 2), "`Order.part`: tuple comes back as list"),
        ((Update, ...), create_model("Login", __base__=Update, password="str")(password="hunter2"), "Login comes back"),
        ((frozenset[Entry], ...), frozenset([Debit(30)]), "`Order.part`: Debit comes back as Credit"),
        ((Annotated[Cents, Field(le=2000)], ...), "19.99", "doesn't fit Order (part: "),
        ((Annotated[list, BeforeValidator(lambda text: text.split())], ...), "a b", "in <lambda>, at line"),
    ],
)
def test_the_writer_is_told_which_field_will_not_come_back(coord, caplog, field, value, warning):
    order = create_model("Order", part=field)(part=value)
    for _ in range(2):
        coord.create_task("order", payload=[order, order])
    [message] = caplog.messages
    assert message.count(warning) == 1 and "hunter2" not in message


def test_a_deploy_can_migrate_a_field_or_reorder_a_union(coord, caplog):
    task = new_task(coord, payload=create_model("Charge", cents=int)(cents=19))
    assert task.payload_as(create_model("Charge", cents=Cents)).cents == 1900

    task = new_task(coord, payload=Credit(30))
    assert task.payload_as(Debit | Credit) == Credit(30) and not caplog.messages
    assert task.payload_as(Debit | Update) == Debit(30) and "has no Credit" in caplog.text
    with pytest.raises(Fatal, match="reason: Field required"):
        task.payload_as(Debit | make_dataclass("Credit", [("amount", int), ("reason", str)]))


def test_a_value_at_the_size_limit_is_still_stored(coord, caplog):
    name = "x" * (2**20 - len('{"name": "", "cents": 0}'))
    assert new_task(coord, payload=Update(name=name)).payload_as(Update).name == name
    assert "too near its size limit" in caplog.text


def test_a_writer_without_pydantic_stores_a_shape(coord):
    program = """if True:
        import dataclasses, sys
        sys.modules["pydantic"] = sys.modules["pydantic_core"] = None
        from agentcoord import CoordinationClient

        with CoordinationClient.session("bare") as coord:
            coord.create_task("post", payload=dataclasses.make_dataclass("Debit", ["amount"])(30))
    """
    subprocess.run([sys.executable, "-c", program], check=True)
    assert coord.claim_task().payload_as(Entry) == Debit(30)


def test_a_stored_shape_stays_readable():
    bits = "b2c3a6d1253529b344a9560721125a909258928a6c605e626e2a927b9253f34a8a9562d19c155b0b00"
    trailer = f"{int(bits, 16):0{len(bits) * 4}b}".replace("0", " ").replace("1", "\t")
    stored = '[{"amount": 1}, {"name": null, "cents": 1999}]'
    value = decode_as(list[Entry | Update], "it", stored + trailer)
    assert list_parts(value) == list_parts([Debit(1), Update(cents="19.99")])
    assert decode_as(list[dict], "it", stored + trailer[:20]) == json.loads(stored)
