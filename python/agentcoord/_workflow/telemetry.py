"""Reports a task's runs and steps to the program's log and to OpenTelemetry.

Spans usually leave the machine, so they don't include titles, payloads, results or the text of errors.
"""

from __future__ import annotations

import functools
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
    from opentelemetry.trace import Tracer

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

    with _span("run task", _describe_task(task), classify):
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
    return _span(f"step {name}", {**_describe_task(task), "agentcoord.step.name": name}, _classify)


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


@contextmanager
def _span(
    name: str, attributes: _Attributes, classify: Callable[[BaseException | None], str]
) -> Generator[None, None, None]:
    if not _is_tracing():
        yield
        return

    from opentelemetry import context, trace

    span = _get_tracer().start_span(name, attributes=attributes)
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
