"""Runs `agentcoord worker`, with handlers that wait for a file."""

import contextlib
import os
import signal
import subprocess
import textwrap
from pathlib import Path

from agentcoord import NewTask
from clients import PATIENCE
from operations import eventually

JOBS = """
import asyncio, ctypes, os, time
from agentcoord import define

def note_start(gate):
    with open(f"{gate}.started", "a") as file:
        print(os.getpid(), file=file)

def wait(gate):
    note_start(gate)
    while not os.path.exists(gate):
        time.sleep(0.02)

@define()
def hold(task, gate: str):
    task.step("wait", wait, gate)
    return task.step("pid", os.getpid)

@define()
async def ahold(task, gate: str):
    await task.step("wait", asyncio.to_thread, wait, gate)
    return await task.step("pid", os.getpid)
"""


def write(path, text=""):
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    Path(path).write_text(textwrap.dedent(text))


class Worker(subprocess.Popen):
    @property
    def log(self):
        return Path("worker.log").read_text()

    def wait_for(self, text):
        eventually(lambda: text in self.log or self.poll() is not None)
        assert text in self.log


@contextlib.contextmanager
def serving(*arguments, command=("agentcoord",)):
    with open("worker.log", "w") as log:
        worker = Worker([*command, "worker", *arguments], stdout=log, stderr=log, start_new_session=True)
    try:
        yield worker
    finally:
        if worker.poll() is None:
            os.killpg(worker.pid, signal.SIGKILL)
        worker.wait()
        print(worker.log)


def refused(*arguments):
    with serving(*arguments) as worker:
        return worker.wait(PATIENCE), worker.log


def add(coord, name, payload=None, **options):
    return coord.create_task(NewTask(name, tags=[name], payload=payload, **options))


def list_starts(gate):
    """Returns the processes that have started to wait for a file."""
    path = Path(f"{gate}.started")
    return [int(pid) for pid in path.read_text().split()] if path.exists() else []


def start(coord, name, gate, **options):
    """Returns a new task, and the process that's running it."""
    return add(coord, name, gate, **options), eventually(lambda: list_starts(gate))[0]


def finish(coord, task):
    return coord.wait_task(task, timeout=PATIENCE).result()


def has_exited(pid):
    state = subprocess.run(["ps", "-o", "stat=", "-p", str(pid)], capture_output=True, text=True).stdout
    return state.strip()[:1] in ("", "Z")


def assert_never_charged(coord, tasks):
    assert [attempt for task in tasks for attempt in coord.tasks.get(task).failed_attempts] == []
