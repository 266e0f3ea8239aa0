"""The first screen shows work that runs without finishing, and the backend's own trouble."""

import os
import re
import signal
import sqlite3
import sys
import time
from contextlib import closing
from pathlib import Path

import pytest
from agentcoord import CoordinationClient, NewTask
from clients import PATIENCE
from operations import Service, data, eventually, on_terminal


@pytest.fixture
def service(home, monkeypatch):
    with Service(home, monkeypatch.setenv) as service:
        yield service


@pytest.fixture
def web(service):
    with CoordinationClient.session("web") as coord:
        yield coord


def start_worker(service, name, *tags, **options):
    return service.start(sys.executable, Path(__file__).parent / "programs/unwell_worker.py", name, *tags, **options)


def new_task(tag, **options):
    return NewTask(tag.title(), tags=tag, payload=1, **options)


def list_incidents():
    return [item["id"] for item in data("inbox")["items"] if item["kind"] != "approval"]


def find_concerns():
    unwell = data("status").get("unwell_tags", [])
    return {tag["tag"]: f"{tag['concern']}: {tag['latest_reason']}" for tag in unwell}


def test_each_kind_of_trouble_has_its_own_line(service, web):
    expected = {
        "poll": "only snooze; no recent success: the export isn't ready",
        "endless": r"\w{8} has been running for",
        "slow": r"\d timed out; no recent success: timed out after 1s",
        "replaced": r"\d cancelled; no recent success: cancelled by",
        "shared": "the last runs on bad have all failed; last completed .*: PermissionError",
        "later": "but none has been run",
    }
    service.start_dashboard()
    for tag in ["poll", "endless", "slow", "replaced", "shared"]:
        start_worker(service, tag, tag)
    start_worker(service, "bad", "shared", env={**os.environ, "BAD_KEY": "1"})
    start_worker(service, "busy", "urgent", "later")
    web.create_tasks([new_task("urgent", priority=5)] * 1000 + [new_task("later", priority=1)])
    web.create_tasks(new_task(tag, max_attempts=100, backoff=0.1) for tag in ["poll", "endless", "slow"])

    explained = set()

    def has_explained_all():
        web.create_task(new_task("replaced", group="chat", replace=True))
        web.create_tasks([new_task("shared", max_attempts=100, backoff=0)] * 20)
        concerns = find_concerns()
        assert "urgent" not in concerns
        explained.update(tag for tag, text in concerns.items() if re.search(expected[tag], text))
        return explained == set(expected)

    eventually(has_explained_all)
    assert re.search(r"\nunwell  endless: \w{8} has been running", on_terminal("status"))
    eventually(lambda: re.search("only snooze.*Recent runs.*urgent.*20 completed", service.page("/")))
    metrics = service.page("/metrics")
    for line in ['unwell{tag="poll"} 1', 'unwell{tag="urgent"} 0', 'recent_runs{tag="urgent",ending="completed"} 20']:
        assert f"agentcoord_tag_{line}\n" in metrics
    assert re.search(r'longest_run_seconds\{tag="endless"\} [1-9]', metrics)
    assert "isn't ready" not in metrics


def test_a_step_before_the_trouble_neither_hides_it_nor_blames_the_only_worker(service, web):
    start_worker(service, "only", "quota", "late")
    web.wait_task(web.create_task("Fine", tags="late", payload=0), timeout=PATIENCE)
    web.create_tasks([new_task("late")] * 6)

    def has_found_both():
        web.create_task(new_task("quota"))
        concerns = find_concerns()
        assert "have all failed" not in concerns.get("late", "")
        return "6 failed" in concerns.get("late", "") and "only snooze" in concerns.get("quota", "")

    eventually(has_found_both)


def test_work_that_is_getting_somewhere_raises_nothing(service, web, agentcoord):
    """Covers pollers, retries that advance, schedules with an excuse, a fleet that's lost at once, and deploys."""
    fleet = [start_worker(service, f"fleet-{number}", "mail") for number in range(3)]
    eventually(lambda: sum(agent["name"].startswith("fleet") for agent in data("agents")["items"]) == 3)
    web.wait_tasks(web.create_tasks([new_task("mail")] * 30), timeout=PATIENCE)
    for worker in fleet:
        worker.kill()

    tags = ["poll", "stepping", "reporting", "flaky", "sleep", "approve", "paused", "mail"]
    worker = start_worker(service, "steady", *tags)
    start_worker(service, "streamer", "endless")
    agentcoord("tasks", "pause", "--tag", "paused")
    for tag in ["sleep", "approve", "paused", "endless"]:
        web.schedule(tag, "* * * * * *", new_task(tag), skip_if_unfinished=True)
    web.create_tasks(new_task(tag, max_attempts=100, backoff=0.2) for tag in ["poll"] * 5 + ["stepping", "reporting"])

    for _ in range(3):
        # Nothing announces that no alarm has gone off, so keep looking for longer than `stuck_after`.
        deadline = time.monotonic() + 8
        while time.monotonic() < deadline:
            web.wait_task(web.create_task(new_task("flaky", backoff=0)), timeout=PATIENCE)
            assert list_incidents() == []
        old, worker = worker, start_worker(service, "steady", *tags)
        old.send_signal(signal.SIGTERM)
        old.wait()
    assert list_incidents() == []
    assert "only snooze" in find_concerns()["poll"]


def test_restarts_do_not_reset_a_failing_tag(service, web, agentcoord):
    def fail(task):
        raise PermissionError("the key was revoked")

    def run_once(handler):
        with CoordinationClient.session("cron") as coord:
            coord.work(handler, "sync", limit=1)

    notifications = service.start_notify()
    task = web.create_task(new_task("sync", max_attempts=100, backoff=0.1))
    eventually(lambda: run_once(fail) or list_incidents() == ["failing:sync"])
    assert f"tasks show {task}" in notifications.get(timeout=PATIENCE)

    agentcoord("tasks", "pause", "--tag", "sync")
    eventually(lambda: list_incidents() == [])
    agentcoord("tasks", "resume", "--tag", "sync")
    assert list_incidents() == ["failing:sync"]
    run_once(lambda task: None)
    assert list_incidents() == []


def test_redis_that_refuses_writes_hides_its_symptoms(service, web):
    service.start_dashboard()
    start_worker(service, "streamer", "endless")
    web.schedule("tick", "* * * * * *", new_task("endless"), skip_if_unfinished=True)
    eventually(lambda: data("tasks", "--status=active")["items"])

    service.redis("config", "set", "min-replicas-to-write", "1")
    eventually(lambda: "silent" in [agent["state"] for agent in data("agents")["items"]])
    assert list_incidents() == ["redis-refuses-writes"]
    assert re.match("read-only +Redis +it refuses writes", on_terminal("status").splitlines()[1])
    assert "agentcoord_redis_refusing_writes 1" in service.page("/metrics")
    service.page("/healthz")

    service.redis("config", "set", "min-replicas-to-write", "0")
    eventually(lambda: list_incidents() == [])


def test_a_full_redis_does_not_blame_the_schedules(service, web):
    web.schedule("tick", "* * * * * *", new_task("tick"))
    service.redis("config", "set", "maxmemory", "1")

    # Nothing announces that no alarm has gone off, so keep looking for longer than `stuck_after`.
    deadline = time.monotonic() + 8
    while time.monotonic() < deadline:
        assert list_incidents() == ["redis-full"]
    service.redis("config", "set", "maxmemory", "0")


def test_lost_data_is_an_incident_that_hides_nothing(service, agentcoord):
    agentcoord("tasks", "add", "Send the invoice")
    assert list_incidents() == []
    service.redis("flushall")
    assert list_incidents() == ["data-lost"]

    with CoordinationClient.session("worker") as coord:
        task = coord.create_task("Send the invoice")
        coord.claim_task().fail("refused", retry=False)
    assert list_incidents() == [task, "data-lost"]
    assert re.match("data lost +Redis", on_terminal("status").splitlines()[1])


def test_looking_for_failed_tasks_mentions_dead_ones(coord, agentcoord):
    assert "dead" not in agentcoord("tasks", "--status=failed")
    coord.claim_task_by_id(coord.create_task("Send", tags="mail", max_attempts=1)).fail("refused")

    assert "add --status dead" in agentcoord("tasks", "--status=failed")
    assert "add --status dead" in agentcoord("tasks", "--status=failed", "--since=1h")
    assert "dead" not in agentcoord("tasks", "--status=failed", "--tag=other")


def test_a_crash_is_only_charged_to_the_tag_that_was_running(service, web):
    web.create_tasks([new_task("late")] * 3)
    web.create_task(new_task("endless"))

    for _ in range(2):
        worker = start_worker(service, "mixed", "late", "endless", "idle")
        eventually(lambda: "3 failed" in find_concerns().get("late", ""))
        eventually(lambda: data("tasks", "--status=active")["items"])
        worker.kill()
        worker.wait()
        eventually(lambda: data("status") and not data("tasks", "--status=active")["items"])

    concerns = find_concerns()
    assert concerns.keys() == {"late", "endless"}
    assert re.search("crashed 2 times.*mixed was lost", concerns["endless"])
    assert re.search("3 failed; .*overloaded", concerns["late"])

    service.start_dashboard()
    unwell, recent_runs = service.page("/").split("Recent runs")
    assert "crashed 2 times" in unwell and "overloaded" in unwell
    assert recent_runs.split("Agents")[0].count("2 crashed") == 1


def test_requested_cancellations_are_no_setback(service, web):
    tag = "plan:pro"
    failing = web.create_tasks([new_task(tag)] * 3)
    for _ in failing:
        web.work(lambda task: task.fail("the model is overloaded", retry=False), tag, limit=1)
    for each in [tag, "mail", "mail", "mail"]:
        web.create_task(new_task(each))
        web.work(lambda task: web.cancel_task(task.id), each, limit=1)
    web.close()

    concerns = find_concerns()
    assert concerns.keys() == {tag}
    assert concerns[tag].endswith("the model is overloaded")


def test_a_program_that_holds_the_database_is_blamed_instead_of_the_workers(home, monkeypatch, agentcoord):
    monkeypatch.setenv("AGENTCOORD_BACKEND", "sqlite")
    agentcoord("tasks", "add", "Create the database")
    [path] = home.parent.rglob("agentcoord.db")

    def age(name):
        os.utime(path.with_name(name), (0, 0))

    with closing(sqlite3.connect(path)) as database:
        database.execute("BEGIN IMMEDIATE")
        assert list_incidents() == []
        age("agentcoord.db-wal")
        assert list_incidents() == ["database-locked"]
        assert "the database is locked" in agentcoord("status")

    age("writer.lock")
    assert list_incidents() == []
