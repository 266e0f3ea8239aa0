"""Leaves two groups with a task in each state, for a later version to list, cancel and finish.

Each task's title is its group's name, followed by its state.
"""

from datetime import timedelta

from agentcoord import CoordinationClient, Fatal, Task

# The longest duration that's allowed, because the recorded tasks have to stay scheduled.
TEN_YEARS = timedelta(days=3650)


def handle(task: Task) -> object:
    if task.title.endswith("failed"):
        raise Fatal("the key was revoked")
    if task.title.endswith("waiting"):
        return task.receive("answer")
    return None


def fill_group(coord: CoordinationClient, group: str, limit: int) -> None:
    def add(state: str, depends_on: str | None = None, delay: timedelta | None = None) -> str:
        title = f"{group} {state}"
        return coord.create_task(title, tags=group, group=group, group_limit=limit, depends_on=depends_on, delay=delay)

    add("completed")
    add("failed")
    coord.cancel_task(add("cancelled"))
    waiting = add("waiting")
    coord.work(handle, group, limit=3)

    for number in range(1, 4):
        add(f"queued {number}")
    add("blocked", depends_on=waiting)
    add("delayed", delay=TEN_YEARS)


with CoordinationClient.session("worker") as session:
    fill_group(session, "acme", limit=2)
    fill_group(session, "globex", limit=1)
    session.create_task("ungrouped", tags="acme")
