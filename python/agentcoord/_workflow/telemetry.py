"""Reports a task's runs and steps to the program's log, OpenTelemetry and Sentry.

A task carries the context of the span that created it, so one trace covers a request, its task's runs and their
subtasks. A message carries its sender's context, which the run that receives it links to. The spans follow
OpenTelemetry's conventions for messaging.

Spans usually leave the machine, so they don't include titles, payloads, results or the text of errors.
"""

from __future__ import annotations

import contextvars
import functools
import json
import logging
import sys
import time
from collections.abc import Generator
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from contextvars import ContextVar
from dataclasses import dataclass
from typing import TYPE_CHECKING

from .._bridge.calls import escape_controls, logger
from ..errors import Snooze, Suspended, TaskLost, Unavailable
from .failures.causes import is_cancellation
from .failures.severity import is_interruption, unwrap
from .sentry import isolate_run, report_failure

if TYPE_CHECKING:
    from opentelemetry.context import Context
    from opentelemetry.trace import Span, Tracer

    from .._native import Task, Worker

_Attributes = dict[str, str | int | list[str]]

# The span of the run that the current code belongs to.
_run_span: ContextVar[Span | None] = ContextVar("agentcoord run span", default=None)


@dataclass
class _Run:
    """What's known about a run until its ending has been recorded."""

    task_id: str
    span: Span | None
    started: float
    ended: float | None = None
    # The handler's own outcome and exception. They're left out if it had lost its task by then, as after a timeout.
    outcome: str | None = None
    error_type: str | None = None
    # These are only kept for Sentry.
    sentry_context: contextvars.Context | None = None
    error: BaseException | None = None


class RunReports:
    """Reports a worker's runs. Only the worker knows how one has ended, because it can overrule the handler."""

    def __init__(self, worker: Worker) -> None:
        self._worker = worker
        self._runs: dict[int, _Run] = {}

    @contextmanager
    def report_run(self, task: Task) -> Generator[None, None, None]:
        """Surrounds one run of a handler, which must have a context of its own."""
        span = _start_run_span(task) if _is_tracing() else None
        run = self._runs[task.token] = _Run(task.id, span, time.monotonic())
        _run_span.set(span)

        def record_exit(error: BaseException | None) -> None:
            run.ended = time.monotonic()
            # This can't be asked in a child that the handler has forked.
            with suppress(Unavailable):
                if not (task.is_lost or task.is_handed_over):
                    # The task waits even if its handler has caught `Suspended`.
                    run.outcome = "waiting" if task.is_suspended else _classify(error)
                    run.error_type = _name_error(error) if error is not None else None
                    run.error = error if run.sentry_context is not None and run.outcome == "failed" else None

        with _make_current(span), isolate_run(task) as run.sentry_context:
            logger.info("task %s started: %r (attempt %d)", task.id, task.title, task.attempt)
            try:
                yield
            except BaseException as error:
                record_exit(error)
                raise
            record_exit(None)

    def report_endings(self) -> None:
        """Reports the endings that the worker has recorded since the last call."""
        for token, task_id, outcome, reason in self._worker.take_fates():
            if run := self._runs.pop(token, None):
                _end_run(run, outcome, reason)
            elif outcome == "failed":
                logger.error("task %s failed before its handler could start: %s", task_id, reason)
                report_failure(None, reason)

    def close(self) -> None:
        """Reports the rest, including any run whose ending the worker couldn't record."""
        self.report_endings()
        while self._runs:
            _end_run(self._runs.popitem()[1], "interrupted", None)


def _end_run(run: _Run, outcome: str, reason: str | None) -> None:
    # To the worker, a long wait for a limiter is a snooze, and a snooze without a delay is a release.
    if outcome in ("snoozed", "interrupted") and reason is None and run.outcome in ("waiting", "snoozed"):
        outcome = run.outcome

    now = time.monotonic()
    ended = now if run.ended is None else run.ended
    # A handler's own exception has been logged already, with its traceback.
    level = logging.ERROR if outcome == "failed" and run.outcome != "failed" else logging.INFO
    text = f"{outcome} ({escape_controls(reason)})" if reason and run.outcome != "failed" else outcome
    with _make_current(run.span):
        logger.log(level, "task %s ended its run after %.2fs: %s", run.task_id, ended - run.started, text)

    if outcome == "failed" and run.sentry_context is not None:
        run.sentry_context.run(report_failure, run.error, reason)
    # The exception's traceback refers to the run. That cycle would keep the handler's locals alive.
    run.error = None

    if run.span is not None:
        # `_OTHER` is OpenTelemetry's name for an error without a type, such as a call to `Task.fail`.
        _set_outcome(run.span, outcome, "timeout" if run.outcome is None else run.error_type or "_OTHER")
        run.span.end(time.time_ns() - int((now - ended) * 1e9))


@contextmanager
def report_worker() -> Generator[None, None, None]:
    """Logs the error that stops a worker, which is often in a background task or thread that nobody checks."""
    try:
        yield
    except Exception as error:
        logger.error("the worker has stopped: %s: %s", type(error).__name__, escape_controls(str(error)))
        raise


def report_step(task: Task, name: str) -> AbstractContextManager[None]:
    """Surrounds a step that isn't being replayed."""
    if not _is_tracing():
        return nullcontext()
    attributes = {**_describe_task(task), "agentcoord.step.name": name}
    return _span(_get_tracer().start_span(f"step {name}", attributes=attributes))


@contextmanager
def report_sending(operation: str) -> Generator[str | None, None, None]:
    """Surrounds a call that creates tasks or sends a message, and yields the trace context to store, if any."""
    if get_trace_context() is None:
        yield None
        return

    from opentelemetry.trace import SpanKind

    span = _get_tracer().start_span(operation, kind=SpanKind.PRODUCER, attributes=_describe_operation("send"))
    with _span(span):
        yield get_trace_context()


def link_to_sender(trace_context: str | None) -> None:
    """Links the current run to the span that sent its message. Outside a worker, the current span gets the link."""
    if trace_context is None or not _is_tracing():
        return

    from opentelemetry import trace

    sender = trace.get_current_span(_extract(trace_context)).get_span_context()
    span = _run_span.get() or trace.get_current_span()
    # Before OpenTelemetry 1.23, a span could only get links as it started.
    if sender.is_valid and hasattr(span, "add_link"):
        span.add_link(sender)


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
    if is_cancellation(error) or is_interruption(error) or isinstance(error, GeneratorExit | Suspended | TaskLost):
        return "interrupted"
    return "failed"


def _is_tracing() -> bool:
    # A program that collects spans has already imported this. Others shouldn't have to pay for the import.
    return "opentelemetry.trace" in sys.modules


def _extract(trace_context: str) -> Context:
    from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

    return TraceContextTextMapPropagator().extract(json.loads(trace_context))


def _start_run_span(task: Task) -> Span:
    from opentelemetry import trace

    parent = None
    links = []
    if task.trace_context is not None:
        parent = _extract(task.trace_context)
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
def _span(span: Span) -> Generator[None, None, None]:
    """Makes a span current, and ends it with the block's outcome."""
    with _make_current(span):
        try:
            yield
            _set_outcome(span, "returned", "")
        except BaseException as error:
            _set_outcome(span, _classify(error), _name_error(error))
            raise
        finally:
            span.end()


@contextmanager
def _make_current(span: Span | None) -> Generator[None, None, None]:
    if span is None:
        yield
        return

    from opentelemetry import context, trace

    token = context.attach(trace.set_span_in_context(span))
    try:
        yield
    finally:
        # An abandoned coroutine is closed from another context, where detaching would log an error.
        if not isinstance(sys.exc_info()[1], GeneratorExit):
            context.detach(token)


def _set_outcome(span: Span, outcome: str, error_type: str) -> None:
    from opentelemetry.trace import StatusCode

    span.set_attribute("agentcoord.outcome", outcome)
    if outcome == "failed":
        span.set_attribute("error.type", error_type)
        span.set_status(StatusCode.ERROR)


def _name_error(error: BaseException) -> str:
    return type(unwrap(error)).__qualname__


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
