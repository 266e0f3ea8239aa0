"""`agentcoord worker` replaces a process that has a hung handler, or has run enough tasks, at no cost to the others."""

from pathlib import Path

import pytest
from agentcoord import CoordinationClient
from clients import PATIENCE
from operations import eventually
from worker_command import JOBS, add, assert_never_charged, finish, has_exited, list_starts, serving, start, write

PARSERS = """
def hang(library):
    note_start(library)
    while True:
        getattr(ctypes, library)(None).system(b"exec sleep 3600")

@define(timeout=4)
def parse(task, library: str):
    hang(library)

@define(timeout=4)
async def parse_in_thread(task, library: str):
    await task.step("parse", asyncio.to_thread, hang, library)

@define(timeout=4)
async def parse_on_loop(task, library: str):
    hang(library)

@define(timeout=4)
def spin(task, gate: str):
    try:
        wait(gate)
    finally:
        note_start("stopped")

@define()
def slow(task, seconds: int):
    ctypes.PyDLL(None).sleep(seconds)
    return os.getpid()
"""


@pytest.fixture
def lead(home):
    write("jobs.py", JOBS + PARSERS)
    with CoordinationClient.session("lead") as session:
        yield session


def assert_timed_out(lead, task):
    lead.wait_task(task, timeout=PATIENCE)
    [attempt] = lead.tasks.get(task).failed_attempts
    assert (attempt.reason.startswith("timed out after 4s"), attempt.crashed) == (True, False)


@pytest.mark.parametrize("name", ["parse", "parse_in_thread"])
def test_a_hung_call_is_only_killed_once_its_neighbours_steps_are_saved(lead, name):
    with serving("jobs", "--concurrency", "2", "--grace", "0s") as worker:
        neighbours = [start(lead, kind, kind)[0] for kind in ("hold", "ahold")]
        hung, old = start(lead, name, "CDLL", max_attempts=1)
        worker.wait_for(f"task {hung} can't be stopped")

        write("go")
        assert finish(lead, add(lead, "hold", "go")) != old
        assert not has_exited(old)

        write("hold")
        write("ahold")
        assert old not in [finish(lead, task) for task in neighbours]
        eventually(lambda: has_exited(old))

    assert list_starts("hold") == list_starts("ahold") == [old]
    assert_never_charged(lead, neighbours)
    assert_timed_out(lead, hung)
    assert "has died" not in worker.log


def test_a_hung_call_that_holds_the_gil_is_killed_without_blaming_its_neighbours(lead):
    with serving("jobs", "--concurrency", "2") as worker:
        neighbours = [start(lead, kind, kind)[0] for kind in ("hold", "ahold")]
        hung, old = start(lead, "parse", "PyDLL", max_attempts=1)
        worker.wait_for("is blocking all of its threads")
        assert has_exited(old)

        write("hold")
        write("ahold")
        assert old not in [finish(lead, task) for task in neighbours]

    assert_never_charged(lead, neighbours)
    assert_timed_out(lead, hung)


def test_a_hung_call_on_the_event_loop_only_cuts_off_the_steps_on_that_loop(lead):
    with serving("jobs", "--concurrency", "2"):
        neighbours = [start(lead, kind, kind)[0] for kind in ("hold", "ahold")]
        hung, old = start(lead, "parse_on_loop", "CDLL", max_attempts=1)
        eventually(lambda: len(list_starts("ahold")) == 2)
        assert not has_exited(old)

        write("hold")
        write("ahold")
        assert old not in [finish(lead, task) for task in neighbours]
        eventually(lambda: has_exited(old))

    assert list_starts("hold") == [old]
    assert_never_charged(lead, neighbours)
    assert_timed_out(lead, hung)


def test_a_process_is_kept_if_its_handler_stops_or_has_no_timeout(lead):
    with serving("jobs") as worker:
        overdue, pid = start(lead, "spin", "never", max_attempts=1)
        eventually(lambda: list_starts("stopped"))
        assert_timed_out(lead, overdue)

        # This holds the GIL for longer than any handler with a timeout could.
        assert finish(lead, add(lead, "slow", 20)) == pid
    assert "replac" not in worker.log


def test_max_tasks_replaces_a_process_without_cutting_off_a_step(lead):
    write("go")
    with serving("jobs", "--max-tasks", "2", "--grace", "0s"):
        neighbour, old = start(lead, "ahold", "later")
        pids = [finish(lead, add(lead, "hold", "go")) for _ in range(5)]
        assert [pids.count(pid) for pid in dict.fromkeys(pids)] == [2, 2, 1]
        assert not has_exited(old)

        Path("later").touch()
        finish(lead, neighbour)
        eventually(lambda: has_exited(old))

    assert list_starts("later") == [old]
    assert_never_charged(lead, [neighbour])
