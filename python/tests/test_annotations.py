"""Annotations are only evaluated when they're needed, and any callable can be a definition."""

import functools
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import pytest
from agentcoord import InvalidInput, define
from agentcoord.testing import AsyncWorkflowTest, WorkflowTest
from clients import PATIENCE, async_test

PROGRAM = """
from dataclasses import dataclass
from typing import TYPE_CHECKING

from agentcoord import CoordinationClient, define

if TYPE_CHECKING:
    from collections.abc import Sequence
    from decimal import Decimal

    from agentcoord import Task, TaskOutcome

coord = CoordinationClient.session("app")


@coord.locks("a.py")
def judge(lines: Sequence[str]) -> Verdict:
    return Verdict(len(lines))


def apologize(task: Task, push: Push, ended: TaskOutcome) -> None:
    pass


@define(cleanup=apologize, max_attempts=1)
def review(task: Task, push: Push) -> list[Verdict]:
    return [Verdict(task.step("judge", judge, push.lines).score)]


@define()
def charge(task: Task, amounts: list[Decimal]) -> None:
    pass


@dataclass
class Push:
    lines: list[str]


@dataclass
class Verdict:
    score: int


task_id = coord.create_task(review.new(Push(["a", "b"])))
coord.work([review], until_done=True)
print(review.result(coord.wait_task(task_id)))
try:
    charge.new([1])
except TypeError as error:
    print(error)
"""

# Before Python 3.14, such a program needs the import.
HEADERS = ["from __future__ import annotations", *([""] if sys.version_info >= (3, 14) else [])]


@pytest.mark.parametrize("header", HEADERS)
def test_annotations_can_name_later_classes_and_imports_for_type_checkers(home, header):
    Path("app.py").write_text(header + PROGRAM)
    result, refusal = subprocess.check_output([sys.executable, "app.py"], text=True, timeout=PATIENCE).splitlines()

    assert result == "[Verdict(score=2)]"
    assert refusal.startswith("the annotation of `amounts` in charge can't be evaluated: name 'Decimal'")


@dataclass
class Order:
    price: int


def discount_by_position(amount, task, order: Order) -> Order:
    return Order(order.price - amount)


def discount(task, order: Order, amount) -> Order:
    return Order(order.price - amount)


@dataclass
class Discount:
    amount: int

    def __call__(self, task, order: Order) -> Order:
        return Order(order.price - self.amount)


@pytest.mark.parametrize(
    ("function", "name"),
    [
        (functools.partial(discount, amount=3), "discount"),
        (functools.partial(discount_by_position, 3), "discount_by_position"),
        (Discount(3), "Discount"),
        (functools.partial(Discount(3)), "Discount"),
    ],
)
def test_a_partial_or_a_callable_object_keeps_its_types(function, name):
    definition = define()(function)
    assert definition.name == name
    with pytest.raises(InvalidInput):
        definition.new("not an order")

    with WorkflowTest([definition]) as test:
        test.start(definition.new(Order(10)))
        assert definition.result(test.coord.wait_task(test.task_id)) == Order(7)


@async_test
async def test_an_argument_that_a_partial_supplies_is_not_the_payload():
    async def greet(task, greeting: str) -> str:
        return greeting

    definition = define(name="hello")(functools.partial(greet, greeting="Hello"))
    async with AsyncWorkflowTest([definition]) as test:
        await test.start(definition.new())
        assert await test.result() == "Hello"
