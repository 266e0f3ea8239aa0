"""A worker with one slot, whose drafts are different every time. It prints the title of each task that it starts."""

import uuid

from agentcoord import CoordinationClient


def handle(task):
    print(task.title, flush=True)
    if "review" not in task.tags:
        return None

    draft = task.step("draft", lambda: uuid.uuid4().hex)
    task.approval("publish", "Publish it", payload=draft)
    return task.step("send", lambda: draft)


with CoordinationClient.session(f"worker-{uuid.uuid4().hex[:6]}") as coord:
    coord.work(handle)
