"""The parts of a task's steps and waits that are the same with and without asyncio."""

from __future__ import annotations

import functools
import sys
from collections.abc import Generator
from contextlib import closing, contextmanager
from contextvars import ContextVar

from .. import _native
from .._bridge import parse
from ..errors import InvalidInput, Suspended
from ..records import StepKind
from .failures.causes import find_causes, is_cancellation, mark, mark_timeout
from .failures.rebuilding import CannotRebuild, rebuild
from .failures.saving import save
from .failures.severity import is_interruption
from .telemetry import report_wait

# The task and the name of the step whose function is running.
_enclosing: ContextVar[tuple[_native.Task, str] | None] = ContextVar("agentcoord step", default=None)


def _open(task: _native.Task, kind: StepKind, name: str, is_side_branch: bool = False) -> closing[_native.Step]:
    owner, enclosing = _enclosing.get() or (None, None)
    name = parse.text("name", name)
    step = _native.Step(task, kind, name, enclosing if owner is task else None, is_side_branch)
    if cancelled := step.after_cancelled:
        mark_timeout(sys.exc_info()[1], cancelled)
    return closing(step)


@contextmanager
def open_step(task: _native.Task, name: str, is_main_branch: bool) -> Generator[_native.Step, None, None]:
    """Surrounds a step. `is_main_branch` says whether the caller is the handler's own thread or asyncio task."""
    with _open(task, "step", name, not is_main_branch and sys.exc_info()[1] is None) as step:
        outer = _enclosing.get()
        _enclosing.set((task, name))
        try:
            yield step
        except BaseException as error:
            if is_cancellation(error):
                step.record_cancellation()
                mark(error, step.id)
            raise
        finally:
            # `reset` would raise if an abandoned coroutine were closed from another context.
            _enclosing.set(outer)


@contextmanager
def open_wait(task: _native.Task, kind: StepKind, name: str) -> Generator[_native.Step, None, None]:
    """Surrounds a wait, and makes a bad argument fatal, since another attempt would only repeat it."""
    with _open(task, kind, name) as step:
        try:
            yield step
        except Suspended:
            report_wait(task, kind, name)
            raise
        except (TypeError, InvalidInput) as error:
            step.fail_task(str(error))


def is_failure(error: BaseException) -> bool:
    """Returns whether a step's function has failed, rather than been interrupted."""
    return not (isinstance(error, Suspended | GeneratorExit) or is_cancellation(error) or is_interruption(error))


def record_failure(step: _native.Step, error: BaseException) -> None:
    step.record_exception(save(error, is_brief=step.is_log_crowded), find_causes(error))
    mark(error, step.id)


def replay_failure(task: _native.Task, step: _native.Step, name: str, saved: str) -> None:
    """Raises a saved exception. This only returns if that can't be rebuilt, and the step may run again instead."""
    try:
        error = rebuild(saved, functools.partial(task.start_over, name))
    except CannotRebuild as problem:
        step.discard_failure(str(problem))
        return

    mark(error, step.id)
    try:
        raise error
    finally:
        # Its traceback includes this frame. That cycle would keep the handler's locals alive.
        del error
