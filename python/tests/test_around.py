"""`around` surrounds every run and cleanup with the program's own context manager."""

import asyncio
import gc
import threading
import weakref
from contextlib import asynccontextmanager, contextmanager, nullcontext, suppress
from contextvars import ContextVar

import flask
import pytest
from agentcoord import CoordinationClient, Fatal, Suspended, aio, define
from agentcoord.testing import AsyncWorkflowTest, WorkflowTest
from clients import PATIENCE, async_test, work_until_empty
from journeys import run_once

both_clients = pytest.mark.parametrize("client", ["blocking", "asyncio"])
current = ContextVar("current")


class Recorder:
    """Records how each run exits, and tries to swallow its exception."""

    def __init__(self):
        self.exits = []

    @contextmanager
    def __call__(self, task):
        current.set((task.id, threading.current_thread()))
        try:
            yield
            self.exits.append(None)
        except BaseException as error:
            self.exits.append(type(error))


def throw(error):
    raise error


@both_clients
def test_each_run_is_surrounded_in_its_own_thread_and_context(coord, client):
    tasks = coord.create_tasks(["a", "b", "c"])
    around = Recorder()

    def handle(task):
        return current.get() == (task.id, threading.current_thread())

    work_until_empty(client, handle, concurrency=3, around=around)
    assert [outcome.result() for outcome in coord.wait_tasks(tasks)] == [True] * 3
    assert around.exits == [None] * 3


@both_clients
def test_it_sees_an_exception_and_cannot_swallow_it(coord, client):
    task_id = coord.create_task("ask", max_attempts=1)
    around = Recorder()
    work_until_empty(client, lambda task: throw(KeyError("model")), around=around)

    assert around.exits == [KeyError]
    assert coord.wait_task(task_id).reason == "KeyError: 'model'"


def wait(task):
    return task.receive("question")


def wrap_the_wait(task):
    try:
        return task.receive("question")
    except Suspended as error:
        raise RuntimeError("the graph has failed") from error


def swallow_the_wait(task):
    with suppress(Suspended):
        return task.receive("question")


async def wait_with_asyncio(task):
    return await task.receive("question")


waiting_handlers = pytest.mark.parametrize("handler", [wait, wrap_the_wait, swallow_the_wait, wait_with_asyncio])


@waiting_handlers
def test_a_wait_is_a_normal_exit(coord, handler):
    task_id = coord.create_task("chat")
    around = Recorder()
    run_once(coord, handler, around=around)
    assert coord.tasks.get(task_id).waiting_for.kind == "receive"

    coord.send_to_task(task_id, "Hello")
    run_once(coord, handler, around=around)
    assert coord.wait_task(task_id).result() == "Hello"
    assert around.exits == [None, None]
    assert not coord.tasks.get(task_id).failed_attempts


@contextmanager
def fail_on_exit(task):
    yield
    raise ConnectionError("the database is down")


@both_clients
@pytest.mark.parametrize("around", [fail_on_exit, lambda task: throw(ConnectionError("the database is down"))])
def test_its_own_error_fails_the_attempt(coord, client, around):
    task_id = coord.create_task("ask", max_attempts=2, backoff=0.001)
    work_until_empty(client, lambda task: "done", around=around)

    task = coord.tasks.get(task_id)
    assert (task.status, task.attempt, task.error) == ("dead", 2, "ConnectionError: the database is down")


@waiting_handlers
def test_its_own_error_after_a_wait_fails_the_attempt_and_the_next_one_waits(coord, handler, caplog):
    task_id = coord.create_task("chat", backoff=0.001)
    run_once(coord, handler, around=fail_on_exit)
    assert len(coord.tasks.get(task_id).failed_attempts) == 1
    assert "the database is down" in caplog.text

    run_once(coord, handler)
    assert coord.tasks.get(task_id).waiting_for.kind == "receive"
    coord.send_to_task(task_id, "Hello")
    run_once(coord, handler)
    assert coord.wait_task(task_id).result() == "Hello"


def test_a_retry_after_its_own_error_asks_for_approval_only_once(coord):
    def publish(task):
        return task.approval("publish", "Publish it").status

    task_id = coord.create_task("post", backoff=0.001)
    run_once(coord, publish, around=fail_on_exit)
    run_once(coord, publish)

    [request] = coord.approvals.list()
    coord.approvals.vote(request.id, "approve", by="ada")
    run_once(coord, publish)
    assert coord.wait_task(task_id).result() == "approved"


def test_the_test_helper_surrounds_a_cleanup_too(home):
    seen = []

    @define(cleanup=lambda task, ended: seen.append(current.get()[0] == task.id != ended.id))
    def index(task):
        raise Fatal("the file is corrupt")

    around = Recorder()
    with WorkflowTest([index], around=around) as test:
        test.start(index.new())
    assert (around.exits, seen) == ([Fatal, None], [True])


@async_test
async def test_an_asynchronous_manager_runs_in_the_handlers_task(home):
    tasks = []

    @asynccontextmanager
    async def around(task):
        tasks.append(asyncio.current_task())
        yield
        tasks.append(asyncio.current_task())

    async def handle(task):
        tasks.append(asyncio.current_task())
        await task.receive("question")

    async with AsyncWorkflowTest(handle, around=around) as test:
        await test.start()
    assert tasks == [tasks[0]] * 3


@async_test
async def test_it_cannot_swallow_a_cancellation(workspace):
    has_started = asyncio.Event()
    around = Recorder()

    async def handle(task):
        has_started.set()
        await asyncio.sleep(PATIENCE)

    async with aio.CoordinationClient.session("amber") as coord:
        task_id = await coord.create_task("ask")
        worker = asyncio.create_task(coord.work(handle, around=around))
        await has_started.wait()
        worker.cancel()
        await asyncio.wait([worker])

        task = await coord.tasks.get(task_id)
    assert (around.exits, task.status, len(task.failed_attempts)) == ([asyncio.CancelledError], "pending", 0)


def test_a_waiting_handlers_locals_are_freed_without_the_collector(coord, request):
    references = []

    def handle(task):
        document = Recorder()
        references.append(weakref.ref(document))
        task.receive("question")

    request.addfinalizer(gc.enable)
    gc.disable()
    coord.create_task("chat")
    coord.work(handle, limit=1, around=nullcontext)
    assert references[0]() is None


def undecorated(task):
    yield


@asynccontextmanager
async def asynchronous(task):
    yield


@pytest.mark.parametrize("around", [nullcontext(), flask.Flask("shop").app_context, undecorated, asynchronous])
def test_a_mistake_is_refused_before_any_task_is_claimed(coord, around):
    task_id = coord.create_task("ask")
    with pytest.raises(TypeError, match="around"):
        coord.work(print, until_empty=True, around=around)
    assert coord.tasks.get(task_id).attempt == 0


@both_clients
def test_each_run_gets_a_new_flask_context_if_the_worker_was_started_in_one(home, client):
    app = flask.Flask("shop")
    seen, torn_down = [], []
    app.teardown_appcontext(lambda error: torn_down.append((flask.g.get("title"), type(error))))

    def handle(task):
        seen.append(flask.has_app_context() and flask.g.setdefault("title", task.title))
        if task.title == "declined":
            raise Fatal("no")

    with CoordinationClient.session("shop") as coord:
        coord.create_task("outside")
        work_until_empty(client, handle)
        coord.create_tasks(["declined", "paid"])
        with app.app_context():
            work_until_empty(client, handle)
            assert torn_down == [("declined", Fatal), ("paid", type(None))]

    assert seen == [False, "declined", "paid"]


@pytest.mark.parametrize("passes_around", [False, True])
def test_concurrent_handlers_get_their_own_flask_contexts(home, passes_around):
    app = flask.Flask("shop")
    both_are_running = threading.Barrier(2)

    def handle(task):
        flask.g.title = task.title
        both_are_running.wait(PATIENCE)
        return flask.g.title

    with app.app_context(), CoordinationClient.session("shop") as coord:
        tasks = coord.create_tasks(["a", "b"])
        around = (lambda task: app.app_context()) if passes_around else None
        coord.work(handle, concurrency=2, until_empty=True, around=around)
        assert [outcome.result() for outcome in coord.wait_tasks(tasks)] == ["a", "b"]
