"""What a program needs in order to use a shared Redis server, and what it's warned about."""

import os
import subprocess
import sys

import pytest
from agentcoord import CoordinationClient, LockHeld, NotFound, Refused
from conftest import start_redis


@pytest.fixture
def port(tmp_path):
    server, port = start_redis(tmp_path)
    yield port
    server.kill()
    server.wait()


def remote_url(port):
    return f"redis://127.1:{port}"


@pytest.mark.parametrize("home_dir", ["", "/dev/null/home"])
def test_url_is_enough_without_a_usable_home(home, port, monkeypatch, home_dir):
    monkeypatch.setenv("HOME", home_dir)
    monkeypatch.setenv("TMPDIR", str(home))

    with (
        CoordinationClient.session("api", redis_url=remote_url(port)) as one,
        CoordinationClient.session("worker", redis_url=remote_url(port), directory=home.parent) as two,
        one.lock_file("main.py"),
        pytest.raises(LockHeld),
    ):
        two.lock_file("main.py")


def test_inherited_url_does_not_mean_the_default_namespace(home, port, monkeypatch):
    monkeypatch.setenv("REDIS_URL", remote_url(port))

    with pytest.raises(Refused, match="AGENTCOORD_REDIS_URL"):
        CoordinationClient.session("api")

    CoordinationClient.session("api", redis_url=os.environ["REDIS_URL"]).close()


def test_risky_server_is_reported_once(home, port, caplog):
    risky = ["maxmemory", "50mb", "maxmemory-policy", "allkeys-lru", "appendonly", "no"]
    program = f"import agentcoord; agentcoord.CoordinationClient.session('first', redis_url='{remote_url(port)}')"
    subprocess.run([sys.executable, "-c", program], cwd=home.parent, check=True)
    subprocess.run(["redis-cli", "-p", str(port), "config", "set", *risky], check=True)

    for _ in range(2):
        CoordinationClient.session("api", redis_url=remote_url(port)).close()

    for text in ("namespace `default`", "maxmemory-policy noeviction", "CONFIG SET appendonly yes"):
        assert caplog.text.count(text) == 1


def test_second_directory_on_a_local_server_is_told_how_to_share(home, port):
    url = f"redis://localhost:{port}"
    program = f"import agentcoord; agentcoord.CoordinationClient.session('worker', redis_url='{url}')"

    with CoordinationClient.session("api", redis_url=url):
        second = subprocess.run([sys.executable, "-c", program], cwd=home.parent, capture_output=True, text=True)

    assert second.returncode == 0
    assert "AGENTCOORD_NAMESPACE=shared" in second.stderr


@pytest.mark.parametrize(("variable", "high", "low"), [("RETENTION", "30d", "0s"), ("RETAINED", "200000", "0")])
def test_lower_retention_applies_to_a_session(home, monkeypatch, agentcoord, variable, high, low):
    monkeypatch.setenv(f"AGENTCOORD_{variable}", high)
    task = agentcoord("-o", "id", "tasks", "add", "Old").strip()
    agentcoord("tasks", "cancel", task)

    monkeypatch.setenv(f"AGENTCOORD_{variable}", low)
    with CoordinationClient.session("worker") as coord, pytest.raises(NotFound):
        while True:
            coord.wait_task(task)


def test_small_server_keeps_accepting_tasks_and_warns_once(home, port):
    subprocess.run(["redis-cli", "-p", str(port), "config", "set", "maxmemory", "5mb"], check=True)
    program = f"""
from agentcoord import CoordinationClient
with CoordinationClient.session("api", redis_url="{remote_url(port)}") as coord:
    coord.log_decision("deploy", "shop", "the oldest entry")
    for number in range(30):
        coord.create_task(f"job {{number}}")
        with coord.claim_task() as task:
            for _ in range(50):
                task.progress("x" * 2000)
    print(len(coord.tasks.list(status="completed")), coord.audit.read()[0].reason)
"""
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)
    assert done.stdout == "30 the oldest entry\n", done.stderr
    assert done.stderr.count("is short of memory") == 1
