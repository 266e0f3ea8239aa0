"""Two definitions' schedules. The digest's last run is still waiting for a message, and the audit has never run.

`finish` serves the digest for two runs. The result of each says in which phase it began.
"""

import sys

from agentcoord import CoordinationClient, Task, define

PHASE = sys.argv[1]


@define(schedule="* * * * * *", zone="Asia/Tokyo")
def digest(task: Task) -> str:
    collected: str = task.step("collect", lambda: PHASE)
    if collected == "start":
        task.receive("go")
    return collected


@define(schedule="0 0 29 2 *")
def audit(task: Task) -> None:
    pass


with CoordinationClient.session("worker") as session:
    # The audit will be overdue one day, and mustn't take one of the digest's turns then.
    session.work([digest, audit] if PHASE == "start" else [digest], limit=1 if PHASE == "start" else 2)
