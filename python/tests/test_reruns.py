"""`rerun="queue"`: an edit during a run isn't lost, and the guide's recipes."""

import random
import re
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from agentcoord import CoordinationClient, Fatal, Task, define
from clients import PATIENCE
from seeds import first_seed

GUIDE = Path(__file__).parents[2] / "docs/guides/definitions.md"

# A run holds an operating system's lock on its file, which a kill releases. So does a cleanup.
INDEXER = """
import fcntl, pathlib, sys, time
from agentcoord import CoordinationClient, Fatal, define

def occupy(name):
    lock = open(f"{name}.lock", "w")
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        pathlib.Path("overlap").write_text(name)
    return lock

def mark_failed(task, edit, ended):
    # A cancelled successor's cleanup doesn't wait for the predecessor, though the next run waits for both.
    with occupy(task.id if ended.status == "cancelled" else edit["name"]):
        time.sleep(0.02)
        pathlib.Path(f"{edit['name']}.index").write_text("failed")

@define(max_attempts=2, backoff=0, cleanup=mark_failed)
def index(task, edit):
    with occupy(edit["name"]):
        time.sleep(edit["takes"])
        if edit["trouble"] == "fatal":
            raise Fatal("unreadable")
        if edit["trouble"] == "always" or (edit["trouble"] == "once" and task.attempt == 1):
            raise ConnectionError("the model is down")
        pathlib.Path(f"{edit['name']}.index").write_text(str(edit["version"]))

if __name__ == "__main__":
    with CoordinationClient.session(sys.argv[1]) as coord:
        print("ready", flush=True)
        coord.work([index], concurrency=3)
"""


def load_recipe(word, **names):
    [code] = [code for code in re.findall(r"```python\n(.*?)```", GUIDE.read_text(), re.DOTALL) if word in code]
    program = {"define": define, "Task": Task, **names}
    exec(code, program)
    return program


def test_every_files_last_version_is_indexed_through_kills_and_failures_and_runs_never_overlap(coord):
    seed = first_seed(1)
    rng = random.Random(seed)
    program = {"__name__": "indexer"}
    exec(INDEXER, program)
    workers, versions = [], {}

    def start_worker():
        command = [sys.executable, "-c", INDEXER, f"indexer-{len(workers)}"]
        workers.append(subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL))
        assert workers[-1].stdout.readline()

    def save(name, trouble):
        versions[name] = versions.get(name, 0) + 1
        edit = {"name": name, "version": versions[name], "trouble": trouble, "takes": rng.random() / 10}
        delay = rng.choice([None, None, 0.05])
        return coord.create_task(program["index"].new(edit, key=name, rerun="queue", delay=delay))

    try:
        start_worker()
        start_worker()
        for number in range(1, 121):
            task_id = save(rng.choice("abc"), rng.choice([None, None, None, "once", "always", "fatal"]))
            time.sleep(rng.random() / 40)
            if number % 50 == 0:
                workers[-2].kill()
                start_worker()
            # Cancelling a blocking handler that's running would let it overlap, so the pause keeps it from starting.
            if number % 15 == 0:
                coord.pause_tasks()
                if coord.tasks.get(task_id).status == "blocked":
                    coord.cancel_task(task_id)
                coord.resume_tasks()

        outcomes = coord.wait_tasks([save(name, None) for name in "abc"], timeout=4 * PATIENCE)
    finally:
        for worker in workers:
            worker.kill()
            worker.communicate()

    assert [outcome.status for outcome in outcomes] == ["completed"] * 3, f"seed {seed}"
    assert {name: int(Path(f"{name}.index").read_text()) for name in "abc"} == versions, f"seed {seed}"
    assert not Path("overlap").exists(), f"seed {seed}"
    assert coord.tasks.list(status=["failed", "dead", "blocked"], tags="index") == []


def test_the_guides_debounce_runs_once_for_a_burst_and_again_for_an_edit_during_the_run(coord, enqueue_here):
    indexed = []

    def update_index(path):
        indexed.append(path)
        if len(indexed) == 1:
            recipe["on_save"](path)
            recipe["on_save"](path)

    recipe = load_recipe("on_save", update_index=update_index)
    for _ in range(3):
        recipe["on_save"]("notes.md")
    coord.work([recipe["index"]], limit=2)

    assert indexed == ["notes.md"] * 2
    assert [task.status for task in coord.tasks.list()] == ["completed"] * 2


def test_the_guides_recurring_task_survives_a_deploy_and_a_failure_until_its_customer_leaves(enqueue_here):
    customers, synced = {"acme"}, []

    def sync_mailbox(customer):
        synced.append(customer)
        if len(synced) == 2:
            raise Fatal("the mailbox is locked")

    for release in range(4):
        recipe = load_recipe("sync_mailbox", sync_mailbox=sync_mailbox, is_subscribed=customers.__contains__)
        with CoordinationClient.session(f"release-{release}") as coord:
            if release == 3:
                customers.clear()
            # This brings the run that's already queued forward, which saves the test from waiting for an hour.
            waiting = [task.id for task in coord.tasks.list(status="scheduled")]
            task_id = recipe["queue_sync"]("acme")
            assert waiting == ([task_id] if release else [])

            coord.work([recipe["sync"]], limit=1)
            left = coord.tasks.list(status=["scheduled", "blocked", "pending"])

    assert (synced, left) == (["acme"] * 3, [])


def test_a_retry_of_the_guides_recurring_task_does_not_bring_back_a_cancelled_run(coord, enqueue_here):
    calls = []

    def sync_mailbox(customer):
        calls.append(customer)
        if len(calls) == 1:
            [successor] = coord.tasks.list(status="blocked")
            coord.cancel_task(successor.id)
            raise ConnectionError("the mail server is down")

    recipe = load_recipe("sync_mailbox", sync_mailbox=sync_mailbox, is_subscribed=lambda customer: True)
    recipe["queue_sync"]("acme")
    coord.work([recipe["sync"]], limit=2)

    assert sorted(task.status for task in coord.tasks.list()) == ["cancelled", "completed"]


def test_an_unknown_kind_of_rerun_is_refused(coord):
    with pytest.raises(TypeError, match='True, False or "queue"'):
        coord.create_task("Index", key="notes.md", rerun="later")


def test_a_rerun_is_never_unreachable_because_its_predecessor_fails_as_the_wait_begins(coord):
    rng = random.Random(first_seed(1))
    with ThreadPoolExecutor(1) as pool:
        for _ in range(100):
            coord.create_task("first", key="file", rerun="queue")
            first = coord.claim_task()
            rerun = coord.create_task("second", key="file", rerun="queue")

            waiting = pool.submit(coord.wait_tasks, [rerun], timeout=PATIENCE)
            time.sleep(rng.random() / 200)
            first.fail("unreadable", retry=False)
            coord.claim_task().complete()

            assert [outcome.status for outcome in waiting.result()] == ["completed"]
