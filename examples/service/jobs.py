"""A service that writes and publishes pages: `agentcoord worker jobs`.

Set AGENTCOORD_REDIS_URL, and run as many copies as you like. See docs/guides/deploying.md.
"""

import time

from agentcoord import Task, define


def write_draft(page: str) -> str:
    time.sleep(1)  # Call your model here.
    return f"All about {page}, as of {time.ctime()}"


def upload(page: str, draft: str) -> str:
    # A crash can repeat this step, so overwrite the page instead of adding one.
    return f"published {page}: {draft}"


@define()
def publish(task: Task, page: str, needs_review: bool = False) -> str:
    # The draft is saved, so a deploy neither pays for another one nor publishes one that nobody has seen.
    draft = task.step("draft", write_draft, page)

    if needs_review:
        # This frees the slot. The handler runs again once someone has decided.
        task.approval("publish", f"Publish {page}", payload={"page": page, "draft": draft})

    with task.lock_file(f"pages/{page}", wait=None):
        return task.step("upload", upload, page, draft)
