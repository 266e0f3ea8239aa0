"""A service that writes and publishes pages. If a task is tagged `review`, a person approves the draft first.

Set AGENTCOORD_REDIS_URL, and run as many copies as you like. See docs/guides/deploying.md.
"""

import logging
import time
from datetime import timedelta

from agentcoord import CoordinationClient, Task

logging.basicConfig(level=logging.INFO, format="%(levelname)s %(message)s")


def write_draft(page: str) -> str:
    logging.info("drafting %s", page)
    time.sleep(1)  # Call your model here.
    return f"All about {page}, as of {time.ctime()}"


def upload(page: str, draft: str) -> str:
    # A crash can repeat this step, so overwrite the page instead of adding one.
    return f"published {page}: {draft}"


def publish(task: Task) -> str:
    # The draft is saved, so a deploy neither pays for another one nor publishes one that nobody has seen.
    draft = task.step("draft", write_draft, task.title)

    if "review" in task.tags:
        # This frees the slot. The handler runs again once someone has decided.
        task.approval("publish", f"Publish {task.title}", payload=draft, expires_in=timedelta(days=3))

    with task.lock_file(f"pages/{task.title}", wait=None):
        return task.step("upload", upload, task.title, draft)


with CoordinationClient.session("publisher") as coord:
    logging.info("ready as %s", coord.name)
    coord.work(publish, concurrency=4)
