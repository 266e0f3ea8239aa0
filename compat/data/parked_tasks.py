"""Orders that a deploy has parked, because their handler no longer matched what they had saved.

`finish` runs the handler from before that deploy. Each call is printed, and its result says which phase made it.
"""

import sys
from datetime import timedelta

from agentcoord import CoordinationClient, Task, TaskOutcome, define

PHASE = sys.argv[1]
# The longest duration that's allowed, because the recorded requests have to stay valid.
TEN_YEARS = timedelta(days=3650)

# The orders for which the handler differs from its first version.
deployed: set[str] = set()


def call(name: str, order: str) -> str:
    print(name, order, flush=True)
    return f"{name} at {PHASE}"


def refund(task: Task, order: str, ended: TaskOutcome) -> None:
    call("refund", order)


@define(cleanup=refund)
def checkout(task: Task, order: str) -> list[str]:
    is_changed = order in deployed
    charge = task.step("pay" if is_changed and order == "renamed" else "charge", call, "charge", order)
    task.approval("review", "Ship this order?" if is_changed else "Ship it?", expires_in=TEN_YEARS)
    return [charge, task.step("ship", call, "ship", order)]


def start(coord: CoordinationClient) -> None:
    checkout.using(key="renamed").enqueue("renamed")
    checkout.using(key="reworded", group="ada").enqueue("reworded")
    coord.work([checkout], limit=2)

    for request in coord.approvals.list():
        coord.approvals.vote(request.id, "approve", by="ada")
    deployed.update(["renamed", "reworded"])
    coord.work([checkout], limit=2)

    # A parked task keeps its place in its group.
    checkout.using(key="in line", group="ada").enqueue("in line")


with CoordinationClient.session("worker") as session:
    if PHASE == "start":
        start(session)
    else:
        while session.tasks.list(status="pending"):
            assert session.work([checkout], limit=1).failed == 0
