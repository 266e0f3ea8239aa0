"""A service that publishes pages, and asks a person first if a task is tagged `review`.

Set AGENTCOORD_REDIS_URL, and run as many copies as you like. See docs/guides/deploying.md.
"""

import logging
import time
from datetime import timedelta

from agentcoord import CoordinationClient, Denied, Fatal, Task

logging.basicConfig(level=logging.INFO, format="%(levelname)s %(message)s")


def publish(task: Task) -> str:
    page = task.title
    logging.info("started %s", page)

    if "review" in task.tags:
        try:
            # With a key, a task that runs again after a deploy finds its request instead of asking twice.
            coord.request_approval("publish", f"Publish {page}", key=task.id, expires_in=timedelta(days=3)).wait()
        except Denied as denied:
            # An earlier attempt may have used the approval, and then been interrupted.
            if denied.status != "used":
                raise Fatal(str(denied)) from denied

    with task.lock_file(f"pages/{page}", wait=None):
        time.sleep(1)  # Call your model here.
    return f"published {page}"


with CoordinationClient.session("publisher") as coord:
    logging.info("ready as %s", coord.name)
    coord.work(publish, concurrency=4)
