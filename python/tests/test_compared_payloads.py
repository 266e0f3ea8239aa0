"""What counts as the same payload, for a key or a list of subtasks, and when a class is lost."""

import threading
import uuid
from dataclasses import dataclass, replace
from typing import Annotated, Any, Literal

import pytest
from agentcoord import InvalidInput, NewTask, Refused, Task, define
from agentcoord._json import decode_as
from pydantic import BaseModel, Discriminator, Field, PrivateAttr, RootModel, Tag, create_model


def mail(values=None, **new_fields):
    """Returns a payload from a release whose model has these new fields."""
    return create_model("Mail", id=int, **new_fields)(**{"id": 1, **(values or {})})


DEPLOYS = [
    (mail(label=(str, "inbox")), True),
    (mail(cc=(list[str], Field(default_factory=list)), draft=(bool | None, None)), True),
    (mail({"label": "inbox"}, label=(str, "inbox")), False),
    (mail(nonce=(str, Field(default_factory=lambda: uuid.uuid4().hex))), False),
    (mail({"id": 2}, label=(str, "inbox")), False),
    ({"id": 1, "label": None}, False),
]


def define_answer(payload, key):
    def answer(task, payload: type(payload)): ...

    return define()(answer).new(payload, key=key)


@pytest.mark.parametrize("build", [lambda payload, key: NewTask("Answer", payload=payload, key=key), define_answer])
def test_a_key_ignores_only_a_new_field_that_is_unset_and_constant(coord, build, caplog):
    first = coord.create_task(build(mail(), key="mail/1"))

    for number, (payload, is_same) in enumerate(DEPLOYS):
        batch = [build(payload, key="mail/1"), build(payload, key=f"other/{number}")]
        if is_same:
            old, new = coord.create_tasks(batch)
            assert (old, coord.tasks.get(new).payload) == (first, payload.model_dump())
        else:
            with pytest.raises(Refused):
                coord.create_tasks(batch)
    assert caplog.messages == []


def test_a_list_of_subtasks_ignores_the_same_fields(coord):
    for payload, is_same in DEPLOYS:
        task_id = coord.create_task("Report", tags="report")
        for release in [mail(), payload]:

            def report(task: Task, release=release):
                task.subtasks("mails", ["Plain", NewTask("Answer", payload=release)])

            coord.work(report, "report", limit=1)
            coord.work(lambda task: None, until_empty=True, limit=2)

        outcome = coord.wait_task(task_id)
        assert outcome.is_completed if is_same else "list of subtasks has changed" in outcome.reason


@dataclass
class Charge:
    cents: int


@dataclass
class Refund:
    cents: int


@dataclass
class Transfer:
    cents: int
    account: str


class Ledger(BaseModel):
    entries: list[Charge | Refund]


class Tagged(BaseModel):
    kind: Literal["tagged"]
    cents: int


BySign = Annotated[
    Annotated[Charge, Tag("charge")] | Annotated[Refund, Tag("refund")],
    Discriminator(lambda entry: "refund" if entry["cents"] < 0 else "charge"),
]


@pytest.mark.parametrize(
    ("cls", "text", "is_guess"),
    [
        (Charge | Refund, '{"cents": 5}', True),
        (Ledger, '{"entries": [{"cents": 5}]}', True),
        (Charge | None, '{"cents": 5}', False),
        (Charge | Transfer, '{"cents": 5}', False),
        (Charge | Transfer, '{"cents": 5, "account": "a"}', False),
        (Charge | Tagged, '{"cents": 5, "kind": "tagged"}', False),
        (Annotated[Charge | Refund, Field(union_mode="left_to_right")], '{"cents": 5}', False),
        (list[BySign], '[{"cents": -5}]', False),
    ],
)
def test_json_without_a_shape_is_an_error_if_several_classes_fit(cls, text, is_guess):
    if is_guess:
        with pytest.raises(InvalidInput, match="fits Charge as well as Refund"):
            decode_as(cls, "the payload", text)
    else:
        assert decode_as(cls, "the payload", text)


@pytest.mark.parametrize("wrap", [lambda entry: entry, lambda entry: Ledger(entries=[Charge(1), entry])])
def test_a_key_that_is_reused_for_another_class_is_refused(coord, wrap):
    first = coord.create_task("Pay", payload=wrap(Charge(5)), key="order/1")
    assert coord.create_task("Pay", payload=wrap(Charge(5)), key="order/1") == first
    assert coord.create_task("Pay", payload=coord.tasks.get(first).payload, key="order/1") == first

    with pytest.raises(Refused, match="a Charge instead of this Refund") as refused:
        coord.create_task("Pay", payload=wrap(Refund(5)), key="order/1")
    assert refused.value.rule == "key_reused"


@dataclass(slots=True)
class Batch:
    items: list[int]


class Mail(BaseModel, extra="allow"):
    to: list[str]
    thread: Any = Field(None, exclude=True)
    _lock: Any = PrivateAttr(default_factory=threading.Lock)


def test_a_new_task_keeps_the_values_that_it_was_built_with(coord):
    mail, batch, tags = Mail(to=["ada"], cc=["bob"]), Batch([1]), ["mail"]
    mail.thread = [mail]
    payload = {"mail": mail, "more": (batch, seen := {1})}
    earlier = [coord.create_task("Earlier")]
    task = NewTask("Send", payload=payload, tags=tags, depends_on=iter(earlier))

    for changed in (mail.to, mail.cc, batch.items, tags, earlier, seen, payload):
        changed.clear()

    for created in map(coord.tasks.get, coord.create_tasks([task, replace(task, title="Send again")])):
        assert created.payload == {"mail": {"to": ["ada"], "cc": ["bob"]}, "more": [{"items": [1]}, [1]]}
        assert (created.tags, len(created.depends_on)) == (["mail"], 1)


def test_a_new_task_copies_each_of_many_root_models():
    @dataclass
    class Item:
        number: int

    items = [RootModel[Item](Item(number)) for number in range(200)]
    assert [item.root.number for item in NewTask("batch", payload=items).payload] == list(range(200))
