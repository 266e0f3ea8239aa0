"""A workflow with typed steps and messages, and its test. The type checkers also check the types that these return."""

from dataclasses import dataclass
from decimal import Decimal

from agentcoord import Task
from agentcoord.testing import WorkflowTest
from pydantic import BaseModel


class Order(BaseModel):
    items: int


@dataclass
class Quote:
    price: Decimal


def quote(order: Order) -> Quote:
    return Quote(order.items * Decimal("0.10"))


def sell(task: Task) -> str:
    order = task.receive_as(Order, "order")
    offer = task.step("quote", quote, order)
    shipping = task.step_as(Decimal, "shipping", lambda: "4.50")
    task.approval("sell", "Sell it", payload=offer)
    return str(offer.price + shipping)


with WorkflowTest(sell) as test:
    test.start("Sell")
    test.send(Order(items=3))
    test.approve()
    assert test.result() == "4.80"
