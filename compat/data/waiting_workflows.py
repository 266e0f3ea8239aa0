"""Workflows that a release starts, and a later version finishes.

`start` leaves one task at each kind of wait, and `finish` works until they're all done. Each call is printed, and its
result says which of the two made it.
"""

import sys
from datetime import timedelta

from agentcoord import CoordinationClient, Denied, NewTask, Task

PHASE = sys.argv[1]
# The longest duration that's allowed, because the recorded requests have to stay open.
TEN_YEARS = timedelta(days=3650)


def call(name: str) -> str:
    print(name, flush=True)
    return f"{name} at {PHASE}"


def decline() -> str:
    raise ConnectionError("the card was declined")


def publish(task: Task) -> list[str]:
    draft = task.step("draft", call, "draft")
    task.approval("review", "Publish it", payload=draft, expires_in=TEN_YEARS)
    return [draft, task.step("publish", call, "publish")]


def bill(task: Task) -> list[str]:
    try:
        payment = task.step("charge", decline)
    except ConnectionError:
        payment = task.step("invoice", call, "invoice")
    task.approval("credit", "Ship on credit", payload=payment, expires_in=TEN_YEARS)
    return [payment, task.step("ship", call, "ship")]


def refund(task: Task) -> list[str]:
    try:
        task.approval("full", "Refund it all", expires_in=TEN_YEARS)
    except Denied as denied:
        task.approval("half", "Refund half", expires_in=TEN_YEARS)
        return [str(denied.note), task.step("refund", call, "refund")]
    return []


def research(task: Task) -> list[str]:
    topics = [NewTask("wind", tags="wind"), NewTask("tides", tags="tides")]
    return [outcome.result() for outcome in task.subtasks("topics", topics, timeout=TEN_YEARS)]


def remind(task: Task) -> list[str]:
    invitation = task.step("invite", call, "invite")
    task.sleep("pause", 3)
    return [invitation, task.step("remind", call, "remind")]


WORKFLOWS = {workflow.__name__: workflow for workflow in (publish, bill, refund, research, remind)}


def handle(task: Task) -> object:
    workflow = WORKFLOWS.get(task.title)
    return workflow(task) if workflow else call(task.title)


def start(coord: CoordinationClient) -> None:
    for name in WORKFLOWS:
        coord.create_task(name, tags=name)

    coord.work(handle, "refund", limit=1)
    [request] = coord.approvals.list()
    coord.approvals.vote(request.id, "reject", by="ada", note="too much")

    # One subtask is left in the queue. The sleep comes last, so that it's recorded before it ends.
    for tag in ("refund", "publish", "bill", "research", "wind", "remind"):
        coord.work(handle, tag, limit=1)


with CoordinationClient.session("worker") as session:
    if PHASE == "start":
        start(session)
    else:
        session.work(handle, until_done=True)
