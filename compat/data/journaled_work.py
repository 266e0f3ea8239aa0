"""Work that Redis has acknowledged, but that its SQLite fallback only has in a journal.

Each call is printed, and its result says which phase made it. `write-workflows.sh` runs the phases in this order:

- `start` leaves an order waiting for a message, in Redis and in the replica.
- `journal` takes that order to its next wait, starts another, and dies in the middle of a third. There's no
  leader then, so nothing updates the replica.
- `outage` runs once Redis is down, and so fails over. It starts a fourth order, which only SQLite has.
"""

import os
import sys

from agentcoord import CoordinationClient, NewTask, Task

PHASE = sys.argv[1]


def call(name: str, order: str) -> str:
    if (PHASE, order, name) == ("journal", "interrupted", "pack"):
        os._exit(0)

    print(name, order, flush=True)
    return f"{name} at {PHASE}"


def fulfil(task: Task) -> list[str]:
    steps = [task.step("charge", call, "charge", task.title)]
    if task.title == "replicated":
        task.receive("stock")
    steps.append(task.step("pack", call, "pack", task.title))
    return [*steps, task.payload, task.receive("address"), task.step("ship", call, "ship", task.title)]


def begin(coord: CoordinationClient, order: str) -> None:
    # A payload this long is stored apart from its task, so the journal has to carry it too.
    coord.create_task(NewTask(order, tags=order, key=order, group=order, payload=order * 300, backoff=0))
    coord.work(fulfil, order, limit=1)


with CoordinationClient.session(PHASE) as session:
    if PHASE == "start":
        begin(session, "replicated")
    elif PHASE == "journal":
        [replicated] = session.tasks.list()
        session.send_to_task(replicated.id, "In stock")
        session.work(fulfil, "replicated", limit=1)
        session.log_decision("stock", "the last one", "First come, first served")
        begin(session, "journaled")
        begin(session, "interrupted")
    elif PHASE == "outage":
        begin(session, "failed-over")
    else:
        assert session.work(fulfil, until_done=True).failed == 0
