"""The blocking worker: threads, stopping, and processes that are interrupted or killed."""

import queue
import signal
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from agentcoord import CoordinationClient, LeaseLost, SessionEnded, Unavailable
from clients import PATIENCE
from test_processes import child, start


def wait_until_lost(task):
    # `is_lost` is a flag for handlers to poll, so there's no event to wait for.
    deadline = time.monotonic() + PATIENCE
    while not task.is_lost:
        assert time.monotonic() < deadline
        time.sleep(0.005)


class Handler:
    """Reports each task that it starts, and then blocks until it's told to return."""

    def __init__(self):
        self.started = queue.Queue()
        self.may_return = threading.Event()

    def __call__(self, task):
        self.started.put(task)
        assert self.may_return.wait(PATIENCE)
        return "done"

    def next_task(self):
        return self.started.get(timeout=PATIENCE)


@pytest.fixture
def background():
    pool = ThreadPoolExecutor()
    yield pool.submit
    pool.shutdown(wait=False)


def test_handlers_run_at_the_same_time(coord):
    coord.create_tasks(["a", "b", "c", "d"])
    barrier = threading.Barrier(4, timeout=PATIENCE)

    assert coord.work(lambda task: barrier.wait(), concurrency=4, until_empty=True).completed == 4


def test_a_thread_that_lost_its_task_keeps_its_slot(coord, background):
    first, second = coord.create_tasks(["first", "second"])
    handler = Handler()
    worker = background(coord.work, handler, until_empty=True)
    task = handler.next_task()
    assert not task.is_lost

    coord.cancel_task(first)
    wait_until_lost(task)
    with pytest.raises(LeaseLost):
        task.progress("still here")
    assert coord.wait_task(second, timeout=0.1).reason == "not finished yet (pending)"

    handler.may_return.set()
    assert (worker.result(PATIENCE).lost, worker.result().completed) == (1, 1)


def test_a_thread_that_lost_its_task_leaves_its_approval_for_the_next_attempt(coord):
    task_id = coord.create_task("ask")
    errors = []

    def handle(task):
        approval = coord.request_approval("deploy", "Ship it", key=task.id)
        coord.cancel_task(task.id)
        with pytest.raises(LeaseLost) as error:
            approval.wait()
        errors.append(error.value.id)

    coord.work(handle, limit=1)

    assert errors == [task_id]


def test_a_thread_that_hangs_is_replaced(home, caplog):
    coord = CoordinationClient.session("worker")
    coord.create_tasks(["hangs", "next"])
    may_return = threading.Event()

    def handle(task):
        if task.title == "hangs":
            coord.cancel_task(task.id)
            may_return.wait()

    worked = coord.work(handle, until_empty=True)
    may_return.set()

    assert worked.completed == 1
    assert "continuing without it" in caplog.text


def test_a_worker_listens_for_lost_claims_even_if_it_never_had_to_wait(home, redis):
    def channels():
        command = ["redis-cli", "-p", str(redis), "pubsub", "channels", "ac:{listening}:*"]
        names = subprocess.run(command, capture_output=True, text=True, check=True).stdout.split()
        # The leader subscribes to its own channels in the background, which can happen at any time.
        return {name for name in names if not name.endswith(":leader") and ":bound/" not in name}

    with CoordinationClient.session("worker", redis_url=f"redis://127.0.0.1:{redis}", namespace="listening") as coord:
        task_id = coord.create_task("ready")

        coord.work(lambda task: len(channels()), limit=1)

        assert coord.wait_task(task_id).result() == 1


def test_a_task_claimed_without_a_worker_notices_its_loss(coord):
    cancelled, completed = map(coord.claim_task_by_id, coord.create_tasks(["a", "b"]))

    completed.complete()
    coord.cancel_task(cancelled.id)

    wait_until_lost(cancelled)
    assert not completed.is_lost


def test_stopping_lets_running_handlers_finish(coord, background):
    running, waiting = coord.create_tasks(["running", "waiting"])
    handler, stop = Handler(), threading.Event()
    worker = background(coord.work, handler, until=stop)
    handler.next_task()

    stop.set()
    handler.may_return.set()

    assert worker.result(PATIENCE).completed == 1
    assert [coord.tasks.get(task).status for task in (running, waiting)] == ["completed", "pending"]
    assert coord.work(handler, until=stop).completed == 0


def test_tasks_are_released_after_the_grace_period(coord, background):
    task_id = coord.create_task("slow")
    handler, stop = Handler(), threading.Event()
    worker = background(coord.work, handler, until=stop, grace=0.01)
    task = handler.next_task()

    stop.set()

    assert worker.result(PATIENCE).released == 1
    assert task.is_lost
    assert coord.tasks.get(task_id).status == "pending"
    handler.may_return.set()


def test_the_worker_raises_when_its_session_ends(coord, background):
    coord.create_task("slow")
    handler = Handler()
    session = CoordinationClient.session("worker")
    worker = background(session.work, handler)
    task = handler.next_task()

    session.close()

    with pytest.raises(SessionEnded):
        worker.result(PATIENCE)
    assert task.is_lost
    handler.may_return.set()


def test_an_asynchronous_handler_is_refused_even_behind_a_lambda(coord):
    task_id = coord.create_task("untouched")

    async def handle(task): ...

    for handler in [handle, lambda task: handle(task), "backend"]:
        with pytest.raises(TypeError, match="handler"):
            coord.work(handler)

    task = coord.tasks.get(task_id)
    assert (task.status, task.attempt) == ("pending", 0)


def test_a_handler_can_fork_without_disturbing_its_worker(coord):
    task_id = coord.create_task("fork")

    def handle(task):
        def use():
            for call in [task.complete, coord.tasks.list, lambda: coord.work(handle)]:
                with pytest.raises(Unavailable, match="forked"):
                    call()

        return child(use)

    assert coord.work(handle, until_empty=True).completed == 1
    assert coord.wait_task(task_id).result() == 0


BLOCKING_WORKER = """
import time
def handle(task):
    print("started", flush=True)
    time.sleep(3600)
coord = CoordinationClient.session("worker")
try:
    coord.work(handle, concurrency=4)
finally:
    print(coord.tasks.list()[0].status)
"""
ASYNCIO_WORKER = """
import asyncio
from agentcoord import aio
async def handle(task):
    print("started", flush=True)
    await asyncio.sleep(3600)
async def main():
    coord = await aio.CoordinationClient.session("worker")
    try:
        await coord.work(handle, concurrency=4)
    finally:
        print((await coord.tasks.list())[0].status)
asyncio.run(main())
"""
both_workers = pytest.mark.parametrize("code", [BLOCKING_WORKER, ASYNCIO_WORKER], ids=["blocking", "asyncio"])


@both_workers
def test_ctrl_c_releases_the_task_before_work_raises(coord, code):
    task_id = coord.create_task("slow")
    process = start(code)

    process.send_signal(signal.SIGINT)
    output, errors = process.communicate(timeout=PATIENCE)

    assert output == "pending\n"
    assert errors.endswith("KeyboardInterrupt\n")
    assert coord.tasks.get(task_id).attempt == 0


@both_workers
def test_a_killed_worker_loses_no_task(coord, code):
    task_id = coord.create_task("slow", backoff=0)
    process = start(code)

    process.kill()
    process.communicate()

    assert coord.work(lambda task: "rescued", limit=1).completed == 1
    assert [attempt.crashed for attempt in coord.tasks.get(task_id).failed_attempts] == [True]


def test_the_interpreter_can_exit_while_a_worker_is_busy(coord):
    coord.create_tasks(["quick"] * 300)
    code = """
import contextlib, threading
from agentcoord import SessionEnded
started = threading.Event()
coord = CoordinationClient.session("worker")
def work():
    with contextlib.suppress(SessionEnded):
        coord.work(lambda task: started.set(), concurrency=8)
threading.Thread(target=work, daemon=True).start()
started.wait()
print("exiting", flush=True)
"""
    process = start(code)
    _, errors = process.communicate(timeout=PATIENCE)

    assert (process.returncode, errors) == (0, "")
    assert coord.tasks.list(status="claimed") == []
