"""The previous release must neither lose a task's further arguments nor run it without them."""

import os
import subprocess
import sys

import previous
from agentcoord import define
from releases import Cli
from releases import previous_packages as previous_packages

OLD_WORKER = """
from agentcoord import CoordinationClient, define

with CoordinationClient.session("old") as coord:
    coord.work(define(name="bill")(lambda task, order: f"{order} usd"), limit=1)
"""


def test_the_previous_release_leaves_a_task_with_arguments_for_a_new_worker(coord, previous_packages):
    bill = define(name="bill", backoff=0)(lambda task, order, currency="usd": f"{order} {currency}")
    task_id = coord.create_task(bill.new(7, "eur"))

    Cli(previous.PROGRAM).data("tasks", "edit", task_id, "--title", "Rewritten")
    environment = {**os.environ, "PYTHONPATH": str(previous_packages)}
    subprocess.run([sys.executable, "-c", OLD_WORKER], env=environment, check=True)

    coord.work(bill, until_empty=True)
    task = coord.tasks.get(task_id)
    assert (task.result, task.attempt) == ("7 eur", 2)
