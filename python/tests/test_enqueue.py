"""`enqueue` and its session, a definition's schedule, and the module that its tasks record."""

import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import datetime, timezone
from decimal import Decimal
from typing import Any
from uuid import UUID, uuid4

import pytest
from agentcoord import CoordinationClient, Task, TempWorkspace, aio, define
from agentcoord.testing import AsyncWorkflowTest, WorkflowTest
from clients import PATIENCE, async_test
from conftest import start_redis
from operations import eventually
from ports import free_port

PRELUDE = """
import asyncio, os, subprocess, sys
from concurrent.futures import ThreadPoolExecutor
import agentcoord

@agentcoord.define()
def bill(task, order: int, currency: str = "usd") -> str:
    return f"{order} {currency}"
"""


@dataclass
class Receipt:
    text: str


@define()
def bill(task: Task, order: int, currency: str = "usd") -> Receipt:
    return Receipt(f"{order} {currency}")


def run_python(*arguments):
    done = subprocess.run([sys.executable, *arguments], capture_output=True, text=True, timeout=PATIENCE)
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_threads_and_event_loops_share_a_session_and_a_fork_gets_its_own(coord):
    program = """
async def enqueue_many():
    await asyncio.gather(*(bill.aenqueue(order) for order in range(8)))

with ThreadPoolExecutor(8) as pool:
    pool.submit(asyncio.run, enqueue_many())
    handle, *_ = pool.map(bill.enqueue, range(8))
asyncio.run(enqueue_many())

if (child := os.fork()) == 0:
    bill.enqueue(7, "eur")
    try:
        handle.result(timeout=0)
    except TimeoutError:
        sys.exit()
    sys.exit(1)
assert os.waitpid(child, 0)[1] == 0
bill.enqueue(8)
"""
    run_python("-c", PRELUDE + program)

    creators = [task.created_by for task in coord.tasks.list()]
    assert sorted(map(creators.count, set(creators))) == [1, 25]
    assert [agent.name for agent in coord.agents.list()] == ["amber"]


def test_a_handle_waits_for_its_result(coord):
    with subprocess.Popen([sys.executable, "-c", PRELUDE + "assert bill.enqueue(7, 'eur').result() == '7 eur'"]) as web:
        coord.work(define(name="bill")(lambda task, order, currency: f"{order} {currency}"), limit=1)
    assert web.returncode == 0


def test_an_evicted_session_is_replaced(coord):
    program = """
bill.enqueue(7)
subprocess.run(["agentcoord", "agents", "evict", "producer", "--reason", "by mistake"], check=True)
bill.enqueue(8)
"""
    run_python("-c", PRELUDE + program)
    assert len(coord.tasks.list()) == 2


def test_enqueueing_recovers_once_redis_is_back(home, monkeypatch):
    port = free_port()
    monkeypatch.setenv("AGENTCOORD_BACKEND", "redis")
    monkeypatch.setenv("AGENTCOORD_NAMESPACE", "shop")
    monkeypatch.setenv("AGENTCOORD_REDIS_URL", f"redis://127.0.0.1:{port}")
    program = """
for line in sys.stdin:
    try:
        print(len(bill.enqueue(7).id), flush=True)
    except agentcoord.Unavailable:
        print("down", flush=True)
"""
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with subprocess.Popen([sys.executable, "-c", PRELUDE + program], **pipes) as web:

        def enqueue():
            print(file=web.stdin, flush=True)
            return web.stdout.readline().strip()

        assert enqueue() == "down"
        for _ in range(2):
            server, _ = start_redis(home, port)
            try:
                # A call may fail while the client is still reconnecting.
                assert any(enqueue() == "8" for _ in range(20))
            finally:
                server.terminate()
                server.wait()
    assert web.returncode == 0


def test_a_test_gets_the_tasks_of_every_thread(home):
    with WorkflowTest(bill) as test, ThreadPoolExecutor() as pool:
        handle = pool.submit(bill.enqueue, 7, currency="eur").result()
        with pytest.raises(TimeoutError):
            handle.result()
        test.run()
        assert (handle.id, handle.result()) == (test.task_id, Receipt("7 eur"))
    assert list(home.iterdir()) == []


def test_a_handler_enqueues_in_its_workers_workspace_and_only_once_in_a_step(home):
    handles = []

    @define(backoff=0)
    def check_out(task: Task):
        with ThreadPoolExecutor() as pool:
            handles.append(pool.submit(task.step, "bill", bill.enqueue, 7).result())
        task.step("bill more", lambda: [bill.using(delay=0).enqueue(8)])
        if task.attempt == 1:
            raise ConnectionError

    with TempWorkspace() as workspace, workspace.session("worker") as coord:
        coord.create_task(check_out.new())
        assert coord.work([check_out, bill], until_empty=True).completed == 3
        assert [handle.result() for handle in handles] == [Receipt("7 usd")] * 2


@async_test
async def test_asyncio_handlers_enqueue_in_steps_too(home):
    @define()
    async def double(task: aio.Task, number: int) -> int:
        return 2 * number

    @define()
    async def start(task: aio.Task) -> str:
        return (await task.step("double", double.using(key="double").aenqueue, 4)).id

    async with AsyncWorkflowTest([start, double]) as test:
        handle = await start.aenqueue()
        await test.run()
        assert double.result(await test.coord.wait_task(await handle.aresult())) == 8


def test_a_handler_cannot_wait_for_a_task_that_needs_its_slot(coord):
    task_id = coord.create_task((wait := define(name="wait")(lambda task: bill.enqueue(7).result())).new())
    assert coord.work([wait, bill], until_empty=True).completed == 1
    assert "use `task.subtasks`" in coord.tasks.get(task_id).error


def test_an_argument_arrives_as_it_was_or_is_refused(home):
    @define()
    def pay(
        task, order, amount: Decimal = Decimal(0), extra: dict[str, Any] | None = None, note: str = "", **ids: UUID
    ):
        return repr([order, amount, extra, note, ids])

    user = uuid4()
    with WorkflowTest(pay) as test:
        for arguments in [{"order": Decimal("1.10")}, {"order": user}, {"order": 7, "extra": {"at": datetime.now()}}]:
            with pytest.raises(TypeError, match="annotate the parameter"):
                pay.enqueue(**arguments)
        handle = pay.enqueue((7, 8), Decimal("1.10"), {"a": 1}, user, user=user)
        test.run()
        assert handle.result() == repr([[7, 8], Decimal("1.10"), {"a": 1}, str(user), {"user": user}])


def test_a_function_that_lacks_its_task_is_refused():
    with pytest.raises(TypeError, match="would get its task as `order`"):

        @define()
        def refund(order: int, cents: int = 0): ...


def test_a_decorator_that_hides_a_coroutine_only_fails_its_own_tasks(coord):
    async def send(*arguments): ...

    def hide(task, ended=None):
        return send(task)

    hidden = define(name="hidden", max_attempts=1, cleanup=hide, cleanup_attempts=1)(lambda task: hide(task))
    coord.create_tasks([hidden.new(), bill.new(7)])
    assert coord.work([hidden, bill], until_empty=True).completed == 1
    assert ["returned a coroutine" in task.error for task in coord.tasks.list(status="dead")] == [True, True]


def test_each_occurrence_of_a_schedule_runs_once_with_several_workers(coord):
    stop = threading.Event()
    runs = []

    @define(schedule="* * * * * *")
    def tick(task: Task, note: str = "tick"):
        runs.append(task.client.tasks.get(task.id).created_at.replace(microsecond=0))
        if len(runs) >= 3:
            stop.set()

    def work():
        with CoordinationClient.session("worker") as worker:
            worker.work(tick, until=stop)

    with ThreadPoolExecutor() as pool:
        for worker in [pool.submit(work) for _ in range(3)]:
            worker.result()
    assert len(set(runs)) == len(runs) >= 3


def test_a_paused_schedule_does_not_pile_up(coord):
    coord.pause_tasks(tag="tick")
    with coord.events() as events:
        coord.work(define(name="tick", schedule="* * * * * *")(lambda task: None), limit=0)
        for _ in range(3):
            while events.next(PATIENCE).verb != "schedule/run":
                pass
    assert len(coord.tasks.list()) == 1


def test_a_deploy_changes_a_schedule_and_a_test_has_none(coord):
    for cron, zone in [("0 3 1 1 *", None), ("0 4 1 1 *", "Asia/Tokyo")]:
        sweep = define(name="sweep", schedule=cron, zone=zone)(lambda task: None)
        coord.work(sweep, until_empty=True)
        assert [(each.name, each.cron, each.zone) for each in coord.schedules()] == [("sweep", cron, zone or "UTC")]

    with WorkflowTest(sweep) as test:
        test.start(sweep.new())
        assert test.coord.schedules() == []


def test_a_schedule_that_a_deploy_has_removed_stops_with_the_old_workers(coord, agentcoord):
    run_python("-c", PRELUDE + SCHEDULING_WORKER)
    eventually(lambda: coord.schedules()[0].next_run < datetime.now(timezone.utc))
    [before] = coord.schedules()

    coord.work(define(name="tick")(lambda task: None), until_empty=True)
    assert coord.schedules() == [before]
    agentcoord("tasks", "unschedule", "tick")


SCHEDULING_WORKER = """
with agentcoord.CoordinationClient.session("old") as coord:
    coord.work(agentcoord.define(name="tick", schedule="* * * * * *")(lambda task: None), limit=1)
"""
JOBS = """
from agentcoord import CoordinationClient, define

@define(cleanup=lambda task, pk, ended: print("cleaned up"))
def process(task, pk: int):
    print(__name__)

if __name__ == "__main__":
    process.using(key="7").enqueue(7)
"""
WORKER = """
import pathlib, documents
{deploy}
with documents.CoordinationClient.session("worker") as coord:
    coord.work(documents.process, limit=2, until_empty=True)
"""


@pytest.mark.parametrize("enqueue", [["billing/invoices.py"], ["-m", "billing.invoices"]], ids=["script", "module"])
def test_a_task_is_not_run_by_another_modules_definition(coord, workspace, monkeypatch, enqueue):
    monkeypatch.setenv("PYTHONPATH", str(workspace / "billing"))
    (workspace / "billing").mkdir()
    (workspace / "billing/invoices.py").write_text(JOBS)
    (workspace / "documents.py").write_text(JOBS)
    run_python(*enqueue)

    assert run_python("-c", WORKER.format(deploy="")) == ""
    assert ["rename one of them" in task.error for task in coord.tasks.list(status="failed")] == [True, True]


@pytest.mark.parametrize(
    "deploy",
    [
        "pathlib.Path('invoices.py').unlink()",
        "pathlib.Path('invoices.py').write_text('from documents import process')",
        "pathlib.Path('invoices.py').write_text('def (')",
        "pathlib.Path('documents.py').write_text('from invoices import process')",
    ],
    ids=["deleted", "imported", "broken", "under a running worker"],
)
def test_a_definition_that_has_moved_keeps_its_tasks_and_keys(coord, workspace, deploy):
    for name in ["invoices.py", "documents.py"]:
        (workspace / name).write_text(JOBS)
        run_python(name)
    assert run_python("-c", WORKER.format(deploy=deploy)) == "documents\n"
