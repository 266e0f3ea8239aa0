"""Waits and crashes don't change what a handler does, and a deploy only changes what it's meant to. Concurrent
waits end in order, and their races have the same winners in every replay.

`AGENTCOORD_TEST_SEED` replays one handler, or is the first of `AGENTCOORD_TEST_SEEDS`.
"""

import os
import time
from collections import Counter
from contextlib import closing

from agentcoord import NewTask
from oracle.generator import generate
from oracle.model import Model
from oracle.supervisor import Supervisor
from oracle.waits.driver import Driver
from oracle.waits.journal import read_journal
from oracle.waits.model import Violation
from oracle.waits.rules import check_task
from oracle.worker import read_events
from seeds import first_seed

FIRST = first_seed(0)
COUNT = int(os.environ.get("AGENTCOORD_TEST_SEEDS", 1 if "AGENTCOORD_TEST_SEED" in os.environ else 0))
# The asyncio handlers take longer, because their replays may stall.
WORKERS = ["blocking", "asyncio-1", "asyncio-2"]
# Each of these has tasks of its own, so nobody runs those while it's dead.
WAIT_WORKERS = ["waits-1", "waits-2"]
TASKS_PER_WORKER = 4
# How many turns their drivers take before a dead worker is replaced.
TURNS_WITHOUT_WORKER = 8


def list_seeds(usual_count):
    return range(FIRST, FIRST + (COUNT or usual_count))


def send_twice(coord, task_id, text):
    assert coord.send_to_task(task_id, text, key=text)
    assert not coord.send_to_task(task_id, "repeated", key=text)


def run_for_real(coord, task_ids):
    """Votes, replies and replaces dead workers until every task has finished. Returns the number of kills."""
    supervisors = [Supervisor("oracle.worker", name) for name in WORKERS]
    kills = 0
    try:
        for task_id in task_ids:
            while not coord.wait_task(task_id, timeout=0.05).is_finished:
                for request in coord.approvals.list(status="pending"):
                    coord.approvals.vote(request.id, request.description, by="ada", note="as planned")
                for task in coord.tasks.list(status="scheduled"):
                    if task.waiting_for and task.waiting_for.step.startswith("reply"):
                        send_twice(coord, task.id, task.waiting_for.step)
                for supervisor in supervisors:
                    if not supervisor.has_worker():
                        supervisor.start_worker()
                        kills += 1
    finally:
        for supervisor in supervisors:
            supervisor.close()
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
    programs = {seed: generate(seed) for seed in list_seeds(40)}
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
    assert kills or len(programs) < 10


def drive_waits(coord, seeds):
    """Ends the waits of a few tasks at a time, and yields each one's driver once it has finished."""
    supervisors = {name: Supervisor("oracle.waits.worker", name) for name in WAIT_WORKERS}
    drivers = {name: [] for name in WAIT_WORKERS}
    seeds, turns_without_worker = list(seeds), Counter()
    try:
        while seeds or any(drivers.values()):
            for name, active in drivers.items():
                if seeds and len(active) < TASKS_PER_WORKER:
                    active.append(Driver(coord, seeds.pop(0), name))

                has_worker = supervisors[name].has_worker()
                for driver in [driver for driver in active if driver.take_turn(has_worker)]:
                    active.remove(driver)
                    yield driver

                if not has_worker:
                    turns_without_worker[name] += 1
                if turns_without_worker[name] == TURNS_WITHOUT_WORKER:
                    supervisors[name].start_worker()
                    turns_without_worker[name] = 0
            time.sleep(0.02)
    finally:
        for supervisor in supervisors.values():
            supervisor.close()


def test_generated_handlers_get_concurrent_waits_in_order(coord):
    seeds, wrong, totals = list_seeds(20), [], Counter()
    with closing(drive_waits(coord, seeds)) as drivers:
        for driver in drivers:
            journal = read_journal(driver.id)
            totals.update(entry.kind for entry in journal)
            try:
                check_task(driver, journal)
            except Violation as violation:
                wrong.append(driver.seed)
                print(f"seed {driver.seed}: {violation}", driver.program, *journal, "", sep="\n")

    print(f"{len(wrong)} wrong, {totals}")
    assert not wrong
    assert not coord.approvals.list(status="pending")
    assert not coord.tasks.list(status="pending")
    assert all(totals[kind] for kind in ("killed", "failed", "dropped")) or len(seeds) < 20
