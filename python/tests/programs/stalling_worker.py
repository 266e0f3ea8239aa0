"""A worker for one tag, with one slot. It has the fault that it's given for as long as the file `broken` exists."""

import os
import signal
import sys
import time
from pathlib import Path

from agentcoord import CoordinationClient, NewTask

TAG, FAULT = sys.argv[1:]


def has(fault):
    return fault == FAULT and Path("broken").exists()


class EndsWhenBroken:
    def is_set(self):
        return has("worker ends")


def queue_sync():
    return coord.create_task("sync", tags=TAG, key="sync", rerun="queue", delay=2, max_attempts=1)


def handle(task):
    if task.title == "nap":
        task.sleep("nap", 3)
    if has("crash loop"):
        time.sleep(0.3)
        os.kill(os.getpid(), signal.SIGKILL)
    if task.title == "report" and has("skipping"):
        task.receive("figures")
    if task.title == "sync":
        task.step("queue next", queue_sync)
    if has("recurring") or has("retries"):
        raise PermissionError("the key was revoked")
    if task.title == "parent":
        coord.wait_task(coord.create_task("child", tags=TAG))
    while has("hang"):
        time.sleep(0.1)
    if has("outage"):
        raise ConnectionError("the provider is down")
    coord.limiter(f"api-{TAG}", per=1, requests=1000).take()
    # It's full, but making progress.
    if FAULT == "slow":
        time.sleep(0.5)


with CoordinationClient.session(TAG) as coord:
    if FAULT == "schedule":
        coord.schedule(TAG, "* * * * * *", NewTask("tick", tags=TAG))
    if FAULT == "skipping":
        coord.schedule(TAG, "* * * * * *", NewTask("report", tags=TAG), skip_if_unfinished=True)
    if FAULT == "recurring":
        queue_sync()
    coord.work(handle, TAG, until=EndsWhenBroken(), until_empty=FAULT == "batch")
    # The rest of the program carries on, with nothing to claim its tasks.
    while has("worker ends"):
        coord.working_on("serving requests")
        time.sleep(0.5)
