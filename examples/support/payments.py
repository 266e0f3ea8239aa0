"""Stands in for a payment provider, and keeps its refunds in the current directory."""

from dataclasses import dataclass
from decimal import Decimal
from pathlib import Path

REFUNDS = Path("refunds")


@dataclass(frozen=True)
class Order:
    number: int
    item: str
    price: Decimal


ORDERS = [Order(1001, "teapot", Decimal("24.50")), Order(1002, "kettle", Decimal("59.00"))]


def find_refundable_order(number: int) -> Order | None:
    if (REFUNDS / str(number)).exists():
        return None
    return next((order for order in ORDERS if order.number == number), None)


def refund(order: Order) -> None:
    # A crash can repeat this call, so it has to be idempotent. Give a real provider the order's number as the key.
    REFUNDS.mkdir(exist_ok=True)
    (REFUNDS / str(order.number)).write_text(f"${order.price}\n")
