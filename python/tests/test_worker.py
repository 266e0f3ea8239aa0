"""What becomes of a worker's tasks, with both clients."""

import math

import pytest
from agentcoord import Fatal, InvalidInput, NewTask, Snooze, Worked
from clients import work_until_empty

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
        "isn't JSON: Object of type set": lambda: {1},
        "isn't JSON: Out of range": lambda: math.nan,
        "result": lambda: "x" * 2**20,
        "delay": snooze_for_a_century,
    }
    ids = coord.create_tasks(handlers)

    assert work_until_empty(client, lambda task: handlers[task.title]()) == worked(failed=len(handlers))
    for task in map(coord.tasks.get, ids):
        assert (task.status, task.attempt) == ("failed", 1)
        assert task.title in task.error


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


def test_exiting_in_a_handler_releases_its_task_and_exits(coord, client):
    task_id = coord.create_task("exit")

    def handle(task):
        raise SystemExit(3)

    with pytest.raises(SystemExit):
        work_until_empty(client, handle)

    task = coord.tasks.get(task_id)
    assert (task.status, task.attempt) == ("pending", 0)
