"""What becomes of a worker's tasks, with both clients."""

import math
import signal
import sys
import threading
from contextvars import ContextVar

import pytest
from agentcoord import Fatal, InvalidInput, NewTask, Snooze, Worked
from clients import work_until_empty
from test_worker_threads import wait_until_lost

pytestmark = pytest.mark.parametrize("client", ["blocking", "asyncio"])


def worked(**counts):
    return Worked(**{"completed": 0, "retried": 0, "failed": 0, "released": 0, "lost": 0, **counts})


def test_each_result_is_stored_unchanged(coord, client):
    payloads = [None, False, 10**30, "é\ud83d", {"z": 1, "a": [2.5]}, *range(150)]
    ids = coord.create_tasks(NewTask("echo", tags="echo", payload=payload) for payload in payloads)
    other = coord.create_task("for another worker")

    counts = work_until_empty(client, lambda task: task.payload, tags="echo", concurrency=16)

    assert counts == worked(completed=len(payloads))
    assert repr([outcome.result() for outcome in coord.wait_tasks(ids)]) == repr(payloads)
    assert coord.tasks.get(other).status == "pending"


def test_an_exception_is_logged_and_retried(coord, client, caplog):
    task_id = coord.create_task("flaky", max_attempts=2, backoff=0.01)

    def handle(task):
        raise OSError(f"no file \udcff in attempt {task.attempt}")

    assert work_until_empty(client, handle) == worked(retried=1, failed=1)

    task = coord.tasks.get(task_id)
    assert task.status == "dead"
    assert task.error.startswith("OSError: no file") and task.error.endswith("attempt 2")
    assert [record.exc_info[0] for record in caplog.records if record.exc_info] == [OSError, OSError]
    caplog.clear()


def test_failures_that_a_retry_would_not_fix_are_final(coord, client):
    def fatal():
        raise Fatal("bad input")

    def snooze_for_a_century():
        raise Snooze(100 * 365 * 86400)

    handlers = {
        "bad input": fatal,
        "isn't JSON: Object of type object": object,
        "isn't JSON: Out of range": lambda: math.nan,
        "delay": snooze_for_a_century,
    }
    ids = coord.create_tasks(handlers)

    assert work_until_empty(client, lambda task: handlers[task.title]()) == worked(failed=len(handlers))
    for task in map(coord.tasks.get, ids):
        assert (task.status, task.attempt) == ("failed", 1)
        assert task.title in task.error


def test_a_long_result_comes_back_whole(coord, client):
    task_id = coord.create_task("verbose")

    assert work_until_empty(client, lambda task: "я" * 2**20) == worked(completed=1)
    assert coord.wait_task(task_id).result() == coord.tasks.get(task_id).result == "я" * 2**20


def test_until_done_also_waits_for_a_delayed_task(coord, client):
    coord.create_task("later", delay=0.2)

    assert work_until_empty(client, lambda task: None, until_done=True) == worked(completed=1)


def test_snoozing_uses_no_attempt(coord, client):
    task_id = coord.create_task("limited", max_attempts=1)
    attempts = []

    def handle(task):
        attempts.append(task.attempt)
        if len(attempts) < 4:
            raise Snooze(0.01, "429")
        return "done"

    assert work_until_empty(client, handle) == worked(completed=1, released=3)
    assert attempts == [1, 1, 1, 1]
    assert coord.wait_task(task_id).result() == "done"


def test_limit_bounds_the_claims(coord, client):
    coord.create_tasks(["a", "b", "c"])

    assert work_until_empty(client, lambda task: None, concurrency=3, limit=2) == worked(completed=2)


def test_bad_options_are_refused_before_any_claim(coord, client):
    coord.create_task("untouched")

    for field, value in [
        ("concurrency", 0),
        ("concurrency", -1),
        ("concurrency", 1001),
        ("limit", -1),
        ("grace", -1),
        ("lease", math.nan),
        ("tags", ""),
    ]:
        with pytest.raises(InvalidInput) as refused:
            work_until_empty(client, lambda task: None, **{field: value})
        assert refused.value.field == field
    with pytest.raises(TypeError, match="until must be"):
        work_until_empty(client, lambda task: None, until=30)

    assert [(task.status, task.attempt) for task in coord.tasks.list()] == [("pending", 0)]


def test_exiting_in_a_handler_only_fails_its_own_task(coord, client, caplog):
    bad, _ = coord.create_tasks([NewTask("bad", max_attempts=1), "good"])

    def handle(task):
        if task.title == "bad":
            sys.exit(3)

    assert work_until_empty(client, handle) == worked(failed=1, completed=1)
    assert coord.tasks.get(bad).error.strip() == "SystemExit: 3"
    assert bad in caplog.text
    caplog.clear()


def test_exiting_in_a_signal_handler_releases_the_task_and_exits(coord, client):
    task_id = coord.create_task("interrupted")

    def handle(task):
        signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)
        wait_until_lost(task)

    previous = signal.signal(signal.SIGUSR1, lambda *_: sys.exit(3))
    try:
        with pytest.raises(SystemExit):
            work_until_empty(client, handle)
    finally:
        signal.signal(signal.SIGUSR1, previous)

    task = coord.tasks.get(task_id)
    assert (task.status, task.attempt) == ("pending", 0)


def test_each_handler_gets_its_own_copy_of_the_context(coord, client):
    ids = coord.create_tasks(["a", "b"])
    request = ContextVar("request")
    request.set("the caller's")

    work_until_empty(client, lambda task: request.set(task.title).old_value)

    assert [outcome.result() for outcome in coord.wait_tasks(ids)] == ["the caller's"] * 2
