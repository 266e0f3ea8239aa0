"""A worker inside a server survives that server's way of stopping."""

import json
import os
import signal
import subprocess
import sys
from contextlib import contextmanager, suppress
from pathlib import Path
from urllib.request import urlopen

import pytest
from agentcoord import CoordinationClient
from clients import PATIENCE
from operations import eventually
from ports import free_port
from web_guide import HOLD, list_model_calls, write_files
from web_tools import open_tab, wait_for_server

ASGI_SERVERS = {
    "uvicorn": "uvicorn chat:app --port {port}",
    "fastapi": "fastapi run chat.py --host 127.0.0.1 --port {port}",
    "gunicorn": "gunicorn chat:app --bind 127.0.0.1:{port} --worker-class uvicorn_worker.UvicornWorker",
}
WSGI_APP = """
import threading
from agentcoord import CoordinationClient
coord = CoordinationClient.session("web")
def report(task):
    print(file=open("runs", "a"), flush=True)
    threading.Event().wait()
threading.Thread(target=coord.work, args=[report], daemon=True).start()
def application(environ, respond):
    respond("200 OK", [])
    return []
"""


@pytest.fixture
def coord(home, monkeypatch):
    monkeypatch.setenv("NO_PROXY", "127.0.0.1")
    with CoordinationClient.session("observer") as session:
        yield session


@contextmanager
def serving(arguments, port):
    with (
        open("log", "w") as log,
        subprocess.Popen([sys.executable, *arguments], stdout=log, stderr=log, start_new_session=True) as server,
    ):
        try:
            wait_for_server(server, port)
            yield server
        finally:
            with suppress(ProcessLookupError):
                os.killpg(server.pid, signal.SIGKILL)


@pytest.mark.parametrize("command", ASGI_SERVERS.values(), ids=ASGI_SERVERS)
def test_the_fastapi_recipe_stops_its_worker_while_a_stream_is_open(coord, command):
    write_files("chat.py", "events.py")
    HOLD.touch()
    port = free_port()
    # No worker takes this one, so its stream never ends.
    endless = coord.create_task("endless")

    with serving(["-m", *command.format(port=port).split()], port) as server:
        task_id = json.load(urlopen(f"http://127.0.0.1:{port}/questions?question=tides", b""))["id"]
        with open_tab(port, f"/questions/{endless}/stream"):
            eventually(list_model_calls)
            server.terminate()
            # The server's own handler comes after ours.
            eventually(lambda: "Shutting down" in Path("log").read_text())
            later = coord.create_task("answer", tags="answer", payload="storms")

            HOLD.unlink()
            assert coord.wait_task(task_id, timeout=PATIENCE).result() == "About tides"
            assert server.poll() is None
            assert coord.tasks.get(later).status == "pending"

    assert list_model_calls() == ["tides"]


def test_recycling_under_uwsgi_is_not_a_crash(coord):
    Path("shop.py").write_text(WSGI_APP)
    task_id = coord.create_task("report")
    port = free_port()
    options = f"--http-socket 127.0.0.1:{port} --module shop --master --lazy-apps --enable-threads --max-requests 1"
    program = "import sys, pyuwsgi; pyuwsgi.run(sys.argv[1:])"

    with serving(["-c", program, *options.split(), "--min-worker-lifetime", "0"], port):
        eventually(Path("runs").exists)
        urlopen(f"http://127.0.0.1:{port}").close()
        eventually(lambda: len(Path("runs").read_text().splitlines()) == 2)
        assert list(coord.tasks.get(task_id).failed_attempts) == []
