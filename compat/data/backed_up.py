"""A workflow that backs up its workspace in its second step, with the commands in the guide to backups.

So the backup has a worker that seems to be alive, with a claim and a lock. Each step that runs is printed.
"""

import os
import subprocess
import sys

from agentcoord import CoordinationClient, Task

PHASE = sys.argv[1]


def call(name: str) -> str:
    print(name, flush=True)
    return f"{name} at {PHASE}"


def back_up(task: Task) -> None:
    if os.environ["AGENTCOORD_BACKEND"] == "redis":
        command = ["redis-cli", "-s", "redis.sock", "--rdb", "backup.rdb"]
    else:
        database = "state/namespaces/shop/agentcoord.db"
        command = ["sqlite3", "-readonly", "-cmd", ".timeout 10000", database, "VACUUM INTO 'backup.db'"]

    with task.lock_file("books.md"):
        subprocess.run(command, check=True)


def close_books(task: Task) -> list[str]:
    def archive() -> str:
        if PHASE == "start":
            back_up(task)
        return call("archive")

    return [task.step("add up", call, "add up"), task.step("archive", archive)]


with CoordinationClient.session("worker") as session:
    if PHASE == "start":
        session.create_task("close the books", backoff=0)
        session.log_decision("books", "closing", "The year is over")

    assert session.work(close_books, limit=1).completed == 1
