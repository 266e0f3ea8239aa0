"""Waits and crashes don't change what a handler does, and a deploy only changes what it's meant to.

`AGENTCOORD_TEST_SEED` replays one handler, or is the first of `AGENTCOORD_TEST_SEEDS`.
"""

import os
import signal
import subprocess
import sys
from collections import Counter

from agentcoord import NewTask
from oracle.generator import generate
from oracle.model import Model
from oracle.worker import read_events
from seeds import first_seed

FIRST = first_seed(0)
COUNT = int(os.environ.get("AGENTCOORD_TEST_SEEDS", 1 if "AGENTCOORD_TEST_SEED" in os.environ else 40))
# The asyncio handlers take longer, because their replays may stall.
WORKERS = ["blocking", "asyncio-1", "asyncio-2"]


def start_worker(name):
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)}
    return subprocess.Popen([sys.executable, "-m", "oracle.worker", name], env=environment)


def send_twice(coord, task_id, text):
    assert coord.send_to_task(task_id, text, key=text)
    assert not coord.send_to_task(task_id, "repeated", key=text)


def run_for_real(coord, task_ids):
    """Votes, replies and replaces dead workers until every task has finished. Returns the number of kills."""
    workers = {name: start_worker(name) for name in WORKERS}
    kills = 0
    try:
        for task_id in task_ids:
            while not coord.wait_task(task_id, timeout=0.05).is_finished:
                for request in coord.approvals.list(status="pending"):
                    coord.approvals.vote(request.id, request.description, by="ada", note="as planned")
                for task in coord.tasks.list(status="scheduled"):
                    if task.waiting_for and task.waiting_for.step.startswith("reply"):
                        send_twice(coord, task.id, task.waiting_for.step)
                for name, worker in workers.items():
                    if worker.poll() is not None:
                        assert worker.returncode == -signal.SIGKILL
                        workers[name] = start_worker(name)
                        kills += 1
    finally:
        for worker in workers.values():
            worker.kill()
            worker.wait()
    return kills


def count_calls_per_try(events):
    tries = "\n".join(events).split("end of try")
    return [Counter(name for name in calls.split() if name.startswith("step")) for calls in tries]


def has_right_warnings(warnings, program):
    """No handler may get a warning, unless a deploy has moved a call."""
    # The list also has the advice for a retry by hand, and counts the unread messages.
    allowed = ["ordinary retry", "has run since", "without receiving"]
    if any(kind in str(program) for kind in ("only_in", "swap_in")):
        allowed += ["in another order", "without reaching"]
    return all(any(part in text for part in allowed) for text in warnings)


def test_generated_handlers_behave_as_if_they_ran_straight_through(coord):
    programs = {seed: generate(seed) for seed in range(FIRST, FIRST + COUNT)}
    models = {seed: Model(program) for seed, program in programs.items()}
    task_ids = coord.create_tasks(
        NewTask(
            f"seed {seed}",
            tags=program["client"],
            payload={**program, "timeouts": models[seed].timeouts},
            max_attempts=program["max_attempts"],
            backoff=0.001,
        )
        for seed, program in programs.items()
    )
    for task_id, program in zip(task_ids, programs.values(), strict=True):
        for text in program["early_messages"]:
            send_twice(coord, task_id, text)
    kills = run_for_real(coord, task_ids)

    wrong = []
    for (seed, model), task in zip(models.items(), map(coord.tasks.get, task_ids), strict=True):
        expected = (model.status, model.result, model.unread, count_calls_per_try(model.events))
        actual = (task.status, task.result, task.unread_messages, count_calls_per_try(read_events(task.id)))
        # Every fault of a step passes. Unless there's a message, this check doesn't rely on the model's rules.
        is_hopeless = model.denials or model.has_failed_subtask or model.count("gave up")
        is_hopeless = is_hopeless or model.has_final_error or model.has_stopped
        must_recover = task.max_attempts > 3 and not is_hopeless and not model.has_kept_escaped_failure
        is_right = actual == expected and has_right_warnings(task.warnings, programs[seed])
        # A subtask's failure is final with or without a reaction.
        is_right &= ("has reacted to it" in (task.error or "")) == model.has_final_error or model.has_failed_subtask
        is_right &= ("has changed" in (task.error or "")) == model.has_stopped
        if not is_right or (must_recover and task.status != "completed"):
            wrong.append(seed)
            print(f"seed {seed}: {programs[seed]}\nexpected {expected}\n but got {actual}")
            print(f"{task.error}\n{task.warnings}\n")

    print(f"{len(wrong)} wrong, {kills} kills, {Counter(model.status for model in models.values())}")
    assert not wrong
    assert kills or COUNT < 10
