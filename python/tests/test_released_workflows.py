"""Workflows that a release left waiting resume and finish, without repeating a call or a request."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from agentcoord import CoordinationClient
from clients import PATIENCE
from conftest import free_port

DATA = Path(__file__).parents[2] / "compat/data"
RELEASES = ["6c188831"]


@pytest.fixture(params=["sqlite", "redis"])
def restored(request, release, home, monkeypatch):
    recorded = DATA / release / "workflows"
    monkeypatch.setenv("AGENTCOORD_BACKEND", request.param)
    monkeypatch.setenv("AGENTCOORD_NAMESPACE", "shop")
    monkeypatch.setenv("AGENTCOORD_STATE_DIR", str(home / "state"))

    if request.param == "sqlite":
        for directory in ("state", "state/namespaces", "state/namespaces/shop"):
            (home / directory).mkdir(mode=0o700)
        shutil.copy(recorded / "agentcoord.db", home / "state/namespaces/shop")
        yield
        return

    # The other tests' server has an append-only file, and would ignore a snapshot.
    shutil.copy(recorded / "dump.rdb", home)
    port = free_port()
    monkeypatch.setenv("AGENTCOORD_REDIS_URL", f"redis://127.0.0.1:{port}")
    command = ["redis-server", "--port", str(port), "--bind", "127.0.0.1", "--dir", home]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as server:
        assert any("Ready to accept connections" in line for line in server.stdout)
        yield
        server.kill()


@pytest.mark.parametrize("release", RELEASES)
def test_waiting_workflows_finish(restored):
    with CoordinationClient.session("reviewer") as coord:
        tasks = {task.title: task for task in coord.tasks.list() if task.parent_id is None}
        # The sleep may have ended already.
        waits = {title: task.waiting_for.step for title, task in tasks.items() if title != "remind"}
        assert waits == {"publish": "review", "bill": "credit", "refund": "half", "research": "topics"}

        for request in coord.approvals.list():
            if request.status == "pending":
                coord.approvals.vote(request.id, "approve", by="ada")
        command = [sys.executable, DATA / "waiting_workflows.py", "finish"]
        calls = subprocess.check_output(command, text=True, timeout=PATIENCE)

        assert sorted(calls.split()) == ["publish", "refund", "remind", "ship", "tides"]
        assert {title: coord.wait_task(task.id).result() for title, task in tasks.items()} == {
            "publish": ["draft at start", "publish at finish"],
            "bill": ["invoice at start", "ship at finish"],
            "refund": ["too much", "refund at finish"],
            "research": ["wind at start", "tides at finish"],
            "remind": ["invite at start", "remind at finish"],
        }
