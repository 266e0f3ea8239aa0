"""Leaves a task in each state that a release has stored in a task's title, note, error, key or tags.

Some other tasks only look like those, because a user has chosen a similar text. Each title says what its task is.
"""

import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from datetime import timedelta
from pathlib import Path
from typing import Any

from agentcoord import CoordinationClient, Fatal, NewTask, Task

# The longest duration that's allowed, because the recorded tasks have to stay scheduled.
TEN_YEARS = timedelta(days=3650)

TEAM_PLAN = """\
- [ ] T1 landed
- [ ] T2 dropped
- [ ] T3 asking
- [ ] T4 postponed by its agent
"""

TEAM_AGENT = """\
cat >/dev/null
case $AGENTCOORD_TASK in
*'"title":"T1'*) echo done >one ;;
*'"title":"T2'*) echo done >two ;;
*'"title":"T3'*) echo 'QUESTION: Which tax rate applies?' ;;
*'"title":"T4'*) echo 'WAIT FOR: T3' ;;
esac
"""

BACKLOG = """\
- [ ] B1 imported
- [ ] B2 updated by an import

  {description}
- [ ] B3 edited by a person
- [{mark}] B4 suspended by an import
"""

WAITS: dict[str, Callable[[Task], object]] = {
    "waiting for approval": lambda task: task.approval("review (final)", "Publish it", expires_in=TEN_YEARS),
    "waiting for a subtask": lambda task: task.subtasks("part", [NewTask("only subtask")], timeout=TEN_YEARS),
    "waiting for subtasks": lambda task: task.subtasks("parts", [NewTask("subtask 1"), NewTask("subtask 2")]),
    "waiting for a message": lambda task: task.receive("answer"),
    "sleeping": lambda task: task.sleep("embargo", TEN_YEARS),
}


def run(*arguments: str, exit_code: int = 0) -> Any:
    command = [sys.executable, "-m", "agentcoord", "--json", *arguments]
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    assert done.returncode == exit_code, done
    return json.loads(done.stdout)["data"]


def git(*arguments: str) -> None:
    subprocess.run(["git", *arguments], capture_output=True, check=True)


def commit(name: str, text: str) -> None:
    Path(name).write_text(text)
    git("add", name)
    git("commit", "--message", f"Add {name}")


def create_repository() -> None:
    os.environ.update(PATH=os.defpath, AGENTCOORD_CHECK="true", GIT_CONFIG_NOSYSTEM="1")
    for role in ("AUTHOR", "COMMITTER"):
        os.environ.update({f"GIT_{role}_NAME": "Ada", f"GIT_{role}_EMAIL": "ada@example.com"})

    os.chdir(tempfile.mkdtemp(dir="."))
    git("init", "--initial-branch", "main", "shop")
    git("init", "--initial-branch", "main", "--bare", "origin")
    os.chdir("shop")
    commit("PLAN.md", TEAM_PLAN)

    # A workspace that machines share can only land through a remote.
    git("remote", "add", "origin", os.path.abspath("../origin"))
    git("push", "origin", "main")
    os.environ["AGENTCOORD_LAND_REMOTE"] = "origin"


def add_team_tasks() -> None:
    run("team", "PLAN.md", "--yes", "--", "sh", "-c", TEAM_AGENT, exit_code=6)
    run("tasks", "cancel", "T2", "--revert")
    run("tell", "T1", "follow-up")


def add_imported_tasks() -> None:
    for description, mark in [("First.", " "), ("Second.", "-")]:
        Path("BACKLOG.md").write_text(BACKLOG.format(description=description, mark=mark))
        run("tasks", "import", "BACKLOG.md")
    run("tasks", "edit", "B3", "--description", "It can wait.")
    Path("BACKLOG.md").unlink()


def add_landing_task(coord: CoordinationClient) -> None:
    run("--as", "keeper", "locks", "acquire", "@land/main", "--ttl", "8h")
    run("--as", "amber", "tasks", "claim", coord.create_task("in the merge queue"), "--branch", "gifts")
    commit("gifts", "wrapped")
    run("--as", "amber", "land", "--no-wait")

    # Nothing announces that the landing's process has queued for the lock.
    while not any(lock["waiters"] for lock in run("locks")["items"]):
        time.sleep(0.1)
    submissions = Path(".git/agentcoord/land/submissions.json")
    os.kill(json.loads(submissions.read_text())["submissions"][-1]["process"], signal.SIGKILL)


def fail(task: Task) -> None:
    raise Fatal("unreadable")


def outlast_lease(task: Task) -> None:
    next(state for state in task.client.watch_task(task.id) if state.claimed_by is None)


def add_workflows(coord: CoordinationClient) -> None:
    for title, wait in WAITS.items():
        coord.create_task(title, tags="workflow")
        coord.work(wait, "workflow", limit=1)

    coord.create_task("failed", tags="index", cleanup="index.cleanup")
    coord.work(fail, "index", limit=1)

    # A lease that expires under a live worker isn't an ordinary crash.
    coord.create_task("timed out", tags="slow", backoff=0)
    coord.work(outlast_lease, "slow", lease=1, limit=1)


def add_held_tasks(coord: CoordinationClient) -> None:
    coord.create_task("first in its group", group="chat/42")
    coord.create_task("waiting for its turn", group="chat/42")
    coord.create_task("paused", tags="mail")
    coord.pause_tasks(tag="mail")


def add_lookalikes(coord: CoordinationClient) -> None:
    coord.create_task("with a user's key and tags", key="import/2026-01", tags=["follow-up", "onto:main", "plan:pro"])

    noted = coord.create_task("with a user's note")
    run("--as", "heron", "tasks", "claim", noted, "--ttl", "8h")
    run("--as", "heron", "tasks", "progress", noted, "--note", "my branch is in the merge queue for main")

    snoozed = coord.create_task("snoozed by a user")
    run("--as", "heron", "tasks", "claim", snoozed)
    run("--as", "heron", "tasks", "release", snoozed, "--delay", "3650d", "--reason", "waiting for a message")

    titled = coord.create_task("Dropped: a user's title")
    run("--as", "heron", "tasks", "claim", titled)
    run("--as", "heron", "tasks", "done", titled)


create_repository()
add_team_tasks()
add_imported_tasks()
with CoordinationClient.session("worker") as session:
    add_workflows(session)
    add_held_tasks(session)
    add_lookalikes(session)
    add_landing_task(session)
