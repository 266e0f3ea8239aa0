"""Several processes: races, interrupts, crashes and forks."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

import pytest
from conftest import start_redis

from agentcoord import CoordinationClient, Unavailable

PATIENCE = 60.0


def start(code: str) -> subprocess.Popen[str]:
    """Starts a process, and returns it when it has printed a line."""
    # A test that runs in the background of a shell ignores interrupts, and its processes would inherit this.
    interrupts = "import signal\nsignal.signal(signal.SIGINT, signal.default_int_handler)"
    code = f"from agentcoord import CoordinationClient\n{interrupts}\n{code}"
    pipe = subprocess.PIPE
    process = subprocess.Popen([sys.executable, "-c", code], stdin=pipe, stdout=pipe, stderr=pipe, text=True)
    assert process.stdout is not None
    line = process.stdout.readline()
    assert line, process.communicate()[1]
    return process


COUNT = """
from concurrent.futures import ThreadPoolExecutor
coord = CoordinationClient.session(name="counter")
def count(_):
    for _ in range(10):
        with coord.lock_file("counter.txt", wait=60):
            number = int(open("counter.txt").read())
            open("counter.txt", "w").write(str(number + 1))
print("begins", flush=True)
with ThreadPoolExecutor(2) as pool:
    list(pool.map(count, range(2)))
"""


def test_threads_of_two_processes_lose_no_update(workspace: Path) -> None:
    (workspace / "counter.txt").write_text("0")
    for process in [start(COUNT), start(COUNT)]:
        _, errors = process.communicate()
        assert process.returncode == 0, errors
    assert (workspace / "counter.txt").read_text() == "40"


def test_interrupt_ends_a_wait_and_leaves_the_queue(workspace: Path) -> None:
    with CoordinationClient.session(name="amber") as amber:
        with amber.lock_file("a"):
            waits = start("coord = CoordinationClient.session('heron')\nprint('waits', flush=True)\ncoord.lock_file('a', wait=3600)")
            waits.send_signal(signal.SIGINT)
            _, errors = waits.communicate()
            assert "KeyboardInterrupt" in errors
        amber.lock_file("a").release()


def test_killed_process_holds_no_lock(workspace: Path) -> None:
    with CoordinationClient.session(name="amber") as amber:
        holder = start("coord = CoordinationClient.session('heron')\nlock = coord.lock_file('a')\nprint('held', flush=True)\ninput()")
        holder.kill()
        holder.wait()
        amber.lock_file("a", wait=PATIENCE).release()


def test_session_ends_with_its_process(workspace: Path) -> None:
    with CoordinationClient.session(name="amber") as amber:
        process = start("coord = CoordinationClient.session('heron')\nlock = coord.lock_file('a')\nprint('held', flush=True)")
        process.communicate()
        # Not even a wait is needed.
        amber.lock_file("a").release()


def test_agent_keeps_its_lock_when_redis_is_killed_and_the_log_tells_it(
    home: Path, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    server, port = start_redis(tmp_path)
    with CoordinationClient.session(name="amber", redis_url=f"redis://127.0.0.1:{port}") as amber:
        with amber.lock_file("a") as lock:
            server.kill()
            server.wait()
            amber.log_decision("test", "redis", "it was killed")
            assert lock.is_held()

        # A background thread may log the warning after these calls have returned, and the next call delivers it.
        deadline = time.monotonic() + PATIENCE
        while "using SQLite until Redis is back" not in caplog.text:
            assert time.monotonic() < deadline, "the failover was never logged"
            amber.lock_file("a").release()


def test_first_session_that_adopts_the_generic_redis_url_logs_it(
    home: Path,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    caplog: pytest.LogCaptureFixture,
) -> None:
    server, port = start_redis(tmp_path)
    monkeypatch.setenv("REDIS_URL", f"redis://127.0.0.1:{port}")
    try:
        for name in ("amber", "heron"):
            CoordinationClient.session(name=name).close()
    finally:
        server.kill()
        server.wait()

    assert caplog.text.count("REDIS_URL is set") == 1


def test_process_can_end_while_calls_are_under_way(workspace: Path) -> None:
    code = """
import asyncio
from agentcoord.aio import CoordinationClient as Client
async def main():
    coord = await Client.session(name="amber")
    calls = [asyncio.ensure_future(coord.inbox()) for _ in range(200)]
    await calls[0]
print("begins", flush=True)
asyncio.run(main())
"""
    for process in [start(code) for _ in range(5)]:
        _, errors = process.communicate()
        assert (process.returncode, errors) == (0, "")


def child(work: Callable[[], None]) -> int:
    """Runs a function in a forked process, and returns the exit code."""
    process = os.fork()
    if process == 0:
        code = 1
        try:
            work()
            code = 0
        finally:
            os._exit(code)
    return os.waitstatus_to_exitcode(os.waitpid(process, 0)[1])


def test_forked_process_is_refused_and_leaves_its_parent_alone(workspace: Path) -> None:
    with CoordinationClient.session(name="amber") as amber, amber.lock_file("a") as lock:

        def use() -> None:
            for call in (lambda: amber.lock_file("b"), lock.release):
                with pytest.raises(Unavailable, match="forked from process"):
                    call()
            amber.close()

        assert child(use) == 0
        assert lock.is_held()


def test_process_forked_before_the_first_session_opens_its_own(workspace: Path) -> None:
    # This process has used agentcoord in other tests, so a new one forks.
    code = """
import multiprocessing
def work():
    with CoordinationClient.session(name="heron") as heron:
        heron.lock_file("a").release()
print("begins", flush=True)
child = multiprocessing.get_context("fork").Process(target=work)
child.start()
child.join()
raise SystemExit(child.exitcode)
"""
    process = start(code)
    _, errors = process.communicate()
    assert process.returncode == 0, errors
