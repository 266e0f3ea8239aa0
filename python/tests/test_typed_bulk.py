"""Large values are handled a class at a time, and one odd object among them still comes back whole or is refused."""

import cProfile
import pstats
from dataclasses import dataclass, make_dataclass
from datetime import datetime, timezone
from decimal import Decimal
from enum import Enum
from typing import Any, NamedTuple
from zoneinfo import ZoneInfo

import pytest
from agentcoord import Fatal, InvalidInput, define
from agentcoord.testing import WorkflowTest
from generated_values import Color, list_parts
from pydantic import BaseModel, Field


class Call(BaseModel, extra="allow"):
    name: str = Field("", alias="Name")


class Message(BaseModel):
    text: str = ""
    calls: list[Call] = []
    at: datetime | None = None
    detail: Any = None
    color: str | Color = ""


class SignedCall(Call):
    signature: str


@dataclass
class Row:
    number: int
    tags: list[str]
    weight: float = 0.5


class Node(BaseModel):
    parent: "Node | None" = Field(None, exclude=True)
    children: list["Node"] = []


def make_messages(count):
    return [Message(text="a") if number % 2 else Message(calls=[Call(Name="b"), Call()]) for number in range(count)]


def make_rows(count):
    return [Row(number, ["a"]) for number in range(count)]


def store(coord, cls, value):
    """Returns the value as a payload, as a step's result, and as that step's result in a replay."""
    task = coord.claim_task_by_id(coord.create_task("store", payload=value))
    copies = [task.payload_as(cls), task.step_as(cls, "step", lambda: value)]
    task.release()
    return [*copies, coord.claim_task_by_id(task.id).step_as(cls, "step", pytest.fail)]


@pytest.mark.parametrize(("cls", "make"), [(Message, make_messages), (Row, make_rows)])
def test_each_further_object_takes_few_calls(coord, cls, make):
    def count_calls(value):
        profile = cProfile.Profile()
        profile.runcall(store, coord, list[cls], value)
        # Recent Python versions ignore `builtins=False`. Built-in functions are listed under the file name `~`.
        return sum(calls for (file, _, _), (_, calls, *_) in pstats.Stats(profile).stats.items() if file != "~")

    _, few, many = (count_calls(make(count)) for count in (10, 10, 210))
    assert (many - few) / 200 < 100


@pytest.mark.parametrize(
    "odd",
    [
        Message(text=""),
        Message(calls=[Call(extra=[1])]),
        Message(at=datetime(2030, 1, 2, tzinfo=timezone.utc)),
        Message(at=datetime(2030, 1, 2, tzinfo=ZoneInfo("Europe/Paris"))),
        Message(detail=Decimal("1.10")),
        Message(detail={"data": b"\xff", "flag": True}),
        Message(detail=1e-07),
        Message(color=Color.RED),
    ],
)
def test_an_odd_object_comes_back_whole(coord, caplog, odd):
    value = [*make_messages(4), odd, *make_messages(4)]
    for copy in store(coord, list[Message], value):
        assert list_parts(copy) == list_parts(value)
        assert copy[0] is not value[0]
    assert not caplog.messages


@pytest.mark.parametrize("odd", [Message(calls=[SignedCall(signature="a")]), Message(detail=float("nan"))])
def test_an_odd_object_that_cannot_come_back_is_refused(coord, odd):
    with pytest.raises(InvalidInput):
        coord.create_task("store", payload=[*make_messages(4), odd])


@pytest.mark.parametrize("number", [float("nan"), float("inf")])
def test_a_step_refuses_numbers_that_json_lacks(coord, number):
    task = coord.claim_task_by_id(coord.create_task("store"))
    with pytest.raises(Fatal, match="NaN"):
        task.step_as(list[Row], "step", lambda: [*make_rows(4), Row(1, [], number)])


def test_a_step_refuses_a_secret_that_has_fields(coord):
    secret = make_dataclass("Secret", [("text", str)], namespace={"get_secret_value": lambda self: self.text})
    task = coord.claim_task_by_id(coord.create_task("store"))
    with pytest.raises(Fatal, match="plain text"):
        task.step_as(secret, "step", secret, "password")


def test_a_replay_does_not_check_the_digits_of_floats(coord):
    task = coord.claim_task_by_id(coord.create_task("store"))
    task.step_as(list[Row], "step", make_rows, 100)
    task.release()

    profile = cProfile.Profile()
    assert profile.runcall(coord.claim_task_by_id(task.id).step_as, list[Row], "step", pytest.fail) == make_rows(100)
    assert "_parse_float" not in pstats.Stats(profile).get_stats_profile().func_profiles


def test_a_field_that_is_not_stored_may_lead_back_to_its_object(coord):
    root = Node()
    root.children = [Node(parent=root) for _ in range(50)]
    assert [len(copy.children) for copy in store(coord, Node, root)] == [50] * 3


class Size(str, Enum):
    LARGE = "large"


class Debit(NamedTuple):
    cents: int


class Credit(NamedTuple):
    cents: int


@pytest.mark.parametrize("value", [Size.LARGE, Decimal("0.1"), Credit(5), [Size.LARGE, "large", Decimal("0.1"), 0.1]])
def test_a_union_keeps_a_member_that_json_writes_as_a_plain_value(value):
    member = str | Size | float | Decimal | Debit | Credit

    def echo(task, given, other):
        assert repr(other) == repr(given)
        return given

    echo.__annotations__ = dict.fromkeys(["given", "other", "return"], member | list[member])
    definition = define()(echo)
    with WorkflowTest(definition) as test:
        test.start(definition.new(value, value))
        assert repr(definition.result(test.coord.wait_task(test.task_id))) == repr(value)
