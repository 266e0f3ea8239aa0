"""Two tasks with more steps than one transaction can delete, which both end by waiting for a message.

One is waiting. The other has been retried from its third step, so it has forgotten steps that are still stored. Each
call is printed, and a task's result says which phase made each of its calls.
"""

import sys

from agentcoord import CoordinationClient, Task
from command import run

PHASE = sys.argv[1]
STEPS = 2_010


def call(title: str, number: int) -> str:
    print(title, number)
    return PHASE


def count(task: Task) -> list[str]:
    # Repeating all of the forgotten steps would be slow, so `finish` repeats those at either end, by number or by name.
    numbers = [0, 1, 2, 10, 999, STEPS - 1] if (PHASE, task.title) == ("finish", "retried") else list(range(STEPS))
    phases = [task.step(str(number), call, task.title, number) for number in numbers]
    return [*phases, task.receive("answer")]


with CoordinationClient.session("worker") as session:
    if PHASE == "start":
        session.create_tasks(["waiting", "retried"])

    assert session.work(count, limit=2).failed == 0

    if PHASE == "start":
        [retried] = session.tasks.list(text="retried")
        session.retry_task(retried.id, from_step="2")
        # Each step's event has a copy of its task, and those would be most of the sample.
        run("store", "prune", "--events", "--keep", "5")
