"""Restores the workspaces that `compat/data/write-workflows.sh` has recorded."""

import shutil
import sqlite3
import subprocess
import sys
import tempfile
from contextlib import closing, contextmanager
from pathlib import Path

from agentcoord import CoordinationClient
from clients import PATIENCE

COMPAT = Path(__file__).parents[2] / "compat"
BACKENDS = ["sqlite", "redis"]
RELEASES = ["6c188831", "16cd14c2", "0e3c8a75", "6d425f0a", "dc82d086"]
# These also have `typed-workflows`, `flow-control` and `agents`. The first release only has `workflows`.
RELEASES_SINCE_FLOW_CONTROL = RELEASES[1:]
# These also have `definitions`, `shapes`, `groups`, `streams`, `sections` and `agent-outputs`.
RELEASES_SINCE_DEFINITIONS = RELEASES[2:]
RELEASES_SINCE_STATES = RELEASES[3:]
# These have every sample.
RELEASES_SINCE_PARKING = RELEASES[4:]


@contextmanager
def restore(release, sample, backend, home, monkeypatch):
    """Makes a copy of a sample the current workspace, and yields a session in it."""
    recorded = COMPAT / "data" / release / sample
    choose_workspace(backend, home, monkeypatch)

    serve = restore_sqlite(recorded, home) if backend == "sqlite" else restore_redis(recorded / "dump.rdb", monkeypatch)
    with serve:
        # Opening a session only converts a workspace that isn't shared.
        if backend == "redis":
            subprocess.run(["agentcoord", "store", "upgrade"], stdout=subprocess.DEVNULL, check=True)
        with CoordinationClient.session("reviewer") as coord:
            yield coord


def choose_workspace(backend, home, monkeypatch):
    monkeypatch.setenv("AGENTCOORD_BACKEND", backend)
    monkeypatch.setenv("AGENTCOORD_NAMESPACE", "shop")
    monkeypatch.setenv("AGENTCOORD_STATE_DIR", str(home / "state"))
    # The recording will outlive the default retention.
    monkeypatch.setenv("AGENTCOORD_RETENTION", "3650d")


@contextmanager
def restore_sqlite(recorded, home):
    for directory in ("state", "state/namespaces", "state/namespaces/shop"):
        (home / directory).mkdir(mode=0o700)
    copy = shutil.copy(recorded / "agentcoord.db", home / "state/namespaces/shop")

    # In a new epoch, the time since the recording doesn't count as lease time. Restarting Redis has the same effect.
    with closing(sqlite3.connect(copy)) as database, database:
        database.execute("UPDATE mode SET epoch = epoch + 1")
    yield


@contextmanager
def restore_redis(snapshot, monkeypatch):
    """The other tests' server has an append-only file, and would ignore a snapshot, so this starts another."""
    # A test's own directory may be too long for a socket's path.
    with tempfile.TemporaryDirectory() as directory:
        shutil.copy(snapshot, f"{directory}/dump.rdb")
        monkeypatch.setenv("AGENTCOORD_REDIS_URL", f"unix://{directory}/redis.sock")
        command = ["redis-server", "--port", "0", "--unixsocket", f"{directory}/redis.sock", "--dir", directory]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as server:
            try:
                assert any("ready to accept connections" in line.lower() for line in server.stdout)
                yield
            finally:
                server.kill()


def approve_all(coord):
    for request in coord.approvals.list(status="pending"):
        coord.approvals.vote(request.id, "approve", by="ada")


def finish(program):
    """Runs a program in `compat/` that finishes a sample's tasks, and returns the calls that it has made, sorted."""
    output = subprocess.check_output([sys.executable, COMPAT / program, "finish"], text=True, timeout=PATIENCE)
    return sorted(output.splitlines())
