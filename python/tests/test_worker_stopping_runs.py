"""Nothing follows a blocking run that has timed out, or been cancelled or replaced, until it has stopped.

`AGENTCOORD_TEST_SEED` replays one history, or is the first of `AGENTCOORD_TEST_SEEDS`.
"""

import itertools
import os
import random
import subprocess
import sys
import threading
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest
from agentcoord import CoordinationClient, define
from clients import PATIENCE
from operations import eventually
from seeds import first_seed

COUNT = int(os.environ.get("AGENTCOORD_TEST_SEEDS", 1 if "AGENTCOORD_TEST_SEED" in os.environ else 12))
SEEDS = range(first_seed(0), first_seed(0) + COUNT)

# A slot gives up on a handler after two seconds.
SLOW_CALL = 2.5


@contextmanager
def working(definitions, **options):
    stop = threading.Event()
    with CoordinationClient.session("worker") as coord, ThreadPoolExecutor() as pool:
        worked = pool.submit(coord.work, definitions, until=stop, **options)
        try:
            yield
        finally:
            stop.set()
        worked.result()


def test_an_older_run_never_writes_after_a_newer_one(coord):
    """Each seed has a group of its own, and two workers serve them all."""
    numbers = itertools.count()
    # A group's first two calls are slow.
    calls = {seed: [random.Random(f"{seed}/{most}").uniform(0, most) for most in [5, 2]] for seed in SEEDS}
    starts, writes = defaultdict(list), defaultdict(list)
    has_started = {seed: threading.Semaphore(0) for seed in SEEDS}

    def call_and_write(seed, run):
        time.sleep(calls[seed].pop(0) if calls[seed] else 0)
        writes[seed].append(run)

    def handle(task, seed: int):
        starts[seed].append(run := next(numbers))
        has_started[seed].release()
        if seed % 2:
            task.step("write", call_and_write, seed, run)
        else:
            call_and_write(seed, run)

    patient, hasty = define(name="patient")(handle), define(name="hasty", timeout=0.5)(handle)

    def push(seed):
        chance = random.Random(seed)
        for _ in range(3):
            options = {"group": f"page/{seed}", "replace": chance.random() < 0.6, "max_attempts": chance.randint(1, 2)}
            task_id = coord.create_task(chance.choice([patient, hasty]).new(seed, **options))
            assert has_started[seed].acquire(timeout=PATIENCE)
            time.sleep(chance.uniform(0, 1))
        coord.wait_task(task_id, timeout=PATIENCE)

    with (
        working([patient, hasty], concurrency=COUNT),
        working([patient, hasty], concurrency=COUNT),
        ThreadPoolExecutor(COUNT) as pool,
    ):
        list(pool.map(push, SEEDS))

    for seed in SEEDS:
        assert writes[seed] == sorted(writes[seed]), f"seed {seed}"
        assert writes[seed][0] == starts[seed][0], f"seed {seed}"


@pytest.mark.parametrize("ending", ["timeout", "cancellation"])
def test_a_step_that_returns_while_its_run_is_stopping_is_not_paid_for_again(coord, ending):
    journal = []

    def charge(task):
        journal.append("charging")
        eventually(lambda: task.is_lost)
        time.sleep(SLOW_CALL)
        journal.append("charged")
        return "receipt"

    @define(timeout=1 if ending == "timeout" else None)
    def bill(task):
        journal.append("started")
        receipt = task.step("charge", charge, task)
        return task.step("mail", lambda: receipt)

    task_id = coord.create_task(bill.new())
    with working([bill]), working([bill]):
        if ending == "cancellation":
            eventually(lambda: "charging" in journal)
            coord.cancel_task(task_id)
            coord.retry_task(task_id)
        assert coord.wait_task(task_id, timeout=PATIENCE).result() == "receipt"

    assert journal == ["started", "charging", "charged", "started"]


def test_a_replacement_starts_as_soon_as_the_old_run_has_stopped(coord):
    @define()
    def review(task, commit: str):
        if commit == "old":
            coord.create_task(review.new("new", group="pr/7", replace=True))

    coord.create_task(review.new("old", group="pr/7", replace=True))
    with coord.events() as events:
        assert coord.work([review], until_empty=True).completed == 1
        # Otherwise, it would only have started after ten seconds.
        while events.next(PATIENCE).verb != "task/vacate":
            pass


OVERDUE = """
import threading, time
from agentcoord import CoordinationClient, LeaseLost, define

journal = {"timed-out": [], "cancelled": [], "healthy": []}
may_return, have_ended = threading.Event(), threading.Semaphore(0)

def handle(task, name: str):
    if name == "cancelled":
        coord.cancel_task(task.id)
    try:
        may_return.wait()
        journal[name].append("wrote")
    except Exception:
        journal[name].append("failed")
    except LeaseLost:
        # There's no second exception.
        time.sleep(0.5)
        journal[name].append("interrupted")
    have_ended.release()

patient, hasty = define(name="patient")(handle), define(name="hasty", timeout=0.1, max_attempts=1)(handle)
both_have_been_followed = threading.Barrier(2, may_return.set)

@define()
def follow(task):
    both_have_been_followed.wait()

with CoordinationClient.session("worker") as coord:
    coord.create_task(patient.new("healthy"))
    for definition, name in [(hasty, "timed-out"), (patient, "cancelled")]:
        coord.create_tasks([definition.new(name, group=name), follow.new(group=name)])
    assert coord.work([patient, hasty, follow], concurrency=3, until_done=True).completed == 3

for _ in journal:
    have_ended.acquire()
assert journal == {"timed-out": ["interrupted"], "cancelled": ["interrupted"], "healthy": ["wrote"]}, journal
"""


@pytest.mark.parametrize("prelude", ["", "import gevent.monkey; gevent.monkey.patch_all()"], ids=["threads", "gevent"])
def test_a_handler_that_outlasts_its_ten_seconds_does_nothing_more(home, prelude):
    subprocess.run([sys.executable, "-c", prelude + OVERDUE], check=True, timeout=PATIENCE)
