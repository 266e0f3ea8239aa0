"""The parts of a task's steps and waits that are the same with and without asyncio."""

from __future__ import annotations

import functools
import sys
from collections.abc import Callable, Generator
from contextlib import closing, contextmanager
from contextvars import ContextVar
from typing import TYPE_CHECKING

from .. import _native
from .._bridge import parse
from .._bridge.current_task import adopt, handled_task
from ..errors import InvalidInput, Suspended, TaskLost
from ..records import StepKind
from .failures.causes import find_causes, find_handled, is_cancellation, mark, mark_timeout
from .failures.rebuilding import CannotRebuild, rebuild
from .failures.saving import save
from .failures.severity import is_interruption, unwrap
from .fingerprints import Fingerprint
from .telemetry import report_wait
from .unawaited import record_used, require_awaited

if TYPE_CHECKING:
    from .results.codec import ResultCodec

# A task, and the name of one of its steps or sections.
_Owner = tuple[_native.Task | None, str | None]


class _Enclosing:
    """The innermost step or section whose function is running."""

    def __init__(self, kind: str) -> None:
        self._current: ContextVar[_Owner] = ContextVar(f"agentcoord {kind}", default=(None, None))

    def get(self, task: _native.Task) -> str | None:
        owner, name = self._current.get()
        return name if owner is task else None

    def enter(self, task: _native.Task, name: str) -> _Owner:
        """Returns what to pass to `leave`."""
        outer = self._current.get()
        self._current.set((task, name))
        return outer

    def leave(self, outer: _Owner) -> None:
        # `reset` would raise if an abandoned coroutine were closed from another context.
        self._current.set(outer)


_step = _Enclosing("step")
_section = _Enclosing("section")
# A new asyncio task doesn't know which exception its creator is handling.
_handled: ContextVar[BaseException | None] = ContextVar("agentcoord handled error", default=None)

call_watchers: ContextVar[tuple[Callable[[str], None], ...]] = ContextVar("agentcoord call watchers", default=())
"""These get the name of each step, section and wait."""


def record_enqueued(task: _native.Task, definition: str) -> None:
    """Remembers a task that a replay would create again. That's only a mistake if a step or a wait follows."""
    if _step.get(task) is None and _section.get(task) is None:
        task.notes["enqueued"] = definition


@contextmanager
def keep_handling(error: BaseException) -> Generator[None, None, None]:
    outer = _handled.get()
    _handled.set(error)
    try:
        yield
    finally:
        _handled.set(outer)


def open_call(
    task: _native.Task, kind: str, name: str, fingerprint: Fingerprint | None = None
) -> closing[_native.Step]:
    return closing(_begin_call(task, kind, name, fingerprint))


def _begin_call(task: _native.Task, kind: str, name: str, fingerprint: Fingerprint | None) -> _native.Step:
    name = parse.text("name", name)
    record_used(task, name)
    for watcher in call_watchers.get():
        watcher(name)
    require_awaited(task)
    if definition := task.notes.get("enqueued"):
        task.halt_fatally(
            f"the handler has enqueued {definition} outside a step, and would do so again when it resumes at `{name}`; "
            "enqueue it in a step, or give it a key"
        )

    step = _native.Step(task, kind, name, _step.get(task), _section.get(task), fingerprint)
    for handled in (sys.exc_info()[1], _handled.get()):
        if handled is not None:
            if cancelled := step.after_cancelled:
                mark_timeout(handled, cancelled)
            step.record_handling(find_handled(handled))
            break
    return step


class OpenStep:
    """Surrounds a step. This is a class, because nested generators would cost more than the rest of a quick step."""

    def __init__(self, task: _native.Task, name: str, fingerprint: Fingerprint | None) -> None:
        self._task = task
        self._name = name
        self._fingerprint = fingerprint

    def __enter__(self) -> _native.Step:
        self._step = _begin_call(self._task, "step", self._name, self._fingerprint)
        self._outer = _step.enter(self._task, self._name)
        self._has_adopted = adopt(self._task)
        return self._step

    def __exit__(self, kind: object, error: BaseException | None, trace: object) -> None:
        try:
            if error is not None:
                _record_if_cancelled(self._step, error)
        finally:
            if self._has_adopted:
                handled_task.set(None)
            _step.leave(self._outer)
            self._step.close()


@functools.cache
def import_codec() -> type[ResultCodec]:
    """Importing it up front would slow down startup, and an `import` statement in each step would slow down those."""
    from .results.codec import ResultCodec

    return ResultCodec


def find_enclosing_step(task: _native.Task) -> str | None:
    return _step.get(task)


@contextmanager
def open_section(task: _native.Task, name: str, fingerprint: Fingerprint | None) -> Generator[_native.Step, None, None]:
    with open_call(task, "section", name, fingerprint) as step:
        outer = _section.enter(task, name)
        try:
            yield step
        finally:
            _section.leave(outer)


@contextmanager
def record_cancellation(step: _native.Step) -> Generator[None, None, None]:
    try:
        yield
    except BaseException as error:
        _record_if_cancelled(step, error)
        raise


def _record_if_cancelled(step: _native.Step, error: BaseException) -> None:
    if is_cancellation(error):
        step.record_cancellation()
        mark(error, step.id)


@contextmanager
def open_wait(task: _native.Task, kind: StepKind, name: str) -> Generator[_native.Step, None, None]:
    with open_call(task, kind, name) as step, waiting(task, step, kind, name):
        yield step


@contextmanager
def waiting(task: _native.Task, step: _native.Step, kind: StepKind, name: str) -> Generator[None, None, None]:
    """Surrounds a wait, and makes a bad argument fatal, since another attempt would only repeat it."""
    try:
        yield
    except Suspended:
        report_wait(task, kind, name)
        raise
    except (TypeError, InvalidInput) as error:
        step.fail_task(str(error))


def is_failure(error: BaseException) -> bool:
    """Returns whether a step's function has failed, rather than been interrupted."""
    has_ended_run = isinstance(error, Suspended | GeneratorExit) or isinstance(unwrap(error), TaskLost)
    return not (has_ended_run or is_cancellation(error) or is_interruption(error))


def record_failure(step: _native.Step, error: BaseException) -> None:
    step.record_exception(save(error, is_brief=step.is_log_crowded), find_causes(error))
    mark(error, step.id)


def replay_failure(task: _native.Task, step: _native.Step, name: str, saved: str) -> None:
    """Raises a saved exception. This only returns if that can't be rebuilt, and the step may run again instead."""
    try:
        error = rebuild(saved, functools.partial(task.refuse_failure, name))
    except CannotRebuild as problem:
        step.discard_failure(str(problem))
        return

    mark(error, step.id)
    try:
        raise error
    finally:
        # Its traceback includes this frame. That cycle would keep the handler's locals alive.
        del error
