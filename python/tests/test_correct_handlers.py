"""The defences against wrong replays leave correct handlers alone, through kills, deploys and retries."""

import inspect
import os
import signal
import subprocess
import sys
from pathlib import Path

import correct_handlers
import pytest
from agentcoord import NewTask
from correct_handlers import HANDLERS, read_events

pytestmark = pytest.mark.parametrize("workspace", ["sqlite"], indirect=True)

HARDSHIPS = {
    "kills": {"kills": [1, 3], "has_outages": False, "max_attempts": 1},
    "retries": {"kills": [], "has_outages": True, "max_attempts": 10},
    "kills and retries by hand": {"kills": [2], "has_outages": True, "max_attempts": 1},
}

# A kill may interrupt a step that's beside the one that causes it, after that step has taken effect.
CONCURRENT = {name for name, (handler, _) in HANDLERS.items() if inspect.iscoroutinefunction(handler)}
CONCURRENT.add("samples_one_prompt_in_threads")


@pytest.fixture
def workers(coord):
    command = [sys.executable, correct_handlers.__file__]
    started = [subprocess.Popen([*command, client], start_new_session=True) for client in ("blocking", "asyncio")]
    yield started
    for worker in started:
        os.killpg(worker.pid, signal.SIGKILL)
        worker.wait()


def attend_to(coord, task):
    """Does what a person would: votes, replies, deploys, and retries after an outage. Returns whether that's all."""
    if task.status == "dead" and "is down" in task.error:
        coord.retry_task(task.id)
    elif task.status in ("completed", "failed", "dead"):
        return True
    elif (wait := task.waiting_for) and wait.approval_id:
        if coord.approvals.get(wait.approval_id).status == "pending":
            is_denied = wait.step.startswith("deny")
            if not is_denied:
                Path(f"{task.id}.deploys").write_text("deployed\n")
            coord.approvals.vote(wait.approval_id, "reject" if is_denied else "approve", by="ada", note="seen")
    elif wait and wait.step.startswith("question"):
        coord.send_to_task(task.id, "Why?", key=wait.step)
    return False


@pytest.mark.parametrize("hardship", HARDSHIPS.values(), ids=HARDSHIPS.keys())
def test_correct_handlers_complete_without_repeating_a_step(coord, workers, hardship):
    task_ids = coord.create_tasks(
        NewTask(
            name,
            tags="asyncio" if inspect.iscoroutinefunction(handler) else "blocking",
            payload=hardship,
            max_attempts=hardship["max_attempts"],
            backoff=0.001,
        )
        for name, (handler, _) in HANDLERS.items()
    )

    unfinished = task_ids
    while unfinished := [task_id for task_id in unfinished if not attend_to(coord, coord.tasks.get(task_id))]:
        assert all(worker.poll() is None for worker in workers)
        coord.wait_task(unfinished[0], timeout=0.1)

    wrong = {}
    for task in map(coord.tasks.get, task_ids):
        effects = read_events(task.id, "effects")
        may_repeat = task.title in CONCURRENT and (hardship["kills"] or "samples" in task.title)
        if (task.status, task.result) != ("completed", HANDLERS[task.title][1]):
            wrong[task.title] = task.error or task.result
        elif len(effects) > len(set(effects)) and not may_repeat:
            wrong[task.title] = effects
    assert wrong == {}
