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
from conftest import SCRIPTS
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

    def create(self, workflow, job, cleanup=False, **options):
        # The definition knows whether it has a cleanup.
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
    """A release's command. It has the same operations as `Library`."""

    def __init__(self, program):
        self.program = str(program)

    def data(self, *arguments, exit_code=0):
        done = run_agentcoord([self.program, "--json", *arguments])
        assert done.returncode == exit_code, done.stdout + done.stderr
        return json.loads(done.stdout)["data"] if exit_code == 0 else None

    def list_tasks(self, *filters):
        return self.data("tasks", "list", "--limit", "1000", *filters)["items"]

    def create(self, workflow, job, cleanup=False, **options):
        if cleanup:
            options["cleanup"] = f"{workflow}.cleanup"
        flags = [f"--{name.replace('_', '-')}={value}" for name, value in options.items()]
        return self.data("tasks", "add", workflow, "--tag", workflow, "--payload-text", job, *flags)["task"]["id"]

    def approve(self, approval):
        self.data("approve", approval, "--by", "ada")

    def reject(self, approval, note):
        self.data("reject", approval, "--by", "ada", "--reason", note)

    def send(self, task, message):
        self.data("tasks", "send", task, "--message-text", message)

    def cancel(self, task):
        self.data("tasks", "cancel", task)

    def retry(self, task):
        self.data("tasks", "retry", task)


class Release(ExitStack):
    def __init__(self, name, program, packages=None):
        super().__init__()
        self.name = name
        self.packages = packages
        self.cli = Cli(program)

    def __enter__(self):
        self.library = self.start_service()
        return self

    def start_service(self):
        """Starts another process, which is killed at the end of the test."""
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


@pytest.fixture(params=["old-first", "new-first"])
def releases(request, workspace, previous_packages):
    """Both releases, in each order and on each backend. The first one has created the workspace."""
    Path("effects").touch()
    pair = [Release("old", previous.PROGRAM, previous_packages), Release("new", Path(SCRIPTS, "agentcoord"))]
    if request.param == "new-first":
        pair.reverse()

    with pair[0], pair[1]:
        yield pair


def list_clients(releases):
    return [client for release in releases for client in (release.library, release.cli)]


def read_effects(job):
    """Lists the steps that a job has run, each with the release that ran it."""
    lines = map(str.split, Path("effects").read_text().splitlines())
    return [(name, release) for owner, name, release in lines if owner == job]


def read_states(cli):
    """Returns what a command says about each task, leaving out whatever the two releases may word differently."""
    fields = ["status", "title", "tags", "key", "group", "cleanup_of", "claimed_by", "attempt", "crashes"]
    states = {}
    for task in cli.list_tasks():
        states[task["id"]] = {
            **{field: task.get(field) for field in fields},
            "wait": {field: task.get("wait", {}).get(field) for field in ("kind", "step", "approval", "subtasks")},
            "parent": task.get("parent", {}).get("id"),
        }

    # A status alone doesn't tell these from other scheduled and blocked tasks.
    finer = {state: {task["id"] for task in cli.list_tasks("--status", state)} for state in ("waiting", "paused")}
    return states, finer


def assert_same_states(releases):
    """Checks that both commands show the same states. No worker may be running."""
    first, second = (release.cli for release in releases)
    before = read_states(first)
    while (other := read_states(second)) != before:
        # A sleep or a backoff may have ended in between.
        after = read_states(first)
        assert after != before or other == before, (other, before)
        before = after
