"""A payload, a result, messages and a step that only come back whole if their shapes are applied.

A release stores them, and `finish` prints the name of each one that a later version has read correctly.
"""

import sys
from datetime import datetime
from zoneinfo import ZoneInfo

from agentcoord import CoordinationClient, NewTask, Task
from pydantic import BaseModel, field_validator

PHASE = sys.argv[1]


class Charge(BaseModel):
    cents: int


class Refund(BaseModel):
    """Its JSON fits `Charge` too."""

    cents: int


class Statement(BaseModel):
    entries: list[Charge | Refund]
    closed_at: datetime
    subject: str
    note: str = ""

    @field_validator("subject")
    @classmethod
    def add_prefix(cls, subject: str) -> str:
        return f"Re: {subject}"


STATEMENT = Statement(
    entries=[Refund(cents=5), Charge(cents=7), Refund(cents=2)],
    closed_at=datetime(2030, 1, 31, 9, 30, tzinfo=ZoneInfo("Europe/Paris")),
    subject="January",
)


def check(name: str, statement: Statement) -> None:
    assert statement == STATEMENT, f"{name}: {statement!r}"
    assert statement.closed_at.tzinfo == ZoneInfo("Europe/Paris"), name
    assert "note" not in statement.model_fields_set, name
    print(name, flush=True)


def prepare() -> Statement:
    assert PHASE == "start", "only the release may produce the value"
    return STATEMENT


def review(task: Task) -> None:
    check("payload", task.payload_as(Statement))
    check("step", task.step("prepare", prepare))
    check("received message", task.receive_as(Statement, "first"))
    [outcome] = task.subtasks("audit", [NewTask("audit", tags="audit")])
    check("subtask's result", outcome.result_as(Statement))

    # The release stops here, with the second message unread.
    task.approval("continue", "Read the rest", expires_in=3650 * 86_400)
    check("unread message", task.receive_as(Statement, "second"))


with CoordinationClient.session("worker") as session:
    if PHASE == "start":
        task_id = session.create_task("review", tags="review", payload=STATEMENT, max_attempts=1)
        session.send_to_task(task_id, STATEMENT)
        session.send_to_task(task_id, STATEMENT)
        session.work(review, "review", limit=1)
        session.work(lambda _: prepare(), "audit", limit=1)
    else:
        [audit] = session.tasks.list(tags="audit")
        check("result", session.wait_task(audit.id).result_as(Statement))

    assert session.work(review, "review", limit=1).failed == 0
