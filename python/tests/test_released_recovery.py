"""A release's backups can be restored, and nothing is lost if it stopped before or during a failover."""

import shutil
import sqlite3
import subprocess
import sys
import tempfile
from contextlib import closing

import pytest
from agentcoord import CoordinationClient
from operations import data
from recordings import BACKENDS, COMPAT, RELEASES_SINCE_PARKING, choose_workspace, finish, restore, restore_redis

pytestmark = pytest.mark.parametrize("release", RELEASES_SINCE_PARKING)

# The phases of `journaled_work.py` in which each order is charged and packed.
JOURNALED_ORDERS = {
    "replicated": ("start", "journal"),
    "journaled": ("journal", "journal"),
    "interrupted": ("journal", "finish"),
}
ORDERS = {"journaled": JOURNALED_ORDERS, "failed-over": {**JOURNALED_ORDERS, "failed-over": ("outage", "outage")}}


@pytest.mark.parametrize("backend", BACKENDS)
def test_a_backup_of_a_running_workflow_continues_after_its_last_step(release, backend, home, monkeypatch):
    with restore(release, "backup", backend, home, monkeypatch) as coord:
        [task] = coord.tasks.list()

        assert finish("data/backed_up.py") == ["archive"]
        assert coord.tasks.get(task.id).result == ["add up at start", "archive at finish"]
        assert coord.list_locks() == []
        assert coord.audit.verify().is_valid
        assert "The year is over" in [entry.reason for entry in coord.audit.read()]


def restore_state_directory(recorded, home, monkeypatch):
    """The directory keeps its id, as if it had never moved, so it still owns its namespace in Redis."""
    state = home / "state"

    # Let a program record this machine and location in the `host` file. Once it has exited, nothing writes there.
    choose_workspace("sqlite", home, monkeypatch)
    program = "import agentcoord; agentcoord.CoordinationClient.session('mover').close()"
    subprocess.run([sys.executable, "-c", program], check=True)
    _, location = (state / "host").read_text().split(" ", 1)

    shutil.rmtree(state)
    shutil.copytree(recorded, state)
    (state / "host").write_text(f"{(recorded / 'host').read_text().strip()} {location}")
    for path in [state, *state.rglob("*")]:
        path.chmod(0o700 if path.is_dir() else 0o600)
    choose_workspace("fallback", home, monkeypatch)


def finish_orders(orders):
    with CoordinationClient.session("reviewer") as coord:
        ids = {task.title: task.id for task in coord.tasks.list()}
        assert ids.keys() == orders.keys()
        for task_id in ids.values():
            coord.send_to_task(task_id, "Main Street")

        assert finish("data/journaled_work.py") == sorted(["pack interrupted", *(f"ship {name}" for name in orders)])
        for name, (charged, packed) in orders.items():
            result = [f"charge at {charged}", f"pack at {packed}", name * 300, "Main Street", "ship at finish"]
            assert coord.tasks.get(ids[name]).result == result

        assert coord.audit.verify().is_valid
        assert "First come, first served" in [entry.reason for entry in coord.audit.read()]


def test_the_replica_lacks_the_work_that_was_journaled(release):
    """Otherwise, the other tests would pass without a journal."""
    replica = COMPAT / "data" / release / "failover/journaled/namespaces/shop/agentcoord.db"

    with closing(sqlite3.connect(f"{replica.as_uri()}?immutable=1", uri=True)) as database:
        assert database.execute("SELECT count(*) FROM task").fetchone() == (1,)


@pytest.mark.parametrize("state", ORDERS)
def test_sqlite_has_all_the_work_while_redis_is_down(release, state, home, monkeypatch):
    restore_state_directory(COMPAT / "data" / release / "failover" / state, home, monkeypatch)

    with tempfile.TemporaryDirectory() as empty:
        monkeypatch.setenv("AGENTCOORD_REDIS_URL", f"unix://{empty}/redis.sock")
        finish_orders(ORDERS[state])


@pytest.mark.parametrize("snapshot", ["outdated", "current"])
@pytest.mark.parametrize("state", ORDERS)
def test_redis_gets_all_the_work_when_it_returns(release, state, snapshot, home, monkeypatch, agentcoord):
    recorded = COMPAT / "data" / release / "failover"
    restore_state_directory(recorded / state, home, monkeypatch)

    with restore_redis(recorded / f"{snapshot}.rdb", monkeypatch):
        # If the workspace was still on Redis, this notices the restart, and fails over.
        agentcoord("status")
        agentcoord("store", "use", "redis")
        finish_orders(ORDERS[state])

        assert data("store")["engine"] == "redis"
