"""A worker for some tags, each of which names how its tasks behave."""

import os
import sys
import time

from agentcoord import CoordinationClient, Fatal, Snooze, define


def run(task, _):
    match task.tags[0]:
        case "poll":
            raise Snooze(0.5, "the export isn't ready")
        case "quota":
            task.step("parse", int)
            raise Snooze(2, "the quota is used up")
        case "late":
            task.step("parse", int)
            if task.payload == 1:
                raise Fatal("the model is overloaded")
        case "shared" if "BAD_KEY" in os.environ:
            raise PermissionError("the key was revoked")
        case "endless" | "slow" | "replaced":
            while True:
                task.progress("still going")
                time.sleep(0.2)
        case "urgent":
            time.sleep(0.3)
        case "stepping":
            # Each attempt gets one step further, and then fails.
            for number in range(task.attempt):
                task.step(f"page {number}", int)
            raise ConnectionError("the connection was reset")
        case "reporting":
            task.progress(f"attempt {task.attempt}")
            raise ConnectionError("the connection was reset")
        case "flaky" if task.attempt == 1:
            raise ConnectionError("the connection was reset")
        case "sleep":
            task.sleep("until tomorrow", 86400)
        case "approve":
            task.approval("send", "Send the report")


with CoordinationClient.session(sys.argv[1]) as coord:
    coord.work([define(name=tag, timeout=1 if tag == "slow" else None)(run) for tag in sys.argv[2:]])
