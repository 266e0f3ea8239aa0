"""Tasks with arguments after their payload: one that's queued, one that's waiting, and one whose cleanup is queued.

Each call is printed with its arguments.
"""

import sys
from decimal import Decimal

from agentcoord import CoordinationClient, Task, TaskOutcome, define

PHASE = sys.argv[1]


def refund(task: Task, order: str, amount: Decimal, ended: TaskOutcome) -> None:
    print(f"refund {order} {amount!r}", flush=True)


@define(cleanup=refund)
def bill(task: Task, order: str, amount: Decimal, currency: str = "usd") -> None:
    task.step("charge", print, f"charge {order} {amount!r} {currency}")
    if order == "waiting":
        task.receive("address")
    task.step("ship", print, f"ship {order} {amount!r} {currency}")


def start(coord: CoordinationClient) -> None:
    bill.using(key="waiting").enqueue("waiting", Decimal("1.10"), "eur")
    coord.work([bill], limit=1)

    bill.using(key="queued").enqueue("queued", Decimal("2.20"))
    coord.cancel_task(bill.using(key="cancelled").enqueue("cancelled", Decimal("3.30"), currency="chf"))


def finish(coord: CoordinationClient) -> None:
    assert bill.using(key="waiting").enqueue("waiting", Decimal("1.10"), "eur") == coord.tasks.find("waiting")
    assert coord.work([bill], until_done=True).failed == 0


with CoordinationClient.session("worker") as session:
    if PHASE == "start":
        start(session)
    else:
        finish(session)
