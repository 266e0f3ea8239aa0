"""Tasks that have streamed some text. A release starts them, and a later version reads and continues their streams.

The task called `cursors` has what a browser would have kept: the cursor of each stream's first value.
"""

import sys
from itertools import islice

from agentcoord import CoordinationClient, Task

PHASE = sys.argv[1]


def write(task: Task, step: str) -> None:
    task.emit(step)
    task.emit({"phase": PHASE})


def finished(task: Task) -> None:
    task.step("draft", write, task, "draft")


def waiting(task: Task) -> None:
    task.step("draft", write, task, "draft")
    task.receive("answer")
    task.step("reply", write, task, "reply")


def interrupted(task: Task) -> None:
    """The release leaves the values of a step that it never saved."""

    def write_until_cancelled() -> None:
        write(task, "draft")
        if PHASE == "start":
            # Wait until both values have been stored.
            list(islice(task.client.stream(task.id), 2))
            task.client.cancel_task(task.id)
            # A step that returns soon after a cancellation is saved.
            raise InterruptedError

    task.step("draft", write_until_cancelled)


WORKFLOWS = {workflow.__name__: workflow for workflow in (finished, waiting, interrupted)}


def handle(task: Task) -> None:
    WORKFLOWS[task.title](task)


with CoordinationClient.session("worker") as session:
    if PHASE == "start":
        ids = {name: session.create_task(name, tags="chat") for name in WORKFLOWS}
        session.work(handle, "chat", limit=len(WORKFLOWS))
        session.create_task("cursors", payload={name: next(session.stream(ids[name])).cursor for name in ids})
    else:
        assert session.work(handle, "chat", until_done=True).failed == 0
