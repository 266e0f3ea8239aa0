"""A service that writes and publishes pages. If a task is tagged `review`, a person approves the draft first.

Set AGENTCOORD_REDIS_URL, and run as many copies as you like. See docs/guides/deploying.md.
"""

import logging
import time
from datetime import timedelta
from typing import TypedDict

from agentcoord import CoordinationClient, Task

logging.basicConfig(level=logging.INFO, format="%(levelname)s %(message)s")


class Order(TypedDict):
    page: str
    needs_review: bool


def write_draft(page: str) -> str:
    logging.info("drafting %s", page)
    time.sleep(1)  # Call your model here.
    return f"All about {page}, as of {time.ctime()}"


def upload(page: str, draft: str) -> str:
    # A crash can repeat this step, so overwrite the page instead of adding one.
    return f"published {page}: {draft}"


def publish(task: Task) -> str:
    # Someone may edit the task while it waits, so save what it asks for.
    order = task.step("order", lambda: Order(page=task.title, needs_review="review" in task.tags))
    page = order["page"]

    # The draft is saved, so a deploy neither pays for another one nor publishes one that nobody has seen.
    draft = task.step("draft", write_draft, page)

    if order["needs_review"]:
        # This frees the slot. The handler runs again once someone has decided.
        action = {"page": page, "draft": draft}
        task.approval("publish", f"Publish {page}", payload=action, expires_in=timedelta(days=3))

    with task.lock_file(f"pages/{page}", wait=None):
        return task.step("upload", upload, page, draft)


with CoordinationClient.session("publisher") as coord:
    logging.info("ready as %s", coord.name)
    coord.work(publish, concurrency=4)
