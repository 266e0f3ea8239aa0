"""Common recipes work, and the example survives failures."""

import os
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timezone
from itertools import pairwise
from pathlib import Path

import pytest
from agentcoord import CoordinationClient, Event, Snooze
from clients import PATIENCE
from conftest import start_redis
from operations import eventually
from worker_command import serving

ROOT = Path(__file__).parents[2]

# The worker runs in the background while the tasks are created.
ASYNCIO_PROGRAM = """
import asyncio

from agentcoord import NewTask, aio


async def count_words(task: aio.Task) -> int:
    if "total" in task.tags:
        return sum(outcome.result() for outcome in await task.dependency_results())
    return len(task.payload.split())


async def main() -> None:
    texts = ["one fish", "two fish red fish", "blue fish"]

    async with aio.CoordinationClient.session("planner") as coord:
        stop = asyncio.Event()
        worker = asyncio.create_task(coord.work(count_words, ["count", "total"], concurrency=8, until=stop))

        counts = await coord.create_tasks(NewTask("Count words", tags="count", payload=text) for text in texts)
        total = await coord.create_task("Add up the counts", tags="total", depends_on=counts)
        outcome = await coord.wait_task(total, timeout=60)
        print(outcome.result())  # 8

        stop.set()
        await worker


asyncio.run(main())
"""


def test_an_asyncio_worker_runs_in_the_background(workspace):
    done = subprocess.run([sys.executable, "-W", "error", "-c", ASYNCIO_PROGRAM], capture_output=True, text=True)

    assert (done.stdout, done.stderr) == ("8\n", "")


def test_a_claimed_task_completes_when_its_block_exits(coord):
    created = coord.create_task("Update the changelog", tags="docs")

    with coord.claim_task("docs", wait=PATIENCE) as task:
        assert task.title == "Update the changelog"

    assert coord.tasks.get(created).status == "completed"


def test_a_rate_limited_task_keeps_its_attempts(coord):
    responses = iter([429, 429, 429, 200])

    def summarize(task):
        with coord.semaphore("model", 4):
            status = next(responses)
        if status == 429:
            raise Snooze(0.05, "the provider responded with 429")
        return f"done on attempt {task.attempt}"

    summary = coord.create_task("Summarize the report", tags="llm")
    coord.work(summarize, "llm", until_empty=True)

    assert coord.wait_task(summary).result() == "done on attempt 1"


def test_views_show_what_happened(coord):
    rotation = coord.create_task("Rotate signing keys", tags="backend")
    coord.work(lambda task: {"rotated": 3}, "backend", until_empty=True)
    coord.cancel_task(coord.create_task("Rewrite everything"), "out of scope")
    coord.log_decision("deployment", "Backend v2.0", "All tests pass")

    assert [task.title for task in coord.tasks.list(status="cancelled")] == ["Rewrite everything"]
    assert coord.tasks.get(rotation).result == {"rotated": 3}
    assert coord.agents.hung(threshold=300) == []
    assert coord.audit.verify().is_valid


def test_events_say_who_made_a_change(coord):
    with coord.events() as events:
        coord.create_task("Check the logs")
        created = next(event for event in events if isinstance(event, Event) and event.verb == "task/create")

    assert created.by == "agent:amber"


def schedule(coord, name, period, stop):
    """Creates one task per period. Every process computes the same key, so several can run this at once."""
    while not stop.is_set():
        due = datetime.fromtimestamp((time.time() // period + 1) * period, timezone.utc)
        coord.create_task(name, tags=name, not_before=due, key=f"{name}/{due.isoformat()}")
        stop.wait(due.timestamp() - time.time())


def test_several_schedulers_create_one_task_per_period(workspace):
    stop = threading.Event()

    def run_scheduler():
        with CoordinationClient.session("scheduler") as coord:
            schedule(coord, "triage", 0.125, stop)

    with CoordinationClient.session("worker") as coord, ThreadPoolExecutor() as pool:
        schedulers = [pool.submit(run_scheduler) for _ in range(3)]
        try:
            coord.work(lambda task: None, "triage", limit=3)
        finally:
            stop.set()
        for scheduler in schedulers:
            scheduler.result()

        runs = sorted(coord.tasks.list(status="completed"), key=lambda run: run.created_at)

    due = [datetime.fromisoformat(run.key.removeprefix("triage/")) for run in runs]
    assert len(runs) == 3
    assert all(earlier != later for earlier, later in pairwise(sorted(due)))
    assert all(run.finished_at >= start for run, start in zip(runs, due, strict=True))


@pytest.mark.parametrize("backend", ["sqlite", "redis"])
def test_the_example_survives_a_killed_worker_and_a_failover(home, tmp_path, monkeypatch, agentcoord, backend):
    server = None
    if backend == "redis":
        server, port = start_redis(tmp_path)
        monkeypatch.setenv("AGENTCOORD_REDIS_URL", f"redis://127.0.0.1:{port}")
    else:
        monkeypatch.setenv("AGENTCOORD_BACKEND", "sqlite")

    monkeypatch.setenv("PYTHONPATH", str(ROOT / "examples"), prepend=os.pathsep)
    with CoordinationClient.session("observer") as coord:
        # Without permits the workers can't finish, so they're sure to be in the middle of their tasks.
        permits = [coord.semaphore("model", 4).acquire() for _ in range(4)]
        command = [sys.executable, ROOT / "examples/review_digest.py"]
        planner = subprocess.Popen(command, stdout=subprocess.PIPE, text=True, start_new_session=True)
        try:
            with serving("review_digest"):
                eventually(lambda: coord.tasks.list(status="claimed"))
                eventually(lambda: coord.tasks.list(status="blocked"))
            if server:
                assert "backend redis" in agentcoord("status")
                server.kill()
            for permit in permits:
                permit.release()

            with serving("review_digest", "--concurrency", "6"):
                agentcoord("approve", planner.stdout.readline().split()[-1])
            output, _ = planner.communicate(timeout=PATIENCE)
        finally:
            if planner.poll() is None:
                os.killpg(planner.pid, signal.SIGKILL)
            if server:
                server.kill()
                server.wait()

        assert planner.returncode == 0
        assert output.splitlines() == [f"{product}: 4 of 6 positive" for product in ["kettle", "lamp", "toaster"]]
        assert [task.status for task in coord.tasks.list()] == ["completed"] * 19
        assert any(
            attempt.crashed for task in coord.tasks.list() for attempt in coord.tasks.get(task.id).failed_attempts
        )
        assert "backend sqlite" in agentcoord("status")
