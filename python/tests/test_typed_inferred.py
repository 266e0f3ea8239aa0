"""Results and arguments come back whole without an exact annotation, or are refused."""

import re
import shlex
import sys
from collections import Counter, defaultdict, deque
from dataclasses import dataclass, make_dataclass
from decimal import Decimal
from pathlib import Path
from typing import Any, Generic, TypeVar

import numpy as np
import pytest
from agentcoord import Fatal, InvalidInput, define
from openai.types import CompletionUsage
from openai.types.chat import ParsedChatCompletionMessage
from pydantic import BaseModel
from test_typed import CHANGED_BY_JSON, NOON, VALUES, Cat, Dog, Report, Risk, new_task, returning, run_twice

T = TypeVar("T")


class Entry(BaseModel):
    amount: int


class Refund(Entry):
    """It has no field of its own, but means the opposite."""


@dataclass
class Box(Generic[T]):
    content: T


USAGE = CompletionUsage(prompt_tokens=1, completion_tokens=2, total_tokens=3)
OWN_TYPES = [
    *(value for _, value in [*VALUES[1:], *CHANGED_BY_JSON]),
    [Cat("Tom"), Dog("Rex"), {"name": "Ada"}, None],
    {"text": "2030-01-02", "day": NOON.date(), "usage": USAGE, "counts": {"amount": 1}, "entry": Entry(amount=1)},
    {"cost": Decimal("0.10"), "score": 0.5, "ids": {7}, "queue": deque([Path("a")])},
    {7: "a", "8": "b"},
    Box(Dog("Rex")),
    np.arange(6, dtype=np.float32).reshape(2, 3) / 7,
    np.zeros((0, 3), dtype=np.uint8),
    np.array(7),
    np.float64(0.1),
    {"mean": np.float64(0.5), "best": np.int64(2), "is_new": np.True_, "labels": np.array(["a", "bc"]), "n": 1},
    (Cat("Tom"), [np.array([1, 2]), np.array([0.5])]),
    Counter(np.array([1, 1, 2])),
    Report(details={"vector": np.array([0.5])}),
]


def finish(coord, function):
    definition = define(name="get")(function)
    task_id = coord.create_task(definition.new())
    coord.work(definition, until_empty=True)
    return definition.result(coord.wait_task(task_id, timeout=0))


@pytest.mark.parametrize("value", OWN_TYPES)
def test_a_result_without_an_annotation_comes_back_as_its_own_class(coord, caplog, value):
    assert repr(run_twice(coord, lambda task: task.step("get", lambda: value))) == repr(value)
    assert not caplog.messages
    # A task's `float64` is just a `float`.
    assert repr(finish(coord, lambda task: value)) == repr(value) or isinstance(value, float)


@pytest.mark.parametrize(
    ("cls", "value"),
    [
        (list, [Cat("Tom")]),
        (dict[str, Any], {"usage": USAGE}),
        (dict[str, str], {7: "a"}),
        (tuple, (Risk.HIGH, Cat("Tom"))),
        (Entry, Refund(amount=40)),
        (list[Entry], [Entry(amount=1), Refund(amount=40)]),
        (np.ndarray, np.array([0.5])),
    ],
)
def test_so_does_one_whose_annotation_would_not_restore_it(coord, cls, value):
    assert repr(run_twice(coord, lambda task: task.step("get", returning(cls, value)))) == repr(value)

    def handle(task) -> cls:
        return value

    assert repr(finish(coord, handle)) == repr(value)


def test_an_sdks_structured_output_keeps_its_class(coord):
    message = ParsedChatCompletionMessage.model_construct(role="assistant", content="{}")
    message.parsed = Entry(amount=1)
    assert run_twice(coord, lambda task: task.step("ask", lambda: message)).parsed == Entry(amount=1)


@pytest.mark.parametrize("is_repeated", [False, True])
def test_a_replay_stops_until_the_class_is_imported(coord, agentcoord, monkeypatch, is_repeated):
    task = new_task(coord)
    task.step("get it", lambda: [Refund(amount=40)])
    task.release()

    with monkeypatch.context() as patch:
        patch.delitem(sys.modules, __name__)
        coord.work(lambda task: task.step("get it", pytest.fail), until_empty=True)
    error = coord.tasks.get(task.id).error
    assert f"`{__name__}.Refund` isn't loaded" in error

    agentcoord(*shlex.split(re.findall("`agentcoord (.*?)`", error)[is_repeated]))
    assert coord.claim_task().step("get it", lambda: "new") == ("new" if is_repeated else [Refund(amount=40)])


@pytest.mark.parametrize(
    "value",
    [
        make_dataclass("Local", ["name"])("Tom"),
        defaultdict(lambda: 5, a=1),
        {None: 1},
        np.array([np.nan]),
        np.array([1j]),
        np.array(["2030-01-02"], dtype="datetime64[ns]"),
        np.ma.array([1, 2], mask=[0, 1]),
    ],
)
def test_a_result_that_cannot_come_back_whole_is_refused(coord, value):
    with pytest.raises(Fatal):
        new_task(coord).step("get", lambda: value)

    definition = define(name="get")(lambda task: value)
    task_id = coord.create_task(definition.new())
    coord.work(definition, until_empty=True)
    assert coord.wait_task(task_id, timeout=0).status == "failed"


def test_a_tasks_result_is_still_json_for_other_readers(coord):
    definition = define(name="get")(lambda task: {7: Cat("Tom")})
    task_id = coord.create_task(definition.new())
    coord.work(definition, until_empty=True)
    assert coord.wait_task(task_id).result() == {"7": {"name": "Tom"}}


def take(cls):
    def handle(task, first: cls, second: cls = None):
        return repr([first, second])

    return define()(handle)


@pytest.mark.parametrize(
    ("cls", "value", "healthy"),
    [
        (dict, {42: 3}, {"42": 3}),
        (dict[str, int], {42: 3}, {"42": 3}),
        (Any, [Counter("a")], [{"a": 1}]),
        (Any, Risk.HIGH, "high"),
        (list, [np.array([1])], [[1]]),
        (Entry, Refund(amount=40), Entry(amount=40)),
        (Box[Entry], Box(Refund(amount=40)), Box(Entry(amount=40))),
        (Report, Report(details={"by": {7: 1}}), Report(details={"by": {"7": 1}})),
    ],
)
def test_an_argument_that_would_change_is_refused(cls, value, healthy):
    take(cls).new(healthy, second=healthy)
    for first, second in [(value, healthy), (healthy, value)]:
        with pytest.raises((TypeError, InvalidInput), match="back as"):
            take(cls).new(first, second=second)


@pytest.mark.parametrize(
    ("cls", "value", "expected"),
    [
        (dict[int, int], {42: 3}, {42: 3}),
        (Entry | Refund, Refund(amount=40), Refund(amount=40)),
        (Entry, {"amount": 40}, Entry(amount=40)),
        (dict, Counter("a"), {"a": 1}),
        (Any, (1, np.float64(0.5)), [1, 0.5]),
        (list[float], np.array([0.5]), [0.5]),
    ],
)
def test_an_argument_arrives_as_its_parameter_asks(coord, cls, value, expected):
    task_id = coord.create_task(take(cls).new(value, second=value))
    coord.work(take(cls), until_empty=True)
    assert coord.wait_task(task_id).result() == repr([expected] * 2)
