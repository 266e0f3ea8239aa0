"""Queued reruns: one that later requests were merged into, and a successor that's waiting for its predecessor.

Each run of `finish` prints the edits that it has indexed.
"""

import sys

from agentcoord import CoordinationClient, Task, define

PHASE = sys.argv[1]


@define()
def index(task: Task, path: str, version: int) -> str:
    if (path, version) == ("cart.md", 1):
        task.receive("unlocked")

    print(path, version, flush=True)
    return f"{task.title}: {task.description}"


def save(key: str, path: str, version: int) -> str:
    title, description = f"Index {path}", f"Version {version}."
    return index.using(key=key, rerun="queue", title=title, description=description).enqueue(path, version)


def start(coord: CoordinationClient) -> None:
    # This task has completed, and given its key to a rerun.
    save("taxes", "taxes.md", 1)
    predecessor = save("cart", "cart.md", 1)
    coord.work([index], limit=2)
    save("taxes", "taxes.md", 2)

    successor = save("cart", "cart.md", 2)
    assert predecessor != successor == save("cart", "basket.md", 3)

    assert save("notes", "draft.md", 1) == save("notes", "draft.md", 2) == save("notes", "notes.md", 3)


with CoordinationClient.session("worker") as session:
    if PHASE == "start":
        start(session)
    else:
        assert session.work([index], until_done=True).failed == 0
