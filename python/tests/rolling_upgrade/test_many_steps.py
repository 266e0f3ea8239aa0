"""The previous release deletes at most 2,001 of a task's steps, and mustn't leave the rest to a retry."""

import os
import subprocess
import sys

import previous
from agentcoord import Fatal, define
from releases import Cli
from releases import previous_packages as previous_packages

STEPS = 2_100

OLD_WORKER = """
from agentcoord import CoordinationClient, define

with CoordinationClient.session("old") as coord:
    coord.work(define(name="analyse")(lambda task, _: task.step("other", str)), limit=1)
"""


def test_the_previous_release_restarts_a_long_task_but_does_not_run_it(coord, previous_packages):
    old, calls = Cli(previous.PROGRAM), []

    @define(backoff=0)
    def analyse(task, steps):
        for number in range(steps):
            task.step(f"call-{number}", calls.append, number)
        raise Fatal("that's all")

    task_id = coord.create_task(analyse.new(STEPS))
    coord.work(analyse, until_done=True)

    old.data("tasks", "retry", task_id, "--from-start")
    environment = {**os.environ, "PYTHONPATH": str(previous_packages)}
    subprocess.run([sys.executable, "-c", OLD_WORKER], env=environment, check=True)
    assert coord.tasks.steps(task_id) == []

    coord.work(analyse, until_done=True)
    assert calls == 2 * list(range(STEPS))
