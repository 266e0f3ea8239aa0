"""Rust, Python and CLI workers share a queue while they read their repository, fork, are signalled and are killed.

Everyone appends to one log:

    created ID                   a task was acknowledged
    enter WORKER PATH TOKEN      a worker has the lock on PATH
    exit WORKER PATH TOKEN       and is about to release it
    stopping WORKER              it's about to get a signal, and may lose its locks from then on
    failed WORKER ERROR          a forked child couldn't use its own session

AGENTCOORD_TEST_SEED picks the seed, and AGENTCOORD_TEST_SIZE=full runs ten times as many tasks.
"""

import contextlib
import json
import os
import random
import signal
import sqlite3
import subprocess
import sys
import time
from pathlib import Path

import pytest
from clients import PATIENCE
from seeds import first_seed

SEED = first_seed(1)
TASKS = 1200 if os.environ.get("AGENTCOORD_TEST_SIZE") == "full" else 120
BATCH = 10
PATHS = ["a.py", "b.py", "c.py"]

TARGET = Path(__file__).parents[2] / os.environ.get("CARGO_TARGET_DIR", "target")
RUST_WORKER = TARGET / "debug/examples/unruly_worker"
PYTHON_WORKER = Path(__file__).with_name("programs") / "unruly_worker.py"
CLI_COMMAND = """
case $AGENTCOORD_TASK in *'"title":"endless"'*) exec sleep 600; esac
payload=$(echo "$AGENTCOORD_TASK" | grep -o '{"number":[^}]*}')
path=$(echo "$payload" | grep -o '[a-z]*[.]py')
agentcoord locks run "$path" -- sh -c '
    echo "enter $0 $1 $AGENTCOORD_FENCING_TOKEN" >> "$2"
    sleep 0.01
    echo "exit $0 $1 $AGENTCOORD_FENCING_TOKEN" >> "$2"' "$0" "$path" "$1" && echo "$payload"
"""


@pytest.fixture(autouse=True)
def rust_workers():
    # Building them here would make each of pytest's processes wait for cargo's lock.
    assert RUST_WORKER.exists(), "run `cargo build --workspace --examples` first"


class Crew:
    """One running worker of each kind."""

    def __init__(self, log, rng):
        self.log = log
        self.rng = rng
        self.started = []
        self.running = {}

    def start(self, kind):
        name = f"{kind}-{len(self.started)}"
        arguments = [name, str(self.rng.getrandbits(32)), self.log]
        if kind == "rust":
            command = [RUST_WORKER, *arguments]
        elif kind == "python":
            command = [sys.executable, PYTHON_WORKER, *arguments]
        else:
            options = ["--tag", "work", "--concurrency", "2", "--result"]
            command = ["agentcoord", "tasks", "work", *options, "--", "sh", "-c", CLI_COMMAND, name, self.log]

        worker = subprocess.Popen(command, stdin=subprocess.DEVNULL, start_new_session=True)
        self.started.append(worker)
        self.running[kind] = (name, worker)

    def assert_running(self):
        for name, worker in self.running.values():
            assert worker.poll() is None, f"{name} exited by itself, with seed {SEED}"

    def disturb_one(self):
        """Pauses a worker, or stops it and starts another. Its forked children keep running."""
        self.assert_running()
        kind = self.rng.choice(sorted(self.running))
        name, worker = self.running[kind]

        sent = self.rng.choice([signal.SIGSTOP, signal.SIGKILL, signal.SIGKILL, signal.SIGTERM, signal.SIGINT])
        if sent == signal.SIGSTOP:
            worker.send_signal(sent)
            time.sleep(self.rng.random() / 5)
            worker.send_signal(signal.SIGCONT)
            return

        with self.log.open("a") as log:
            print("stopping", name, file=log)
        worker.send_signal(sent)
        self.start(kind)

    def kill_all(self):
        for worker in self.started:
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.killpg(worker.pid, signal.SIGKILL)
            worker.wait()


@pytest.fixture(params=["sqlite", "redis", "fallback"])
def repository(home, request, monkeypatch):
    """A git repository on SQLite, on Redis, and on Redis with SQLite as its fallback."""
    subprocess.run(["git", "init", "--quiet", "--template="], check=True)
    monkeypatch.setenv("AGENTCOORD_BACKEND", request.param)
    if request.param != "sqlite":
        monkeypatch.setenv("AGENTCOORD_REDIS_URL", f"redis://127.0.0.1:{request.getfixturevalue('redis')}")
        monkeypatch.setenv("AGENTCOORD_NAMESPACE", home.parent.name)
    return home


def assert_one_holder_at_a_time(lines):
    """Checks that each holder has a higher token than the last, and is still the latest one when it exits."""
    stopping, latest = set(), {}
    for number, (event, worker, *rest) in enumerate(lines, 1):
        assert event != "failed", f"{worker}: {' '.join(rest)}"
        if event == "stopping":
            stopping.add(worker)
        if event not in ("enter", "exit") or worker in stopping:
            continue

        path, token = rest[0], int(rest[1])
        is_alone = token > latest.get(path, 0) if event == "enter" else token == latest[path]
        assert is_alone, f"{path} has two holders in line {number} of the log, with seed {SEED}"
        latest[path] = token


def test_no_lock_has_two_holders_and_no_task_is_lost(repository, agentcoord):
    def data(*arguments):
        return json.loads(agentcoord("--json", *arguments))["data"]

    def add_task(*arguments):
        return data("tasks", "add", "--tag", "work", *arguments)["task"]["id"]

    def count(*statuses):
        return sum(data("tasks", "list", "--tag", "work", "--status", status)["total"] for status in statuses)

    def wait_until(is_met):
        deadline = time.monotonic() + PATIENCE
        while not is_met():
            crew.assert_running()
            assert time.monotonic() < deadline, f"the workers are stuck, with seed {SEED}"
            # A task that was running during three kills is dead, but not lost.
            if count("dead"):
                agentcoord("tasks", "retry", "--dead")
            time.sleep(0.05)

    rng = random.Random(SEED)
    log = repository.with_name("log")
    log.touch()
    payloads, cancelled = {}, []

    crew = Crew(log, rng)
    try:
        crew.start("rust")
        crew.start("python")

        for first in range(0, TASKS, BATCH):
            # The CLI worker reads nothing, so its locks on the database would cover for any that the others lose.
            if first == TASKS // 2:
                crew.start("cli")

            endless = add_task("endless")
            for number in range(first, first + BATCH):
                payload = {"number": number, "path": rng.choice(PATHS)}
                text = json.dumps(payload, separators=(",", ":"))
                payloads[add_task("edit", "--payload", text)] = payload
            agentcoord("tasks", "cancel", endless)
            cancelled.append(endless)

            crew.disturb_one()
            wait_until(lambda: count("completed") >= len(payloads) - BATCH)

        wait_until(lambda: count("completed") == TASKS)
    finally:
        crew.kill_all()

    lines = [line.split() for line in log.read_text().splitlines()]
    assert_one_holder_at_a_time(lines)
    assert {line[1].split("-")[0] for line in lines if line[0] == "exit"} == {"rust", "python", "cli"}

    for task in (line[1] for line in lines if line[0] == "created"):
        assert data("tasks", "show", task)["task"]["status"] == "pending"
    for task in cancelled:
        assert data("tasks", "show", task)["task"]["status"] == "cancelled"
    for task, payload in payloads.items():
        assert data("tasks", "show", task)["task"]["result"] == payload

    [database] = repository.rglob("agentcoord.db")
    with contextlib.closing(sqlite3.connect(database)) as connection:
        assert connection.execute("PRAGMA integrity_check").fetchall() == [("ok",)]


def batch_command(kind, mode):
    """A worker that stops when the queue is empty. It can `hang` in its task, take a `lock` first, or just `work`."""
    if kind == "rust":
        return [RUST_WORKER.with_name("restarted_worker"), mode]
    if kind == "python":
        return [sys.executable, PYTHON_WORKER.with_name("restarted_worker.py"), mode]

    lock = "agentcoord locks run a.py --wait 0s --"
    first = f"{lock} true &&" if mode == "lock" else ""
    return ["sh", "-c", f"{first} exec agentcoord tasks work --tag work --until-empty -- {lock} true"]


@pytest.mark.parametrize("kind", ["rust", "python", "cli"])
def test_restarted_program_is_never_refused_by_its_dead_self(repository, agentcoord, kind):
    running = repository / "running"
    # Nothing else is running, so there's no leader that could have noticed the crash.
    for mode in ["lock", "work"] * (TASKS // 60):
        task = agentcoord("tasks", "add", "edit", "--tag", "work", "-o", "id").strip()
        running.unlink(missing_ok=True)
        # The commands of a killed CLI worker would outlive it for a moment, and still hold their lock.
        killed = subprocess.Popen(batch_command("python" if kind == "cli" else kind, "hang"))
        while not running.exists():
            assert killed.poll() is None
            time.sleep(0.01)
        killed.kill()

        subprocess.run(batch_command(kind, mode), check=True, timeout=PATIENCE)
        killed.wait()

        shown = json.loads(agentcoord("--json", "tasks", "show", task))["data"]["task"]
        assert shown["status"] == "completed"
