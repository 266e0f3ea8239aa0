"""What JSON leaves out of a typed value: classes, unset fields, and which fields have already been converted."""

import json
import subprocess
import sys
from collections import deque
from dataclasses import dataclass, make_dataclass
from datetime import datetime, time
from enum import Enum, IntEnum
from typing import Annotated, Any, Generic, Literal, NamedTuple, TypeVar
from zoneinfo import ZoneInfo

import pytest
from agentcoord import Fatal, InvalidInput, NewTask, define
from agentcoord._json import decode_as
from clients import PATIENCE
from generated_values import Color, list_parts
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


class Login(Update):
    password: str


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


class Level(IntEnum):
    LOW = 1


class Opening(BaseModel):
    start: time
    seats: dict[int | str, int]


class Response(BaseModel):
    """This is how Gemini's SDK declares its structured output."""

    parsed: BaseModel | dict | Enum | None = None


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


@pytest.mark.parametrize(
    ("cls", "value"),
    [
        (time, time(9, tzinfo=ZoneInfo("Europe/Paris"))),
        (dict[datetime, int], {datetime(2030, 1, 2, tzinfo=ZoneInfo("Europe/Paris")): 1}),
        (list[dict[int | str, int]], [{1: 1, "2": 2}]),
        (dict[int | Level, int], {Level.LOW: 1, 2: 2}),
        (set[int | Level], {Level.LOW, 7}),
        (Opening, Opening(start=time(9, tzinfo=ZoneInfo("Europe/Paris")), seats={1: 1, "2": 2})),
    ],
)
def test_keys_and_times_keep_their_classes_and_zones(coord, caplog, cls, value):
    step = run_twice(coord, lambda task: task.step("get", returning(cls, value)))
    assert repr(step) == repr(new_task(coord, payload=value).payload_as(cls)) == repr(value)
    assert not caplog.messages


def test_subtasks_retries_and_schedules_keep_a_shape(coord):
    def handle(task):
        if task.parent_id:
            return task.payload_as(Entry)
        [outcome] = task.subtasks("post", [NewTask("child", payload=task.payload_as(Entry))])
        return outcome.result_as(Entry)

    task = new_task(coord, payload=Debit(30))
    task.fail("not yet", retry=False)
    coord.retry_task(task.id)
    coord.work(handle, until_done=True)
    assert coord.wait_task(task.id).result_as(Entry) == Debit(30)

    coord.schedule("post", "* * * * * *", NewTask("Post", payload=Debit(30)))
    assert coord.claim_task(wait=PATIENCE).payload_as(Entry) == Debit(30)


def test_other_programs_and_types_only_get_the_json(coord, agentcoord):
    task = new_task(coord, payload=[Debit(30)], key="post")
    task.step_as(list[Entry], "get", lambda: [Debit(30)])
    assert task.payload == task.payload_as(list[dict]) == [{"amount": 30}]
    assert task.payload_as(list[Credit]) == [Credit(30)]
    assert coord.create_task("typed", payload=[{"amount": 30}], key="post") == task.id

    shown = agentcoord("tasks", "show", task.id, "--json")
    assert json.loads(shown)["data"]["task"]["payload"] == [{"amount": 30}]
    assert "\t" not in shown and "Debit" not in shown


@pytest.mark.filterwarnings("ignore:Pydantic serializer warnings")
@pytest.mark.parametrize(
    ("response", "schema", "parsed", "plain"),
    [
        (Response, Update, Update(cents="19.99"), {"name": None, "cents": 1999}),
        (Response, list[Update], [Update(cents="19.99")], [{"name": None, "cents": 1999}]),
        (Response, Color, Color.RED, "red"),
        (create_model("Bare", parsed=BaseModel), Update, Update(cents="19.99"), {"name": None, "cents": 1999}),
    ],
)
def test_a_field_for_any_model_gets_the_type_that_the_call_names(coord, caplog, response, schema, parsed, plain):
    def generate(config) -> response:
        return response.model_construct(parsed=parsed)

    returned = run_twice(coord, lambda task: task.step("ask", generate, config={"response_schema": schema}))
    assert list_parts(returned) == list_parts(generate(None)) and not caplog.messages

    if schema is Color:
        with pytest.raises(Fatal, match="Color in `parsed`"):
            new_task(coord).step("ask", generate, None)
    else:
        assert run_twice(coord, lambda task: task.step("ask", generate, None)).parsed == plain
        assert "`parsed`: " in caplog.text


@pytest.mark.parametrize(
    ("field", "value", "warning"),
    [
        ((str, Field("", exclude=True)), "hunter2", "`Order.part`: str comes back with another value"),
        ((Any, ...), (1, 2), "`Order.part`: tuple comes back as list"),
        ((Annotated[Cents, Field(le=2000)], ...), "19.99", "doesn't fit Order (part: "),
        ((Annotated[list, BeforeValidator(lambda text: text.split())], ...), "a b", "in <lambda>, at line"),
    ],
)
def test_the_writer_is_told_which_field_will_not_come_back(coord, caplog, field, value, warning):
    order = create_model("Order", part=field)(part=value)
    for _ in range(2):
        coord.create_task("order", payload=[order, order])
    [message] = [message for message in caplog.messages if message.startswith("payload")]
    assert message.count(warning) == 1 and "hunter2" not in message


@pytest.mark.parametrize(
    ("cls", "value", "problem"),
    [
        (Update, Login(password="hunter2"), "`Order.part`: Login comes back as Update"),
        (frozenset[Entry], frozenset([Debit(30)]), "`Order.part`: Debit comes back as Credit"),
    ],
)
def test_a_field_that_would_come_back_as_another_class_is_refused(coord, cls, value, problem):
    order = create_model("Order", part=cls)(part=value)
    with pytest.raises(InvalidInput, match=problem):
        coord.create_task("order", payload=[order])
    with pytest.raises(Fatal, match="in `part`"):
        new_task(coord).step_as(type(order), "get", lambda: order)


@pytest.mark.parametrize(
    ("cls", "value", "problem"),
    [
        (list[Update], [Login(password="x")], "Login, which would come back as a Update without `password`"),
        (Debit | Update, Credit(30), "Credit, which isn't in the union"),
        (make_dataclass("Debit", [("amount", int)]) | Debit, Debit(30), "fits several classes of that name"),
        (list[Entry], [Debit(30), {"amount": 30}], "fits Credit as well as Debit"),
    ],
)
def test_a_class_that_the_reader_would_have_to_guess_is_an_error(coord, cls, value, problem):
    def handle(task, payload: cls): ...

    with pytest.raises(InvalidInput, match=problem):
        define()(handle).new(value)
    with pytest.raises(Fatal, match=problem):
        new_task(coord, payload=value).payload_as(cls)
    with pytest.raises(Fatal, match=problem):
        new_task(coord).step_as(cls, "get", lambda: value)


def test_a_subclass_is_refused_even_if_it_loses_no_stored_field(coord):
    plain = create_model("Plain", __base__=Update)(name="a")
    cached = create_model("Cached", __base__=Update, cache=(dict, Field(exclude=True)))(name="a", cache={7: 1})
    order = create_model("Order", part=Update)

    for value in (plain, cached):
        with pytest.raises(Fatal, match="would come back as a Update; add it to the type"):
            new_task(coord, payload=value).payload_as(Update | Debit)
        with pytest.raises(InvalidInput, match="comes back as Update"):
            new_task(coord, payload=order(part=value))
        with pytest.raises(Fatal, match="which its type doesn't restore"):
            new_task(coord).step("get", returning(Update, value))


def test_an_excluded_field_is_allowed(coord):
    order = create_model("Order", id=int, seen=(dict[int, datetime], Field({}, exclude=True)))
    value = order(id=1, seen={7: datetime(2030, 1, 2)})
    assert run_twice(coord, lambda task: task.step("get", returning(order, value))) == order(id=1)


def test_a_tag_identifies_a_renamed_or_namesake_class(coord):
    def tagged(name, tag):
        return create_model(name, kind=(Literal[tag], tag), cents=int)

    task = new_task(coord, payload=tagged("Refund", "refund")(cents=5))
    for charge, refund in [("Charge", "Repayment"), ("Refund", "Refund")]:
        assert task.payload_as(tagged(charge, "charge") | tagged(refund, "refund")).kind == "refund"


def test_a_deploy_can_migrate_a_field_or_reorder_a_union(coord, caplog):
    task = new_task(coord, payload=create_model("Charge", cents=int)(cents=19))
    assert task.payload_as(create_model("Charge", cents=Cents)).cents == 1900

    task = new_task(coord, payload=Credit(30))
    assert task.payload_as(Debit | Credit) == Credit(30) and not caplog.messages
    with pytest.raises(Fatal, match="reason: Field required"):
        task.payload_as(Debit | make_dataclass("Credit", [("amount", int), ("reason", str)]))


def test_a_renamed_class_is_not_converted_twice(coord, caplog):
    task = new_task(coord, payload=create_model("Charge", cents=Cents)(cents=19))
    assert task.payload_as(create_model("Payment", cents=Cents)).cents == 1900
    assert "`Payment.cents` keeps the value that Charge stored" in caplog.text


def test_a_value_is_not_stored_without_its_shape(coord):
    name = "x" * (2**20 - len('{"name": "", "cents": 0}'))
    with pytest.raises(InvalidInput, match="at most 1048576 bytes"):
        coord.create_task("large", payload=Update(name=name))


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


def draft(**fields):
    return create_model("Draft", text=str, **fields)


@pytest.mark.parametrize(
    ("cls", "change", "unseen"),
    [
        (draft(subtitle=(str | None, None), tags=(list, Field(default_factory=list)), pages=(int, 1)), None, None),
        (make_dataclass("Draft", [("text", str), ("subtitle", str | None, None)]), None, None),
        (draft(subtitle=(str | None, None)), lambda draft: setattr(draft, "subtitle", None), "subtitle"),
        (draft(tags=(list, [])), lambda draft: draft.tags.append("secret"), "tags"),
        (draft(at=(datetime, Field(default_factory=datetime.now))), None, "at"),
        (dict, lambda draft: draft.update(subtitle=None), "subtitle"),
    ],
)
def test_an_approval_only_covers_new_fields_that_nothing_has_set(coord, cls, change, unseen):
    def handle(task, cls, change=None):
        post = task.step_as(cls, "draft", lambda: draft()(text="Hello"))
        if change:
            change(post)
        task.approval("publish", "Publish the draft", payload={"a/b": [post]})

    task_id = coord.create_task("Post")
    coord.work(lambda task: handle(task, draft()), limit=1)
    coord.approvals.vote(coord.approvals.list()[0].id, "approve", by="reviewer")
    coord.work(lambda task: handle(task, cls, change), limit=1)

    task = coord.tasks.get(task_id)
    assert task.status == ("failed" if unseen else "completed")
    assert not unseen or f"doesn't have `/a~1b/0/{unseen}`" in task.error
