"""The parts of a task's steps and waits that are the same with and without asyncio."""

from __future__ import annotations

import inspect
from collections.abc import Generator
from contextlib import closing, contextmanager
from contextvars import ContextVar

from . import _json, _native
from . import _parse as parse
from .errors import InvalidInput
from .records import StepKind

# The task and the name of the step whose function is running.
_enclosing: ContextVar[tuple[_native.Task, str] | None] = ContextVar("agentcoord step", default=None)


@contextmanager
def open_step(task: _native.Task, name: str) -> Generator[_native.Step, None, None]:
    with closing(_native.Step(task, "step", parse.text("name", name), None)) as step:
        outer = _enclosing.get()
        _enclosing.set((task, name))
        try:
            yield step
        finally:
            # `reset` would raise if an abandoned coroutine were closed from another context.
            _enclosing.set(outer)


@contextmanager
def open_wait(task: _native.Task, kind: StepKind, name: str) -> Generator[_native.Step, None, None]:
    """Surrounds a wait, and makes a bad argument fatal, since another attempt would only repeat it."""
    owner, enclosing = _enclosing.get() or (None, None)
    with closing(_native.Step(task, kind, parse.text("name", name), enclosing if owner is task else None)) as step:
        try:
            yield step
        except (TypeError, InvalidInput) as error:
            step.fail_task(str(error))


def encode_result(step: _native.Step, result: object) -> str:
    """Returns a step's result as JSON text, or fails the task."""
    if inspect.iscoroutine(result):
        result.close()
        step.fail_task("its function returned a coroutine; await it, in a handler that uses agentcoord.aio")

    try:
        return _json.encode("its result", result) or "null"
    except (TypeError, InvalidInput) as error:
        step.fail_task(str(error))
