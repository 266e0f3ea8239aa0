"""Tasks of a definition, with cleanups at each stage. A release starts them, and a later version finishes them.

Each document's name is also its task's key. Each call of the handler or the cleanup is printed.
"""

import os
import sys
from dataclasses import dataclass

from agentcoord import CoordinationClient, Fatal, Task, TaskOutcome, define

PHASE = sys.argv[1]


@dataclass
class Document:
    name: str


@dataclass
class Indexed:
    name: str
    phase: str


def remove_pages(task: Task, document: Document, ended: TaskOutcome) -> None:
    if PHASE == "start":
        raise Fatal("the index is down")

    steps = [step.result for step in task.client.tasks.steps(ended.id)]
    print(f"cleaned up {document.name}: {ended.status}, {ended.reason}, {steps}", flush=True)


@define(priority=2, timeout=600, cleanup=remove_pages)
def index(task: Task, document: Document) -> Indexed:
    task.step("upload", lambda: f"uploaded at {PHASE}")
    if PHASE == "start" and document.name != "completed":
        raise Fatal("unreadable")

    # A retry or a replacement has to wait for the cleanup.
    cleanups = task.client.tasks.list(tags="index.cleanup", status=["pending", "scheduled"])
    awaited = task.client.tasks.find("replaced") if document.name == "replacement" else task.id
    assert awaited not in [cleanup.cleanup_of for cleanup in cleanups]

    print(f"indexed {document.name}", flush=True)
    return Indexed(document.name, PHASE)


def add(coord: CoordinationClient, name: str) -> str:
    return coord.create_task(index.new(Document(name), key=name))


def run_handler(task: Task) -> object:
    """Runs the definition's handler in a worker that leaves its cleanups in the queue."""
    return index.function(task, task.payload_as(Document))


def start(coord: CoordinationClient) -> None:
    add(coord, "completed")
    coord.work([index], limit=1)

    # The worker also runs this task's cleanup, which fails for good.
    add(coord, "failed-cleanup")
    coord.work([index], limit=2)

    add(coord, "pending-cleanup")
    retried = add(coord, "retried")
    coord.work(run_handler, "index", limit=2)
    coord.retry_task(retried, resume=True)

    coord.create_task(index.new(Document("replaced"), key="replaced", group="manual", replace=True))
    coord.create_task(index.new(Document("replacement"), key="replacement", group="manual", replace=True))

    add(coord, "queued")

    # This cleanup is delayed, because nobody reports that the run has stopped.
    running = coord.claim_task_by_id(add(coord, "delayed-cleanup"))
    coord.cancel_task(running.id, "withdrawn")

    statuses = sorted(cleanup.status for cleanup in coord.tasks.list(tags="index.cleanup"))
    assert statuses == ["failed", "pending", "pending", "pending", "scheduled"], statuses
    sys.stdout.flush()
    os._exit(0)


def finish(coord: CoordinationClient) -> None:
    # Only the name and the payload have to match for this to be a repeat.
    completed = coord.tasks.find("completed")
    assert coord.create_task(index.new(Document("completed"), key="completed", priority=5)) == completed
    assert index.result(coord.wait_task(completed)) == Indexed("completed", "start")

    assert coord.work([index], until_done=True).failed == 0


with CoordinationClient.session("worker") as session:
    if PHASE == "start":
        start(session)
    else:
        finish(session)
