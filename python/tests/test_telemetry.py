"""Runs and steps show up in the program's own log and traces."""

import asyncio
import logging
import re
from contextlib import suppress

import pytest
from agentcoord import Fatal, Snooze, Suspended, aio
from clients import async_test, work_until_empty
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
