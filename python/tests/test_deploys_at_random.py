"""SIGTERM at a random moment repeats no step, and costs no task anything.

`AGENTCOORD_TEST_SEED` chooses the moments, and `AGENTCOORD_TEST_SEEDS` is the number of deploys.
"""

import os
import random
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest
from clients import PATIENCE
from operations import eventually
from seeds import first_seed

PROGRAM = Path(__file__).parent / "programs/deployed_worker.py"
COMMANDS = {
    "blocking": [PROGRAM, "blocking"],
    "asyncio": [PROGRAM, "asyncio"],
    "fastapi": ["-m", "uvicorn", f"{PROGRAM.stem}:app", "--app-dir", PROGRAM.parent, "--port", "0"],
}
STEPS = ["first", *"abcd", "outer", "inner", "last"]
DEPLOYS = int(os.environ.get("AGENTCOORD_TEST_SEEDS", 3))


def read_effects():
    """Returns each effect's name and process."""
    return [line.split() for line in Path("effects").read_text().splitlines()]


def run_worker(kind, wait):
    """Starts a worker, and sends it SIGTERM once it has begun a step and `wait` has returned."""
    with subprocess.Popen([sys.executable, *COMMANDS[kind]]) as worker:
        try:
            eventually(lambda: any(str(worker.pid) in effect for effect in read_effects()))
            wait()
            worker.terminate()
            assert worker.wait(PATIENCE) == -signal.SIGTERM
        finally:
            worker.kill()


@pytest.mark.parametrize("kind", COMMANDS)
def test_no_step_runs_twice_and_no_task_is_charged(coord, kind):
    moments = random.Random(first_seed(0))
    Path("effects").touch()
    titles, task_ids = [], []

    def fill_queue():
        for _ in range(6 - len(coord.tasks.list(status="pending"))):
            titles.append(f"{first_seed(0)}-{len(titles)}")
            task_ids.append(coord.create_task(titles[-1]))

    for _ in range(DEPLOYS):
        fill_queue()
        run_worker(kind, lambda: time.sleep(moments.uniform(0, 0.4)))
    fill_queue()
    run_worker(kind, lambda: coord.wait_tasks(task_ids, timeout=PATIENCE))

    effects = read_effects()
    assert sorted(name for name, _ in effects) == sorted(f"{title}/{step}" for title in titles for step in STEPS)
    for task in map(coord.tasks.get, task_ids):
        assert (task.status, task.attempt, list(task.failed_attempts)) == ("completed", 1, [])
    assert len({(name.split("/")[0], process) for name, process in effects}) > len(titles), "nothing was handed over"
