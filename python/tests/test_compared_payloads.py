"""What counts as the same payload, for a key or a list of subtasks, and the warnings about a class that's lost."""

import uuid
from dataclasses import dataclass
from typing import Literal

import pytest
from agentcoord import NewTask, Refused, Task, define
from agentcoord._json import decode_as
from agentcoord._typed import changes
from pydantic import BaseModel, Field, create_model


@pytest.fixture(autouse=True)
def forget_warnings(monkeypatch):
    monkeypatch.setattr(changes, "_reported", set())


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


@pytest.mark.parametrize("build", [lambda payload, key: NewTask("Answer", payload=payload, key=key), "definition"])
def test_a_key_ignores_only_a_new_field_that_is_unset_and_constant(coord, build, caplog):
    if build == "definition":
        build = define(name="answer")(lambda task, payload: None).new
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

            coord.work(report, "report", limit=1, strict=True)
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


@pytest.mark.parametrize(
    ("cls", "text", "warns"),
    [
        (Charge | Refund, '{"cents": 5}', True),
        (Ledger, '{"entries": [{"cents": 5}]}', True),
        (Charge | None, '{"cents": 5}', False),
        (Charge | Transfer, '{"cents": 5}', False),
        (Charge | Transfer, '{"cents": 5, "account": "a"}', False),
        (Charge | Tagged, '{"cents": 5, "kind": "tagged"}', False),
    ],
)
def test_json_without_a_shape_warns_once_if_several_classes_fit(cls, text, warns, caplog):
    for _ in range(2):
        decode_as(cls, "the payload", text)
    assert ["read as Charge, but it also fits Refund" in message for message in caplog.messages] == [True] * warns


def test_a_key_that_is_reused_for_another_class_warns(coord, caplog):
    first = coord.create_task("Pay", payload=Charge(5), key="order/1")
    assert coord.create_task("Pay", payload=Charge(5), key="order/1") == first
    assert coord.create_task("Pay", payload={"cents": 5}, key="order/1") == first
    assert caplog.messages == []

    assert coord.create_task("Pay", payload=Refund(5), key="order/1") == first
    [warning] = caplog.messages
    assert "no task was created for this Refund, because its key was used for an identical Charge" in warning
