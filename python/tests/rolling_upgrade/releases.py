"""Drives the previous release and the current one, through their libraries and their commands."""

import json
import os
import shutil
import subprocess
import sys
import threading
from contextlib import ExitStack
from pathlib import Path

import previous
import pytest
from clients import PATIENCE
from conftest import SCRIPTS, start_redis
from terminal import run_agentcoord

SERVICE = Path(__file__).with_name("service.py")


class Library:
    """A process that runs `service.py` with a release's Python package."""

    def __init__(self, process):
        self.process = process

    def begin(self, name, *arguments, **options):
        print(json.dumps([name, arguments, options]), file=self.process.stdin, flush=True)

    def read(self):
        watchdog = threading.Timer(PATIENCE, self.process.kill)
        watchdog.start()
        try:
            line = self.process.stdout.readline()
        finally:
            watchdog.cancel()
        assert line, "the service has exited or hung"
        return json.loads(line)

    def call(self, name, *arguments, **options):
        self.begin(name, *arguments, **options)
        return self.read()

    def kill(self):
        self.process.kill()
        self.process.wait()

    def stop(self):
        """Lets the process close its session and exit."""
        self.process.stdin.close()
        assert self.process.wait(PATIENCE) == 0

    def create(self, workflow, job, **options):
        return self.call("create", workflow, job, **options)

    def approve(self, approval):
        self.call("approvals.vote", approval, "approve", by="ada")

    def reject(self, approval, note):
        self.call("approvals.vote", approval, "reject", by="ada", note=note)

    def send(self, task, message):
        self.call("send_to_task", task, message)

    def cancel(self, task):
        self.call("cancel_task", task)

    def retry(self, task):
        self.call("retry_task", task)


class Cli:
    """A release's command."""

    def __init__(self, program):
        self.program = str(program)

    def data(self, *arguments, exit_code=0):
        done = run_agentcoord([self.program, "--json", *arguments])
        assert done.returncode == exit_code, done.stdout + done.stderr
        return json.loads(done.stdout)["data"] if exit_code == 0 else None

    def list_tasks(self, *filters):
        return self.data("tasks", "list", "--limit", "1000", *filters)["items"]


class Release(ExitStack):
    def __init__(self, name, program, packages=None):
        super().__init__()
        self.name = name
        self.packages = packages
        self.cli = Cli(program)

    def start_service(self):
        """Starts a process, which is killed at the end of the test."""
        environment = {**os.environ, "PYTHONPATH": str(self.packages)} if self.packages else None
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        process = subprocess.Popen([sys.executable, SERVICE, self.name], env=environment, text=True, **pipes)
        self.enter_context(process)
        self.callback(process.kill)

        library = Library(process)
        package = Path(library.read())
        assert not self.packages or package.is_relative_to(self.packages)
        return library


@pytest.fixture(scope="session")
def previous_packages(tmp_path_factory):
    """A folder with the previous release's Python package."""
    assert previous.PROGRAM.exists(), f"run `python {previous.__file__}` first"
    packages = tmp_path_factory.mktemp("previous")
    shutil.copytree(previous.SOURCE / "python/agentcoord", packages / "agentcoord")
    (packages / "agentcoord" / previous.NATIVE_MODULE.name).symlink_to(previous.NATIVE_MODULE)
    return packages


class Backend(ExitStack):
    """A Redis server that a test may restart."""

    def __init__(self, directory):
        super().__init__()
        self.directory = directory
        self.port = None
        self.restart_redis()

    def restart_redis(self):
        self.close()
        server, self.port = start_redis(self.directory, self.port)
        self.enter_context(server)
        self.callback(server.terminate)


@pytest.fixture(params=["sqlite", "redis", "fallback"])
def backend(request, home, tmp_path_factory, monkeypatch):
    Path("effects").touch()
    with Backend(tmp_path_factory.mktemp("redis")) as backend:
        monkeypatch.setenv("AGENTCOORD_BACKEND", request.param)
        monkeypatch.setenv("AGENTCOORD_NAMESPACE", "shop")
        monkeypatch.setenv("AGENTCOORD_REDIS_URL", f"redis://127.0.0.1:{backend.port}")
        yield backend


@pytest.fixture
def old(backend, previous_packages):
    with Release("old", previous.PROGRAM, previous_packages) as release:
        yield release


@pytest.fixture
def new(backend):
    with Release("new", Path(SCRIPTS, "agentcoord")) as release:
        yield release


def read_effects(job):
    """Lists the steps that a job has run, each with the release that ran it."""
    lines = map(str.split, Path("effects").read_text().splitlines())
    return [(name, release) for owner, name, release in lines if owner == job]
