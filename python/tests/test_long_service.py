"""A service's workflows through downtime, a full server, erasure, a restore and an upgrade."""

import json
import re
import socket
import sqlite3
import subprocess
import sys
import time
from contextlib import closing
from pathlib import Path

import pytest
from agentcoord import CoordinationClient, NoMessage
from clients import PATIENCE
from conftest import start_redis

BACKUP_GUIDE = Path(__file__).parents[2] / "docs/guides/backup.md"


class Server:
    """A Redis server that a test has to itself."""

    def __init__(self, directory):
        self.directory = directory
        self.process, self.port = start_redis(directory)

    def stop(self):
        self.process.terminate()
        self.process.wait()

    def start(self):
        self.process, _ = start_redis(self.directory, self.port)

    def run(self, *command):
        return subprocess.check_output(["redis-cli", "-p", str(self.port), *command], text=True).strip()

    def skip_hours(self, hours):
        """Moves the lease clock forward."""
        script = """local state = cmsgpack.unpack(redis.call('HGET', KEYS[1], 'state'))
            state[6][1] = state[6][1] + ARGV[1] * 3600000
            return redis.call('HSET', KEYS[1], 'state', cmsgpack.pack(state))"""
        assert self.run("eval", script, "1", self.run("keys", "*:hot"), str(hours)) == "0"

    def follow_guide(self, word):
        """Runs the block of the backup guide that contains a word."""
        (block,) = (text for text in re.findall(r"```sh\n(.*?)```", BACKUP_GUIDE.read_text(), re.S) if word in text)
        script = block.replace("redis-cli", f"redis-cli -p {self.port}").replace("NAME", "shop")
        subprocess.run(["sh", "-ec", script], cwd=self.directory, check=True)


@pytest.fixture
def server(home, tmp_path_factory, monkeypatch):
    server = Server(tmp_path_factory.mktemp("redis"))
    monkeypatch.setenv("AGENTCOORD_BACKEND", "redis")
    monkeypatch.setenv("AGENTCOORD_NAMESPACE", "shop")
    monkeypatch.setenv("AGENTCOORD_STATE_DIR", str(home / "state"))
    monkeypatch.setenv("AGENTCOORD_REDIS_URL", f"redis://127.0.0.1:{server.port}")
    yield server
    server.stop()


def run_command(*arguments):
    return subprocess.run(["agentcoord", *arguments], capture_output=True, text=True)


def publish(task):
    task.step("customer's plan", str)
    draft = task.step("fetch prices", lambda: "private words " * 1000)
    if task.title == "split":
        task.subtasks("parts", ["part"])
    elif task.title != "part":
        task.approval("publish", "Publish it", payload=draft)


def start_review(title="report"):
    with CoordinationClient.session("writer") as coord:
        task = coord.create_task(title, key=f'"{title}" in €\nprices')
        coord.work(publish, limit=1)
        return task


def assert_only_review_finishes(task):
    with CoordinationClient.session("writer") as coord:
        (request,) = coord.approvals.list()
        coord.approvals.vote(request.id, "approve", by="ada")
        coord.work(publish, limit=1)
        assert [(found.id, found.status) for found in coord.tasks.list()] == [(task, "completed")]


@pytest.mark.parametrize("backend", ["redis", "fallback"])
def test_waits_run_out_while_redis_is_down(server, monkeypatch, backend):
    seconds = 4

    def wait(task):
        if task.title == "sleep":
            task.sleep("embargo", seconds)
        elif task.title == "ask":
            task.approval("publish", "Publish it", expires_in=seconds)
        else:
            with pytest.raises(NoMessage):
                task.receive("reply", timeout=seconds)

    monkeypatch.setenv("AGENTCOORD_BACKEND", backend)
    with CoordinationClient.session("writer") as coord:
        tasks = coord.create_tasks(["sleep", "ask", "receive"])
        coord.work(wait, limit=3)
    server.stop()
    time.sleep(seconds)
    if backend == "redis":
        server.start()

    with CoordinationClient.session("writer") as coord:
        assert [request.status for request in coord.approvals.list()] == ["expired"]
        coord.send_to_task(tasks[2], "too late")
        coord.work(wait, limit=3)
        assert [coord.tasks.get(task).status for task in tasks] == ["completed", "failed", "completed"]


def test_refused_waits_leave_their_slot_to_approved_work(server):
    approved = start_review()
    with CoordinationClient.session("writer") as coord:
        refused = [coord.create_task(title, priority=5) for title in ("another", "split")]
        server.run("config", "set", "maxmemory", "1")
        coord.approvals.vote(coord.approvals.list()[0].id, "approve", by="ada")
        coord.work(publish, limit=3)

        assert coord.tasks.get(approved).status == "completed"
        for task in map(coord.tasks.get, refused):
            assert (task.status, task.attempt) == ("scheduled", 0)
            assert "Redis is too full" in run_command("tasks", "show", task.id).stdout

    server.run("config", "set", "maxmemory", "0")
    server.skip_hours(1)
    with CoordinationClient.session("writer") as coord:
        coord.work(publish, limit=2)
        assert [coord.tasks.get(task).waiting_for.step for task in refused] == ["publish", "parts"]


def test_import_finds_unfinished_tasks_days_later(server, home, agentcoord):
    def import_tasks(*lines):
        (home / "tasks.jsonl").write_text("\n".join(map(json.dumps, lines)))
        preview = json.loads(agentcoord("--json", "tasks", "import", "tasks.jsonl", "--dry-run"))
        report = json.loads(agentcoord("--json", "tasks", "import", "tasks.jsonl"))
        assert preview["data"]["duplicates"] == report["data"]["duplicates"]

    draft = {"title": "draft", "key": "a"}
    import_tasks(draft, {"title": "old chart", "key": "b"})
    server.skip_hours(72)
    import_tasks(draft, {"title": "new chart", "key": "b"}, {"title": "send", "depends_on": ["a", "b"]})

    with CoordinationClient.session("reader") as coord:
        tasks = sorted(coord.tasks.list(), key=lambda task: task.title)
    assert [task.title for task in tasks] == ["draft", "new chart", "old chart", "send"]
    shown = agentcoord("tasks", "show", tasks[-1].id)
    assert [task.id in shown for task in tasks] == [True, True, False, True]


def test_server_without_free_connections_is_reported_as_that(server):
    start_review()
    with socket.create_connection(("127.0.0.1", server.port), timeout=PATIENCE) as only_client:
        only_client.sendall(b"CONFIG SET maxclients 1\r\n")
        assert only_client.recv(5) == b"+OK\r\n"
        status = run_command("status")
    assert status.returncode == 7
    assert "is out of connections" in status.stderr


def test_chosen_task_is_erased_with_everything_it_started(coord, agentcoord):
    def handle(task):
        if task.title == "report":
            task.subtasks("sections", ["split"])
        publish(task)

    report = coord.create_task("report")
    coord.work(handle, limit=5)
    subtask = next(task.id for task in coord.tasks.list() if task.title == "split")
    assert "hasn't finished" in run_command("store", "prune", report).stderr
    assert f"task {report} still needs task {subtask}" in run_command("store", "prune", subtask).stderr

    # Its steps no longer name the first subtasks or the first request.
    agentcoord("tasks", "retry", report, "--from-start")
    coord.work(handle, limit=5)
    other = coord.create_task("other")
    for task in report, other:
        agentcoord("tasks", "cancel", task)

    output = agentcoord("store", "prune", report)
    assert output.startswith("deleted: 5 tasks, 2 approvals")
    assert "audit log keeps" in output
    assert [task.id for task in coord.tasks.list()] == [other]
    assert not coord.approvals.list()


def test_erased_text_is_gone_from_the_state_directory(home):
    def is_on_disk():
        return subprocess.run(["grep", "-rq", "private remark", home], check=False).returncode == 0

    with CoordinationClient.session("amber", backend="sqlite", state_dir=home / "state") as coord:
        task_id = coord.create_task("report", payload="private remark")
        coord.work(lambda task: task.step("quote", str, task.payload), limit=1)
        assert is_on_disk()

        assert run_command("--state-dir", home / "state", "store", "prune", task_id).returncode == 0
        assert not is_on_disk()


def test_erasing_during_a_backup_says_that_the_text_is_still_on_disk(home):
    options = ["--backend", "sqlite", "--state-dir", home / "state"]
    task_id = run_command(*options, "tasks", "add", "report").stdout.split()[0]
    run_command(*options, "tasks", "cancel", task_id)

    (database,) = (home / "state").rglob("agentcoord.db")
    with closing(sqlite3.connect(database)) as backup:
        backup.executescript("BEGIN; SELECT * FROM sqlite_schema")
        pruned = run_command(*options, "store", "prune", task_id)

    assert pruned.returncode == 0
    assert "until it's overwritten: another process is using the database" in pruned.stderr


def test_advice_for_erasing_a_dependency_that_never_completed_works(coord, agentcoord):
    draft = coord.create_task("draft")
    send = coord.create_task("send", depends_on=draft)
    coord.cancel_task(draft)
    assert "; cancel it, then delete both" in run_command("store", "prune", draft).stderr

    coord.cancel_task(send)
    assert "; delete both together" in run_command("store", "prune", draft).stderr
    assert agentcoord("store", "prune", draft, send).startswith("deleted: 2 tasks")


def run_sql(database, statement):
    """Uses another process, because closing the file in this one would release the library's locks."""
    program = "import sqlite3, sys; sqlite3.connect(sys.argv[1], timeout=60).execute(sys.argv[2])"
    subprocess.run([sys.executable, "-c", program, database, statement], check=True)


def test_erased_text_does_not_stay_in_the_database_file(home, agentcoord):
    task = start_review()
    (database,) = home.parent.rglob("agentcoord.db")
    agentcoord("tasks", "cancel", task)
    agentcoord("store", "prune", task)
    run_sql(database, "PRAGMA wal_checkpoint(TRUNCATE)")
    assert database.read_bytes().count(b"private words") == 0


def test_guide_restores_a_shared_server(server):
    task = start_review()
    server.run("config", "set", "repl-diskless-sync-delay", "0")
    server.follow_guide("--rdb")
    start_review("lost")

    server.stop()
    server.follow_guide("appendonlydir")
    for _ in range(2):
        server.stop()
        server.start()
    assert_only_review_finishes(task)


def test_guide_restores_sqlite_and_leaves_other_keys_in_redis(server, home, agentcoord, monkeypatch):
    monkeypatch.setenv("AGENTCOORD_BACKEND", "fallback")
    server.run("set", "prices", "ours")
    task = start_review()
    database = home / "state/namespaces/shop/agentcoord.db"
    agentcoord("store", "use", "sqlite")
    run_sql(database, "VACUUM INTO 'backup.db'")
    agentcoord("store", "use", "redis")
    start_review("lost")

    agentcoord("store", "use", "sqlite")
    for file in database.parent.glob("agentcoord.db*"):
        file.unlink()
    (home / "backup.db").rename(database)
    agentcoord("status")
    assert "docs/guides/backup.md" in run_command("store", "use", "redis").stderr
    server.follow_guide("unlink")
    agentcoord("store", "use", "redis")

    assert server.run("get", "prices") == "ours"
    assert_only_review_finishes(task)


def test_json_file_that_does_not_parse_is_warned_about(home):
    (home / "job.json").write_text('\n// The job\n{"pages": 3}')
    added = run_command("tasks", "add", "job", "--payload", "@job.json")
    assert added.returncode == 0
    assert "`job.json` is not valid JSON (expected value at line 2 column 1)" in added.stderr
    assert "JSON" not in run_command("tasks", "add", "job", "--payload-text", "@job.json").stderr


def test_broken_json_file_is_named_in_the_error(home):
    Path("job.json").write_text('{"pages": 3,}')
    added = run_command("tasks", "add", "job", "--payload", "@job.json")
    assert "`job.json` is not valid JSON" in added.stderr
    assert "--payload-text @job.json" in added.stderr


def test_json_file_may_start_with_a_byte_order_mark(coord, agentcoord, tmp_path):
    (tmp_path / "job.json").write_text('{"pages": 3}', encoding="utf-8-sig")
    agentcoord("tasks", "add", "job", "--payload", f"@{tmp_path / 'job.json'}")
    assert coord.claim_task().payload == {"pages": 3}


def test_adding_with_the_key_of_an_erased_task_says_why_nothing_happens(home, agentcoord):
    task = agentcoord("tasks", "add", "Report", "--key", "report").split()[0]
    agentcoord("tasks", "cancel", task)
    assert "key still prevents a duplicate" in agentcoord("store", "prune", task)
    assert "use --rerun" in run_command("tasks", "add", "Report", "--key", "report").stderr
