"""A group with a limit of two, whose subtasks and cleanups fill two levels of companion groups.

The book is waiting for three chapters. The first is waiting for three pages, and the others are queued. The third page
is in line, as is the cleanup of a cancelled book. Each step and cleanup that runs is printed.
"""

import sys

from agentcoord import CoordinationClient, NewTask, Task

PHASE = sys.argv[1]
PARTS = {"book": "chapter", "chapter 1": "page"}


def write(task: Task) -> object:
    if "book.cleanup" in task.tags:
        print("cleanup", flush=True)
        return None

    task.step("outline", print, task.title)
    if part := PARTS.get(task.title):
        parts = [NewTask(f"{part} {number}", tags=part) for number in range(1, 4)]
        return [outcome.result() for outcome in task.subtasks("parts", parts)]
    return f"{task.title} at {PHASE}"


with CoordinationClient.session("worker") as session:
    if PHASE == "start":
        session.create_task("book", tags="book", group="acme", group_limit=2)
        session.work(write, limit=2)
        cancelled = session.create_task("cancelled book", group="acme", group_limit=2, cleanup="book.cleanup")
        session.cancel_task(cancelled)
    else:
        assert session.work(write, ["book", "chapter", "page", "book.cleanup"], until_done=True).failed == 0
