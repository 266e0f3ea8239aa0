"""A deploy isn't a crash: on SIGTERM, workers hand their tasks over and the process dies."""

import contextlib
import os
import signal
import subprocess
import sys
from datetime import datetime, timezone
from pathlib import Path
from threading import Event

import pytest
from agentcoord import CoordinationClient
from clients import PATIENCE
from operations import eventually

PRELUDE = """
import asyncio, atexit, multiprocessing, os, signal, subprocess, sys, threading, time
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
@pytest.mark.parametrize(("options", "kill"), [("", os.killpg), ("grace=0", os.kill), ("grace=0.05", os.kill)])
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

        with running(f"assert os.getpid() == 1\n{program.format('grace=0')}", wrapper=unshare) as parent:
            os.kill(int(Path(f"/proc/{parent.pid}/task/{parent.pid}/children").read_text()), signal.SIGTERM)
            assert parent.wait(PATIENCE) == 143

        assert_released(lead, tasks)


@both_clients
def test_handlers_get_time_to_finish(lead, program):
    tasks = lead.create_tasks(["cat"] * 2)

    with running(program.format("")) as worker:
        worker.terminate()
        worker.terminate()
        worker.stdin.close()
        assert worker.wait(PATIENCE) == -signal.SIGTERM

    assert [lead.tasks.get(task).status for task in tasks] == ["completed"] * 2


def test_the_default_grace_period_ends(lead):
    task = lead.create_task(SLOW)

    with running(PROGRAMS["blocking"].format(""), handlers=1) as worker:
        worker.terminate()
        assert worker.wait(PATIENCE) == -signal.SIGTERM

    assert_released(lead, [task])


@both_clients
def test_an_idle_worker_does_not_wait_for_its_grace_period(lead, program):
    with running(program.format("grace=3600"), handlers=0) as worker:
        eventually(lambda: any(agent.waiting_for for agent in lead.agents.list()))
        worker.terminate()
        assert worker.wait(PATIENCE) == -signal.SIGTERM


def test_a_kill_during_the_grace_period_is_not_a_crash(lead):
    task = lead.create_task(SLOW)
    program = f"""
signal.signal(signal.SIGTERM, lambda *_: print("stopping", flush=True))
{PROGRAMS["blocking"].format("grace=3600")}"""

    with running(program, handlers=1) as worker:
        worker.terminate()
        assert worker.stdout.readline() == "stopping\n"
        stopped_at = datetime.now(timezone.utc)
        eventually(lambda: lead.agents.get("worker").last_heartbeat >= stopped_at)

    lead.claim_task(wait=PATIENCE).release()
    assert_released(lead, [task])


STEPS = """
def send():
    print("started", flush=True)
    sys.stdin.read()
def welcome(task):
    task.step("send", send)
    task.step("charge", print, "charged")
async def welcome_async(task):
    await task.step("send", asyncio.to_thread, send)
    await task.step("charge", print, "charged")
def announce(*_):
    print("signalled", flush=True)
"""
OWN_HANDLERS = {
    "returns": "signal.signal(signal.SIGTERM, announce); CoordinationClient.session('worker').work(welcome)",
    "exits": """
signal.signal(signal.SIGTERM, lambda *_: (announce(), sys.exit(3)))
CoordinationClient.session('worker').work(welcome)""",
    "cancels": """
async def serve():
    is_signalled = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, is_signalled.set)
    async with aio.CoordinationClient.session("worker") as coord:
        worker = asyncio.create_task(coord.work(welcome_async))
        await is_signalled.wait()
        # AnyIO cancels a task again and again.
        for _ in range(3):
            worker.cancel()
            await asyncio.sleep(0.01)
        announce()
        await asyncio.wait([worker])
        assert worker.cancelled()
asyncio.run(serve())""",
}


@pytest.mark.parametrize("own", OWN_HANDLERS)
def test_a_programs_own_handler_runs_too_and_the_running_step_is_saved(lead, own):
    task = lead.create_task("welcome")

    with running(STEPS + OWN_HANDLERS[own], handlers=1) as worker:
        worker.terminate()
        assert worker.stdout.readline() == "signalled\n"
        worker.stdin.close()
        assert (worker.wait(PATIENCE), worker.stdout.read()) == ((3, "") if own == "exits" else (0, "returned\n"))

    assert_released(lead, [task])
    assert [step.name for step in lead.tasks.steps(task)] == ["send"]


def test_exit_handlers_run_and_one_that_hangs_is_given_up_on(lead):
    program = f"""
atexit.register(time.sleep, 3600)
atexit.register(print, "exported")
{PROGRAMS["blocking"].format("grace=0")}"""
    lead.create_task(SLOW)

    with running(program, handlers=1) as worker:
        worker.terminate()
        assert (worker.wait(PATIENCE), worker.stdout.read()) == (-signal.SIGTERM, "exported\n")

    assert [agent.name for agent in lead.agents.list()] == ["lead"]


def test_a_forked_worker_does_not_run_its_parents_exit_handlers(lead):
    program = f"""
atexit.register(print, "cleaned up")
child = multiprocessing.get_context("fork").Process(target=lambda: {PROGRAMS["blocking"].format("grace=0")})
child.start()
sys.stdin.read()
child.terminate()
child.join()"""
    lead.create_task(SLOW)

    with running(program, handlers=1) as parent:
        parent.stdin.close()
        assert (parent.wait(PATIENCE), parent.stdout.read()) == (0, "returned\ncleaned up\n")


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

    with running("asyncio.run(work(block_loop, grace=0.05))", handlers=1) as worker:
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


@pytest.mark.parametrize(
    ("own", "until", "is_kept"),
    [(signal.SIG_DFL, Event(), False), (signal.SIG_IGN, None, True), (print, None, False), (print, Event(), True)],
)
def test_the_signal_is_only_caught_during_work_and_not_if_the_program_stops_the_worker(lead, own, until, is_kept):
    task = lead.create_task("look")
    original = signal.signal(signal.SIGTERM, own)
    try:
        lead.work(lambda task: signal.getsignal(signal.SIGTERM) is own, limit=1, until=until)
        assert signal.getsignal(signal.SIGTERM) is own
    finally:
        signal.signal(signal.SIGTERM, original)

    assert lead.wait_task(task).result() == is_kept
