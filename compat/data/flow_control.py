"""Leaves groups, pauses, schedules and limiters in the middle of their work, for a later version to continue.

It takes up to a minute, because it waits for a schedule's first run.
"""

import os
import threading
import time
from datetime import timedelta

from agentcoord import CoordinationClient, Limiter, NewTask, RateLimited

DAY = timedelta(days=1)


def fill_groups(coord: CoordinationClient) -> None:
    """Pages 2 and 3 get the two places in their group. The first reply keeps its place while it waits for a message."""
    for number in range(1, 6):
        coord.create_task(f"page {number}", tags="index", group="acme", group_limit=2)
    coord.work(lambda task: None, "index", limit=1)

    # An ordered group ignores priorities.
    for number in range(1, 4):
        coord.create_task(f"reply {number}", tags="chat", group="chat/42", priority=number)
    coord.work(lambda task: task.receive("answer"), "chat", limit=1)


def pause_tasks(coord: CoordinationClient) -> None:
    coord.create_task("mail 1", tags="mail")
    coord.pause_tasks(tag="mail", reason="The provider is down")
    coord.create_task("mail 2", tags="mail")

    coord.create_task("invoice 1", tags="billing", group="globex")
    coord.create_task("invoice 2", tags="billing", group="globex")
    coord.pause_tasks(group="globex")


def run_schedules(coord: CoordinationClient) -> None:
    """The digest has run once, and is overdue a minute after the recording."""
    coord.schedule("cleanup", "0 0 1 1 *", "cleanup")
    coord.unschedule("cleanup")

    coord.schedule("digest", "* * * * *", NewTask("digest", tags="digest"), zone="Europe/Paris")
    while not coord.schedules()[0].last_run:
        time.sleep(0.1)


def measure_line(limiter: Limiter) -> int:
    """Returns how many days another caller would have to wait."""
    try:
        limiter.take(wait=0)
    except RateLimited as limited:
        return round(limited.retry_after / DAY.total_seconds())
    return 0


def line_up_callers(coord: CoordinationClient) -> None:
    """The quotas are per day, so that the time that a test takes makes no difference."""
    # One caller has had its turn, and three are in line for the next three days.
    search = coord.limiter("search", per=DAY, requests=1)
    search.take()
    for _ in range(3):
        threading.Thread(target=search.take, daemon=True).start()
    while measure_line(search) < 4:
        time.sleep(0.1)

    # This call has used two days' tokens.
    coord.limiter("model", per=DAY, tokens=1000).take(500).used(2000)
    coord.limiter("images", requests=1000).pause(DAY)


session = CoordinationClient.session("worker")
fill_groups(session)
pause_tasks(session)
run_schedules(session)
line_up_callers(session)
# Closing the session would give the callers' turns back.
os._exit(0)
