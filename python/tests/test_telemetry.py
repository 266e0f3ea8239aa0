"""Runs and steps show up in the program's own log and traces."""

import asyncio
import logging
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext, suppress

import pytest
from agentcoord import Fatal, Snooze, Suspended, aio, define
from clients import PATIENCE, async_test, work_until_empty
from journeys import run_once
from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from opentelemetry.sdk.trace.sampling import ALWAYS_ON, Decision, StaticSampler

tracer = trace.get_tracer("application")
sampler = StaticSampler(Decision.DROP)


@pytest.fixture
def spans(monkeypatch):
    """Returns the spans that have ended so far."""
    # A process can only set its provider once, so this one records nothing during other tests.
    if not isinstance(trace.get_tracer_provider(), TracerProvider):
        trace.set_tracer_provider(TracerProvider(sampler))
    monkeypatch.setattr(sampler, "should_sample", ALWAYS_ON.should_sample)

    exporter = InMemorySpanExporter()
    trace.get_tracer_provider().add_span_processor(SimpleSpanProcessor(exporter))
    yield exporter.get_finished_spans
    exporter.shutdown()


def summarize(spans):
    return [(span.name, span.attributes["agentcoord.outcome"], span.status.is_ok) for span in spans]


def throw(error):
    raise error


def run_review(coord):
    def review(task):
        draft = task.step("draft", str, task.payload)
        with suppress(Suspended):
            task.approval("publish", "private", payload=draft)
        return draft

    task_id = coord.create_task("private", payload="private", tags="review")
    coord.work(review, limit=1)
    coord.approvals.vote(coord.approvals.list()[0].id, "approve", by="ada")
    coord.work(review, limit=1)
    return task_id


def test_a_start_a_wait_and_an_end_are_logged(coord, caplog):
    caplog.set_level(logging.INFO, "agentcoord")
    task_id = run_review(coord)

    assert [re.sub(r" after \S+s", "", record.message) for record in caplog.records if record.levelname == "INFO"] == [
        f"task {task_id} started: 'private' (attempt 1)",
        f"task {task_id} is waiting for approval 'publish'",
        f"task {task_id} ended its run: waiting",
        f"task {task_id} started: 'private' (attempt 1)",
        f"task {task_id} ended its run: returned",
    ]


@pytest.mark.parametrize("client", ["blocking", "asyncio"])
def test_logs_escape_control_characters(coord, caplog, client):
    caplog.set_level(logging.INFO, "agentcoord")
    coord.create_task("café\x1b[2J\nforged")
    work_until_empty(client, lambda task: throw(Fatal(task.title)))

    assert all(message.isprintable() for message in caplog.messages)
    assert sum(r"café\x1b[2J\nforged" in message for message in caplog.messages) == 2


def test_each_run_and_each_new_step_is_a_span(coord, spans):
    task_id = run_review(coord)

    assert summarize(spans()) == [
        ("step draft", "returned", True),
        ("run task", "waiting", True),
        ("run task", "returned", True),
    ]
    for span in spans():
        assert span.attributes["agentcoord.task.id"] == task_id and "private" not in span.to_json()


@pytest.mark.parametrize(("error", "outcome"), [(KeyError("private"), "failed"), (Snooze(60, "private"), "snoozed")])
def test_only_a_failure_is_an_error_and_its_text_is_left_out(coord, spans, error, outcome):
    coord.create_task("ask")
    coord.work(lambda task: task.step("ask", throw, error), limit=1)

    assert summarize(spans()) == [(name, outcome, outcome != "failed") for name in ["step ask", "run task"]]
    assert not any("private" in span.to_json() for span in spans())


def test_a_subtask_and_its_span_know_their_parent(coord, spans):
    parent = coord.create_task("parent")
    coord.work(lambda task: task.parent_id or task.subtasks("parts", ["child"])[0].result(), until_empty=True)

    assert coord.wait_task(parent).result() == parent
    assert [span.attributes.get("agentcoord.task.parent_id") for span in spans()] == [None, parent, None]


@async_test
async def test_the_programs_own_spans_nest_in_concurrent_steps(workspace, spans):
    started = {name: asyncio.Event() for name in "ab"}

    async def ask(name, other):
        started[name].set()
        await started[other].wait()
        tracer.start_span(name).end()

    async def handle(task):
        await asyncio.gather(task.step("a", ask, "a", "b"), task.step("b", ask, "b", "a"))

    async with aio.CoordinationClient.session("amber") as coord:
        await coord.create_task("ask")
        await coord.work(handle, until_empty=True)

    names = {span.context.span_id: span.name for span in spans()}
    parents = {span.name: names[span.parent.span_id] for span in spans() if span.parent}
    assert parents == {"a": "step a", "b": "step b", "step a": "run task", "step b": "run task"}


def test_one_trace_follows_a_request_into_its_task_later_runs_and_subtasks(coord, spans):
    def handle(task):
        if not task.parent_id:
            task.subtasks("parts", ["one", "two"])

    with tracer.start_as_current_span("POST /orders") as request:
        task_id = coord.create_task("Order", key="order")
    with tracer.start_as_current_span("POST /orders"):
        assert coord.create_task("Order", key="order") == task_id
    coord.work(handle, limit=4)

    created, *_ = [span for span in spans() if span.kind == trace.SpanKind.PRODUCER]
    first, one, two, last = [span for span in spans() if span.kind == trace.SpanKind.CONSUMER]
    assert created.parent == request.get_span_context()
    assert [span.parent.span_id for span in (first, last)] == [created.context.span_id] * 2
    assert [span.parent.span_id for span in (one, two)] == [first.context.span_id] * 2
    assert [link.context.span_id for link in last.links] == [created.context.span_id]
    assert last.attributes["messaging.message.id"] == task_id

    untraced_id = coord.create_task("Unrelated")
    coord.work(handle, limit=1)
    assert (spans()[-1].attributes["messaging.message.id"], spans()[-1].parent) == (untraced_id, None)


def list_errors(caplog):
    errors = [record.message for record in caplog.records if record.levelno >= logging.ERROR]
    return [re.sub(r"task \w+ ended its run after \S+s: ", "", message) for message in errors]


def return_once_lost(task):
    while not task.is_lost:
        time.sleep(0.01)


async def hang(task):
    await asyncio.sleep(PATIENCE)


def run_definition(coord, definition, **options):
    async def work():
        async with aio.CoordinationClient.session("worker") as worker:
            await worker.work([definition], limit=1, **options)

    if definition.function is hang:
        asyncio.run(work())
    else:
        coord.work([definition], limit=1, **options)


@pytest.mark.parametrize("handler", ["returns", "stuck", "asyncio"])
def test_a_timeout_is_an_error(coord, spans, caplog, request, handler):
    has_finished = threading.Event()
    request.addfinalizer(has_finished.set)
    function = {"returns": return_once_lost, "stuck": lambda task: has_finished.wait(), "asyncio": hang}[handler]
    ask = define(name="ask", timeout=1)(function)
    coord.create_task(ask.new())
    run_definition(coord, ask)

    assert list_errors(caplog) == ["failed (timed out after 1s)"]
    assert summarize(spans()) == [("run task", "failed", False)]
    assert spans()[0].attributes["error.type"] == "timeout"


@pytest.mark.parametrize("handler", [return_once_lost, hang])
def test_an_expired_lease_is_an_error(coord, spans, caplog, handler):
    coord.create_task("ask")
    run_once(coord, handler, lease=2)

    assert list_errors(caplog) == ["failed (timed out: its lease expired)"]
    assert summarize(spans()) == [("run task", "failed", False)]


def test_a_cancelled_run_is_not_an_error(coord, spans, caplog):
    def cancel_itself(task):
        coord.cancel_task(task.id, "the customer pressed Stop")
        return_once_lost(task)

    coord.create_task("ask")
    run_once(coord, cancel_itself)
    assert (summarize(spans()), list_errors(caplog)) == ([("run task", "interrupted", True)], [])


def swallow_a_mistake(task):
    with suppress(Fatal):
        task.emit("outside a step")


@pytest.mark.parametrize(
    ("handler", "outcome", "errors"),
    [
        (lambda task: "done", "returned", 0),
        (lambda task: task.snooze(60), "snoozed", 0),
        (lambda task: throw(Snooze(0)), "snoozed", 0),
        (lambda task: task.release(), "interrupted", 0),
        (lambda task: task.fail("no stock"), "failed", 1),
        (lambda task: throw(KeyError("model")), "failed", 1),
        (lambda task: threading.Lock(), "failed", 2),
        (swallow_a_mistake, "failed", 1),
    ],
)
def test_a_run_reports_the_ending_that_was_recorded(coord, spans, caplog, handler, outcome, errors):
    coord.create_task("ask")
    run_once(coord, handler)

    assert summarize(spans()) == [("run task", outcome, outcome != "failed")]
    assert len(list_errors(caplog)) == errors


@pytest.mark.parametrize("client", ["blocking", "asyncio"])
def test_an_idle_worker_reports_its_last_run(coord, spans, client):
    def wait_for_span():
        while not spans():
            time.sleep(0.01)

    async def work_with_asyncio():
        async def handle(task):
            pass

        async with aio.CoordinationClient.session("worker") as worker:
            working = asyncio.create_task(worker.work(handle))
            await asyncio.to_thread(wait_for_span)
            working.cancel()

    coord.create_task("ask")
    if client == "asyncio":
        asyncio.run(work_with_asyncio())
    else:
        stop = threading.Event()
        with ThreadPoolExecutor() as pool:
            pool.submit(coord.work, str, until=stop)
            wait_for_span()
            stop.set()
    assert summarize(spans()) == [("run task", "returned", True)]


def test_only_the_run_that_receives_a_message_links_to_its_sender(coord, spans):
    def chat(task):
        with tracer.start_as_current_span("turn"):
            return [task.receive(f"message-{turn}") for turn in range(3)]

    task_id = coord.create_task("chat")
    run_once(coord, chat)
    for is_traced in (True, False, True):
        with tracer.start_as_current_span("POST /messages") if is_traced else nullcontext():
            coord.send_to_task(task_id, "Hello")
        run_once(coord, chat)

    first, second = [span for span in spans() if span.name == "send message"]
    assert [span.context for span in spans() if span.name == "POST /messages"] == [first.parent, second.parent]
    links = [[link.context.span_id for link in span.links] for span in spans() if span.name == "run task"]
    assert links == [[], [first.context.span_id], [], [second.context.span_id]]
    assert coord.wait_task(task_id).result() == ["Hello"] * 3


@async_test
async def test_a_worker_that_nobody_awaits_logs_its_error(workspace, caplog):
    async with aio.CoordinationClient.session("web") as coord:
        mistaken = asyncio.create_task(coord.work([define(cleanup=lambda task, ended: None)(hang)]))
        await asyncio.wait([mistaken])

    [error] = list_errors(caplog)
    assert error.startswith("the worker has stopped: TypeError: the handler must be an `async def` function")
    assert isinstance(mistaken.exception(), TypeError)


def test_a_worker_in_a_thread_logs_an_error_that_stops_it_later(coord, caplog):
    coord.create_task("ask")
    with ThreadPoolExecutor() as pool:
        pool.submit(coord.work, lambda task: hang(task))

    [error] = list_errors(caplog)
    assert error.startswith("the worker has stopped: TypeError") and "is asynchronous" in error


@async_test
async def test_cancelling_a_worker_is_not_an_error(workspace, spans, caplog):
    async def cancel_the_worker(task):
        worker.cancel()
        await hang(task)

    async with aio.CoordinationClient.session("web") as coord:
        await coord.create_task("ask")
        worker = asyncio.create_task(coord.work(cancel_the_worker))
        await asyncio.wait([worker])
    assert (summarize(spans()), list_errors(caplog)) == ([("run task", "interrupted", True)], [])
