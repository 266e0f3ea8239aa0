"""A worker for the tag that it's given, which misbehaves until there's a file called `fixed`."""

import sys
import threading
import uuid
from pathlib import Path

from agentcoord import CoordinationClient

TAG = sys.argv[1]


def call_provider():
    if not Path("fixed").exists():
        raise ConnectionError(f"503 overloaded (request {uuid.uuid4()})")


def download():
    if not Path("fixed").exists():
        threading.Event().wait()


def handle(task):
    task.step("resolve", lambda: task.title)
    if TAG == "summary":
        task.step("ask", call_provider)
    elif TAG == "support":
        task.approval("send", "Send this reply", payload=task.title)
    elif TAG != "billing":
        task.step("download", download)


with CoordinationClient.session(TAG) as coord:
    # A worker would back off long before this many failures.
    for _ in range(500 if TAG == "summary" else 0):
        task = coord.claim_task(TAG, wait=3600)
        try:
            handle(task)
        except ConnectionError as error:
            task.fail(error)
    coord.work(handle, TAG, concurrency=2)
