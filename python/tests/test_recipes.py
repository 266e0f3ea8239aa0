"""The guide's programs print what their comments say, and the example survives failures."""

import os
import re
import shlex
import signal
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from itertools import pairwise
from pathlib import Path

import pytest
from agentcoord import CoordinationClient
from conftest import start_redis

ROOT = Path(__file__).parents[2]
BLOCKS = re.findall(r"```python\n(.*?)```", (ROOT / "docs/guides/python.md").read_text(), re.DOTALL)
PATIENCE = 60


def block_with(text):
    [block] = [block for block in BLOCKS if text in block]
    return block


def promised_output(block):
    return re.findall(r"print\(.*\)  # (.*)", block)


def test_the_guide_prints_what_its_comments_say(home, agentcoord, capsys):
    variables = {}
    for block in BLOCKS:
        if "from agents import" in block:
            continue
        exec(block, variables)

        output = capsys.readouterr().out.splitlines()
        if "agentcoord approve" in block:
            agentcoord(*shlex.split(output[0])[1:])
        else:
            assert output == promised_output(block)
    variables["coord"].close()


@pytest.mark.parametrize("marker", ["def handle(", "async def main("])
def test_the_complete_programs_run_on_their_own(home, marker):
    done = subprocess.run([sys.executable, "-W", "error", "-c", block_with(marker)], capture_output=True, text=True)

    assert (done.stdout, done.stderr) == ("8\n", "")


def test_several_schedulers_create_one_task_per_period(workspace):
    recipe = {"CoordinationClient": CoordinationClient, "threading": threading}
    exec(block_with("def schedule("), recipe)
    stop = threading.Event()

    def run_scheduler():
        with CoordinationClient.session("scheduler") as coord:
            recipe["schedule"](coord, "triage", 0.125, stop)

    with CoordinationClient.session("worker") as coord, ThreadPoolExecutor() as pool:
        schedulers = [pool.submit(run_scheduler) for _ in range(3)]
        try:
            coord.work(lambda task: None, "triage", limit=3)
        finally:
            stop.set()
        for scheduler in schedulers:
            scheduler.result()

        runs = sorted(coord.tasks.list(status="completed"), key=lambda run: run.created_at)

    due = [recipe["datetime"].fromisoformat(run.key.removeprefix("triage/")) for run in runs]
    assert len(runs) == 3
    assert all(earlier != later for earlier, later in pairwise(sorted(due)))
    assert all(run.finished_at >= time for run, time in zip(runs, due, strict=True))


def kill_while_it_has_a_task(coord, name, pid):
    with coord.events(since=0) as events:
        while events.next(PATIENCE):
            if coord.tasks.list(status="claimed", claimed_by=name):
                os.kill(pid, signal.SIGKILL)
                return
    pytest.fail(f"{name} never claimed a task")


@pytest.mark.parametrize("backend", ["sqlite", "redis"])
def test_the_example_survives_a_killed_worker_and_a_failover(home, tmp_path, monkeypatch, agentcoord, backend):
    server = None
    if backend == "redis":
        server, port = start_redis(tmp_path)
        monkeypatch.setenv("AGENTCOORD_REDIS_URL", f"redis://127.0.0.1:{port}")
    else:
        monkeypatch.setenv("AGENTCOORD_BACKEND", "sqlite")

    with CoordinationClient.session("observer") as coord:
        # Without permits the workers can't finish, so they're sure to be in the middle of their tasks.
        permits = [coord.semaphore("model", 4).acquire() for _ in range(4)]
        command = [sys.executable, ROOT / "examples/review_digest.py"]
        planner = subprocess.Popen(command, stdout=subprocess.PIPE, text=True, start_new_session=True)
        try:
            pids = [int(pid) for pid in re.findall(r"\d+", planner.stdout.readline())]
            kill_while_it_has_a_task(coord, "worker-1", pids[0])
            if server:
                assert "backend redis" in agentcoord("status")
                server.kill()
            for permit in permits:
                permit.release()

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
