"""Reports a task's runs and steps to the program's log and to OpenTelemetry.

A task carries the context of the span that created it, so one trace covers a request, its task's runs and their
subtasks. The spans follow OpenTelemetry's conventions for messaging.

Spans usually leave the machine, so they don't include titles, payloads, results or the text of errors.
"""

from __future__ import annotations

import functools
import json
import sys
import time
from collections.abc import Callable, Generator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from typing import TYPE_CHECKING

from .._bridge.calls import logger
from ..errors import Snooze, Suspended
from .failures.causes import is_cancellation
from .failures.severity import is_interruption, unwrap

if TYPE_CHECKING:
    from opentelemetry.trace import Span, Tracer

    from .._native import Task

_Attributes = dict[str, str | int | list[str]]


@contextmanager
def report_run(task: Task) -> Generator[None, None, None]:
    """Surrounds one run of a handler."""
    started = time.monotonic()

    def classify(error: BaseException | None) -> str:
        # The task waits even if its handler has caught `Suspended`.
        return "waiting" if task.is_suspended else _classify(error)

    def log_end(outcome: str) -> None:
        logger.info("task %s ended its run after %.2fs: %s", task.id, time.monotonic() - started, outcome)

    with _span(_start_run_span(task), classify) if _is_tracing() else nullcontext():
        logger.info("task %s started: %r (attempt %d)", task.id, task.title, task.attempt)
        try:
            yield
        except BaseException as error:
            log_end(classify(error))
            raise
        log_end(classify(None))


def report_step(task: Task, name: str) -> AbstractContextManager[None]:
    """Surrounds a step that isn't being replayed."""
    if not _is_tracing():
        return nullcontext()
    attributes = {**_describe_task(task), "agentcoord.step.name": name}
    return _span(_get_tracer().start_span(f"step {name}", attributes=attributes), _classify)


@contextmanager
def report_creation() -> Generator[str | None, None, None]:
    """Surrounds a call that creates tasks, and yields the trace context to store with them, if there is one."""
    if get_trace_context() is None:
        yield None
        return

    from opentelemetry.trace import SpanKind

    span = _get_tracer().start_span("create task", kind=SpanKind.PRODUCER, attributes=_describe_operation("send"))
    with _span(span, _classify):
        yield get_trace_context()


def get_trace_context() -> str | None:
    """Returns the current span's W3C headers as JSON, or `None` outside a trace. Baggage is left out."""
    if not _is_tracing():
        return None

    from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

    carrier: dict[str, str] = {}
    TraceContextTextMapPropagator().inject(carrier)
    return json.dumps(carrier) if carrier else None


def is_collecting_spans() -> bool:
    """Returns whether it's worth reading each task's trace context. Many libraries import the API without using it."""
    if not _is_tracing():
        return False

    from opentelemetry import trace

    return not isinstance(trace.get_tracer_provider(), trace.ProxyTracerProvider | trace.NoOpTracerProvider)


def report_wait(task: Task, kind: str, name: str) -> None:
    logger.info("task %s is waiting for %s %r", task.id, "message" if kind == "receive" else kind, name)


def _classify(error: BaseException | None) -> str:
    if error is None:
        return "returned"

    error = unwrap(error)
    if isinstance(error, Snooze):
        return "snoozed"
    if is_cancellation(error) or is_interruption(error) or isinstance(error, GeneratorExit | Suspended):
        return "interrupted"
    return "failed"


def _is_tracing() -> bool:
    # A program that collects spans has already imported this. Others shouldn't have to pay for the import.
    return "opentelemetry.trace" in sys.modules


def _start_run_span(task: Task) -> Span:
    from opentelemetry import trace
    from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

    parent = None
    links = []
    if task.trace_context is not None:
        parent = TraceContextTextMapPropagator().extract(json.loads(task.trace_context))
        # The second is any span that the worker itself runs in, which would otherwise have been the parent.
        related = [trace.get_current_span(parent).get_span_context(), trace.get_current_span().get_span_context()]
        links = [trace.Link(context) for context in related if context.is_valid]

    attributes = {**_describe_task(task), **_describe_operation("process"), "messaging.message.id": task.id}
    if len(task.tags) == 1:
        attributes["messaging.destination.name"] = task.tags[0]
    return _get_tracer().start_span("run task", parent, trace.SpanKind.CONSUMER, attributes, links)


def _describe_operation(kind: str) -> _Attributes:
    return {"messaging.system": "agentcoord", "messaging.operation.name": kind, "messaging.operation.type": kind}


@contextmanager
def _span(span: Span, classify: Callable[[BaseException | None], str]) -> Generator[None, None, None]:
    """Makes a span current, and ends it with the block's outcome."""
    from opentelemetry import context, trace

    token = context.attach(trace.set_span_in_context(span))
    try:
        yield
        span.set_attribute("agentcoord.outcome", classify(None))
    except BaseException as error:
        outcome = classify(error)
        span.set_attribute("agentcoord.outcome", outcome)
        if outcome == "failed":
            span.set_attribute("error.type", type(unwrap(error)).__qualname__)
            span.set_status(trace.StatusCode.ERROR)
        raise
    finally:
        span.end()
        # An abandoned coroutine is closed from another context, where detaching would log an error.
        if not isinstance(sys.exc_info()[1], GeneratorExit):
            context.detach(token)


@functools.cache
def _get_tracer() -> Tracer:
    from opentelemetry import trace

    return trace.get_tracer("agentcoord")


def _describe_task(task: Task) -> _Attributes:
    attributes: _Attributes = {
        "agentcoord.task.id": task.id,
        "agentcoord.task.attempt": task.attempt,
        "agentcoord.task.tags": task.tags,
    }
    if task.parent_id is not None:
        attributes["agentcoord.task.parent_id"] = task.parent_id
    return attributes
