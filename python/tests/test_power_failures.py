"""What survives a power failure, and who waits for the disk. `programs/disk.c` keeps a copy of what has been synced."""

import json
import os
import random
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest
import requests
from conftest import start_redis
from ports import free_port
from seeds import first_seed

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="the disk is a preloaded library")

PROGRAMS = Path(__file__).parent / "programs"


class Machine:
    """Runs processes on a disk that can lose power."""

    def __init__(self, home, library):
        self.home = home
        self.disk = home.parent / "disk"
        self.environment = {"LD_PRELOAD": str(library), "DISK": str(self.disk)}
        self.processes = []

    def files(self):
        return [*self.home.rglob("agentcoord.db"), *self.home.rglob("*.db-wal"), *self.home.rglob("journals/*")]

    def boot(self):
        """Counts everything so far as being on the disk."""
        shutil.rmtree(self.disk, ignore_errors=True)
        self.disk.mkdir()
        (self.disk / "syncs").touch()
        for file in self.files():
            shutil.copy(file, self.disk)

    def start(self, *command, stdout=subprocess.PIPE, **variables):
        environment = os.environ | self.environment | variables
        self.processes.append(
            subprocess.Popen(command, stdin=subprocess.PIPE, stdout=stdout, text=True, env=environment)
        )
        return self.processes[-1]

    def start_python(self, code, **variables):
        """Starts a program that never closes its session, since the last one to close the database may sync it."""
        start = "import agentcoord, os\ncoord = agentcoord.CoordinationClient.session(f'p{os.getpid()}')"
        return self.start(sys.executable, "-uc", f"{start}\n{code}\nos._exit(0)", **variables)

    def python(self, code, **variables):
        return finish(self.start_python(code, **variables))

    def command(self, *arguments, stdin=None, **variables):
        return finish(self.start("agentcoord", *arguments, **variables), stdin)

    def edit(self, session, file):
        """Runs the hook that comes before a coding agent's edit."""
        event = {"hook_event_name": "PreToolUse", "session_id": session, "cwd": str(self.home), "tool_name": "Edit"}
        event["tool_input"] = {"file_path": str(self.home / file)}
        return self.command("hook", "claude-code", stdin=json.dumps(event))

    def count_syncs(self):
        return (self.disk / "syncs").stat().st_size

    def kill_all(self):
        for process in self.processes:
            process.send_signal(signal.SIGSTOP)
        for process in self.processes:
            with process:
                process.kill()
        self.processes.clear()

    def lose_power(self):
        self.kill_all()
        for file in self.files():
            synced = self.disk / file.name
            # A file that has been emptied may well have reached the disk that way.
            file.write_bytes(synced.read_bytes() if synced.exists() and file.stat().st_size else b"")
        for index in self.home.rglob("*.db-shm"):
            index.unlink()


def finish(process, stdin=None):
    output, _ = process.communicate(stdin)
    assert process.returncode == 0
    return output.strip()


def list_titles(agentcoord):
    tasks = json.loads(agentcoord("tasks", "list", "--json"))["data"]["items"]
    return sorted(task["title"] for task in tasks)


@pytest.fixture(scope="module")
def library(tmp_path_factory):
    path = tmp_path_factory.mktemp("disk") / "disk.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", path, PROGRAMS / "disk.c"], check=True)
    return path


@pytest.fixture
def machine(home, library):
    subprocess.run(["git", "init", "-q"], check=True)
    machine = Machine(home, library)
    machine.boot()
    yield machine
    machine.kill_all()


@pytest.fixture
def sqlite(machine):
    """A machine with a workspace on SQLite, whose creation has been synced."""
    machine.command("tasks", "add", "first")
    machine.boot()
    return machine


def test_nothing_that_was_relied_on_is_lost_at_a_random_moment(sqlite):
    seed = first_seed(1)
    choose = random.Random(seed)
    sqlite.command("tasks", "cancel", sqlite.command("tasks", "list", "-o", "id"))
    service = PROGRAMS / "order_service.py"
    earlier_tokens = [0]

    for _ in range(int(os.environ.get("AGENTCOORD_TEST_SEEDS", 4))):
        sqlite.boot()
        reader, writer = os.pipe()
        for role in ["worker", "worker", "client", "client", "client"]:
            delay = str(choose.choice([0, 5, 20]))
            sqlite.start(sys.executable, service, role, stdout=writer, DISK_DELAY_MS=delay)
        os.close(writer)

        with open(reader) as output:
            facts = []
            for _ in range(choose.randrange(20, 150)):
                facts.append(json.loads(output.readline()))
                assert facts[-1] != ["stopped"]
            time.sleep(choose.random() / 50)
            sqlite.lose_power()
            facts += map(json.loads, output)

        inspector = sqlite.start(sys.executable, service, "inspector")
        assert finish(inspector, json.dumps(facts)) == '["stopped"]', seed
        tokens = [fact[1] for fact in facts if fact[0] == "token"]
        assert min(tokens) > max(earlier_tokens), seed
        earlier_tokens = tokens


def test_commands_are_synced_unless_the_settings_say_otherwise(sqlite, agentcoord):
    sqlite.command("tasks", "add", "kept")
    sqlite.command("tasks", "add", "lost", AGENTCOORD_DURABILITY="process")
    sqlite.lose_power()

    assert list_titles(agentcoord) == ["first", "kept"]


def test_a_vote_from_the_command_line_is_synced(sqlite):
    approval = sqlite.python("print(coord.request_approval('deploy', 'Deploy').id)")
    sqlite.command("approve", approval, "--by", "ada")
    sqlite.lose_power()

    assert sqlite.python(f"print(coord.approvals.get('{approval}').status)") == "approved"


def test_a_vote_from_the_dashboard_is_synced(sqlite):
    approval = sqlite.python("print(coord.request_approval('deploy', 'Deploy').id)")
    digest = json.loads(sqlite.command("approvals", "show", approval, "--json"))["data"]["approval"]["digest"]
    address, token = f"127.0.0.1:{free_port()}", "t" * 40
    server = sqlite.start("sh", "-c", f"exec agentcoord serve --address {address} 2>&1", AGENTCOORD_SERVE_TOKEN=token)
    assert any(line.startswith("http://") for line in server.stdout)

    with requests.Session() as client:
        client.trust_env = False
        client.headers["Authorization"] = f"Bearer {token}"
        response = client.post(f"http://{address}/approvals/{approval}", json={"action": "approve", "digest": digest})
    assert response.ok, response.text
    sqlite.lose_power()

    assert sqlite.python(f"print(coord.approvals.get('{approval}').status)") == "approved"


def test_a_step_waits_for_its_task_to_reach_the_disk(sqlite, agentcoord):
    sqlite.command("tasks", "add", "unsynced", "--tag", "t", AGENTCOORD_DURABILITY="process")
    sqlite.python("coord.work(lambda task: task.step('act', os._exit, 0), tags='t')")
    sqlite.lose_power()

    assert list_titles(agentcoord) == ["first", "unsynced"]


def test_a_first_step_does_not_wait_for_changes_that_came_after_its_claim(sqlite):
    sqlite.command("tasks", "add", "second")
    syncs = sqlite.python(
        "count_syncs = lambda: os.path.getsize(os.environ['DISK'] + '/syncs')\n"
        "def handle(task):\n"
        "    coord.lock_file('a').release()\n"
        "    before = count_syncs()\n"
        "    print(task.step('count', count_syncs) - before)\n"
        "coord.work(handle, limit=2)"
    )

    assert syncs.split() == ["1", "0"], "the second claim was synced along with the first task's outcome"


@pytest.mark.parametrize("read", ["coord.wait_task(ID)", "coord.tasks.get(ID)", "list(coord.watch_task(ID))"])
def test_an_outcome_is_only_returned_once_it_is_on_the_disk(sqlite, read):
    complete = "task = coord.claim_task(); task.complete(7); print(task.id)"
    task_id = sqlite.python(complete, AGENTCOORD_DURABILITY="process")
    sqlite.python(read.replace("ID", repr(task_id)))
    sqlite.lose_power()

    assert sqlite.python(f"print(coord.tasks.get('{task_id}').result)") == "7"


def test_a_watcher_waits_for_an_outcome_that_arrives_later(sqlite):
    task_id = sqlite.command("tasks", "list", "-o", "id")
    watcher = sqlite.start_python(f"for task in coord.watch_task('{task_id}'): print(task.status)")
    assert watcher.stdout.readline() == "pending\n"
    sqlite.python("coord.claim_task().complete(7)", AGENTCOORD_DURABILITY="process")
    finish(watcher)
    sqlite.lose_power()

    assert sqlite.python(f"print(coord.tasks.get('{task_id}').result)") == "7"


def test_fencing_tokens_never_repeat_after_their_locks_and_claims_are_lost(sqlite):
    take = "lock = coord.lock_file('a'); task = coord.claim_task(); print(lock.token, task.token, task.attempt)"
    tokens = []
    for _ in range(3):
        *taken, attempt = map(int, sqlite.python(take).split())
        assert attempt == 1, "the last claim has been lost"
        tokens += taken
        sqlite.lose_power()

    assert tokens == sorted(set(tokens))


def test_claims_locks_and_hooks_never_sync(sqlite):
    # The last process to close the database may checkpoint it, so this one stays.
    process = sqlite.start_python(
        "task = coord.claim_task(); task.progress('half'); task.extend(60); task.release(); coord.working_on('a')\n"
        "coord.lock_file('a').release(); coord.semaphore('s', 1).acquire().release()\n"
        "coord.limiter('l', per=1, requests=1).take(); print(); input()"
    )
    assert process.stdout.readline() == "\n"
    for session in ["one", "two"]:
        response = sqlite.edit(session, "a.rs")

    assert "deny" in response
    assert sqlite.count_syncs() == 0


def test_a_process_that_is_stuck_in_a_sync_stops_nobody_else(sqlite, agentcoord):
    stuck = sqlite.start_python("coord.create_task('unanswered')", DISK_HANGS="1")
    assert stuck.stdout.readline() == "syncing\n"
    sqlite.command("tasks", "add", "answered")
    sqlite.lose_power()

    assert list_titles(agentcoord) == ["answered", "first", "unanswered"]


def test_a_write_is_repeated_after_its_sync_has_failed(sqlite, agentcoord):
    (sqlite.disk / "fails").touch()
    sqlite.python("coord.create_task('second')")
    sqlite.lose_power()

    assert not (sqlite.disk / "fails").exists()
    assert list_titles(agentcoord) == ["first", "second"]


def test_a_restored_database_is_not_mistaken_for_synced(sqlite, agentcoord):
    backup = {file: file.read_bytes() for file in sqlite.files()}
    sqlite.python("for _ in range(5): coord.create_task('dropped')")
    for file, content in backup.items():
        file.write_bytes(content)
    sqlite.boot()

    sqlite.command("tasks", "add", "second")
    sqlite.lose_power()
    assert list_titles(agentcoord) == ["first", "second"]


def create_together(machine, processes, threads, tasks, **variables):
    create = f"""
from concurrent.futures import ThreadPoolExecutor
print(); input()
list(ThreadPoolExecutor({threads}).map(coord.create_task, ['next'] * {tasks // processes}))"""
    creators = [machine.start_python(create, DISK_DELAY_MS="50", **variables) for _ in range(processes)]
    for creator in creators:
        creator.stdout.readline()
    for creator in creators:
        print(file=creator.stdin, flush=True)
    for creator in creators:
        finish(creator)


@pytest.mark.parametrize(("processes", "threads"), [(1, 8), (8, 1)])
def test_processes_share_their_syncs_as_threads_do(sqlite, processes, threads):
    create_together(sqlite, processes, threads, tasks=80)

    # Of the eight callers, each sync covers those that the last one didn't, so this takes about 20.
    assert 10 <= sqlite.count_syncs() <= 40


def test_the_log_starts_over_while_several_processes_write(sqlite):
    create_together(sqlite, processes=4, threads=1, tasks=800, AGENTCOORD_DURABILITY="process")

    assert 0 < (sqlite.disk / "agentcoord.db-wal").stat().st_size < 12 << 20


@pytest.mark.parametrize("later_edits", [0, 40])
def test_a_private_redis_server_can_lose_everything_too(machine, home, agentcoord, monkeypatch, later_edits):
    server, port = start_redis(home.parent)
    machine.processes.append(server)
    monkeypatch.setenv("AGENTCOORD_REDIS_URL", f"redis://127.0.0.1:{port}")
    monkeypatch.setenv("AGENTCOORD_BACKEND", "fallback")
    machine.command("tasks", "add", "first")
    machine.boot()

    # This keeps its own journal, which has changes that come before the task.
    holder = machine.start_python("lock = coord.lock_file('a'); print(); input()")
    holder.stdout.readline()
    machine.command("tasks", "add", "second")
    holder.kill()

    # Enough of these move the task from the journals to the replica.
    for number in range(later_edits):
        machine.edit("one", f"{number}.rs")
    machine.lose_power()

    assert list_titles(agentcoord) == ["first", "second"]
