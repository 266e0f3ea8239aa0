"""A deploy isn't a crash: on SIGTERM, workers release their tasks and the process dies."""

import contextlib
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from agentcoord import CoordinationClient
from clients import PATIENCE
from operations import eventually

PRELUDE = """
import asyncio, multiprocessing, os, signal, subprocess, sys, threading, time
from agentcoord import CoordinationClient, aio
def handle(task):
    subprocess.run(f"echo started; exec {task.title}", shell=True, check=True)
async def in_thread(task):
    await asyncio.to_thread(handle, task)
async def block_loop(task):
    print("started", flush=True)
    # If a signal arrives just as a system call begins, Python only handles it once that call has returned.
    while True:
        time.sleep(0.05)
async def work(handler, **options):
    async with aio.CoordinationClient.session("worker") as coord:
        await asyncio.gather(coord.work(handler, **options), coord.work(handler, **options))
"""
PROGRAMS = {
    "blocking": "CoordinationClient.session('worker').work(handle, concurrency=2, {})",
    "asyncio": "asyncio.run(work(in_thread, {}))",
}
SLOW = "sleep 3600 >&-"
both_clients = pytest.mark.parametrize("program", PROGRAMS.values(), ids=PROGRAMS)


@pytest.fixture
def lead(home):
    with CoordinationClient.session("lead") as session:
        yield session


@contextlib.contextmanager
def running(program, handlers=2, wrapper=()):
    """Runs a program in a new process group, and waits for its handlers to start."""
    command = [*wrapper, sys.executable, "-c", f"{PRELUDE}{program}\nprint('returned')"]
    pipe = subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True, start_new_session=True) as process:
        try:
            assert [process.stdout.readline() for _ in range(handlers)] == ["started\n"] * handlers
            yield process
        finally:
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.killpg(process.pid, signal.SIGKILL)


def assert_released(lead, task_ids):
    for task in map(lead.tasks.get, task_ids):
        assert (task.status, task.attempt, list(task.failed_attempts)) == ("pending", 0, [])


@both_clients
@pytest.mark.parametrize(
    ("options", "kill"), [("", os.kill), ("", os.killpg), ("grace=0.05", os.kill), ("grace=3600", os.killpg)]
)
def test_tasks_are_released_at_no_cost_and_the_process_dies(lead, program, options, kill):
    tasks = lead.create_tasks([SLOW] * 3)

    with running(program.format(options)) as worker:
        kill(worker.pid, signal.SIGTERM)
        assert (worker.wait(PATIENCE), worker.stdout.read()) == (-signal.SIGTERM, "")

    assert_released(lead, tasks)
    assert [agent.name for agent in lead.agents.list()] == ["lead"]


if sys.platform == "linux":

    @both_clients
    def test_pid_1_exits_too(lead, program):
        tasks = lead.create_tasks([SLOW] * 2)
        unshare = ["unshare", "--pid", "--fork", *(["--map-root-user"] if os.getuid() else [])]

        with running(f"assert os.getpid() == 1\n{program.format('')}", wrapper=unshare) as parent:
            os.kill(int(Path(f"/proc/{parent.pid}/task/{parent.pid}/children").read_text()), signal.SIGTERM)
            assert parent.wait(PATIENCE) == 143

        assert_released(lead, tasks)


@both_clients
def test_handlers_can_finish_within_a_finite_grace_period(lead, program):
    tasks = lead.create_tasks(["cat"] * 2)

    with running(program.format("grace=3600")) as worker:
        worker.terminate()
        worker.terminate()
        worker.stdin.close()
        assert worker.wait(PATIENCE) == -signal.SIGTERM

    assert [lead.tasks.get(task).status for task in tasks] == ["completed"] * 2


def test_no_handler_starts_after_the_signal_even_if_its_task_was_claimed_before(lead):
    first = lead.create_task("first")
    program = """
async def block_until_told(task):
    print("started", flush=True)
    sys.stdin.read()
    signal.raise_signal(signal.SIGTERM)
asyncio.run(work(block_until_told, concurrency=2, grace=3600))"""

    with running(program, handlers=1) as worker:
        second = lead.create_task("second")
        eventually(lambda: lead.tasks.get(second).status == "claimed")
        worker.stdin.close()
        assert (worker.wait(PATIENCE), worker.stdout.read()) == (-signal.SIGTERM, "")

    assert lead.tasks.get(first).status == "completed"
    assert_released(lead, [second])


@pytest.mark.parametrize("is_killed", [False, True])
def test_the_release_does_not_wait_for_a_blocked_event_loop(lead, is_killed):
    task = lead.create_task(SLOW)

    with running("asyncio.run(work(block_loop))", handlers=1) as worker:
        worker.terminate()
        lead.claim_task(wait=PATIENCE).release()
        if is_killed:
            worker.kill()
        assert worker.wait(PATIENCE) < 0

    assert_released(lead, [task])


def test_a_child_of_a_handler_can_still_be_terminated(lead):
    task = lead.create_task("fork")
    program = """
def fork(task):
    child = multiprocessing.get_context("fork").Process(target=signal.pause)
    child.start()
    child.terminate()
    child.join()
    return child.exitcode
CoordinationClient.session("worker").work(fork)"""

    with running(program, handlers=0):
        assert lead.wait_task(task, timeout=PATIENCE).result() == -signal.SIGTERM


@pytest.mark.parametrize("own", [signal.SIG_DFL, signal.SIG_IGN, print])
def test_only_the_default_action_is_replaced_and_only_during_work(lead, own):
    task = lead.create_task("look")
    original = signal.signal(signal.SIGTERM, own)
    try:
        lead.work(lambda task: signal.getsignal(signal.SIGTERM) is own, limit=1)
        assert signal.getsignal(signal.SIGTERM) is own
    finally:
        signal.signal(signal.SIGTERM, original)

    assert lead.wait_task(task).result() == (own is not signal.SIG_DFL)
