"""The parts of a task's steps and waits that are the same with and without asyncio."""

from __future__ import annotations

import functools
import sys
from collections.abc import Callable, Generator, Mapping, Sequence
from contextlib import closing, contextmanager
from contextvars import Context, ContextVar
from typing import TYPE_CHECKING, Any, NamedTuple

from .. import _native
from .._bridge import parse
from .._bridge.current_task import adopt, handled_task
from ..errors import InvalidInput, Snooze, Suspended, TaskLost
from ..records import StepKind
from .failures.causes import find_causes, find_handled, is_cancellation, mark, mark_timeout, tag
from .failures.rebuilding import CannotRebuild, rebuild
from .failures.saving import save
from .failures.severity import find_retry_delay, is_interruption, unwrap
from .identities.description import Description
from .run import Run, current_run
from .telemetry import report_wait
from .unawaited import record_used, require_awaited

if TYPE_CHECKING:
    from .results.codec import ResultCodec

# A task, and the name of one of its steps or sections.
_Owner = tuple[_native.Task | None, str | None]


class StepCall(NamedTuple):
    """What a step has to call, and how."""

    name: str
    function: Callable[..., Any]
    args: Sequence[object] = ()
    kwargs: Mapping[str, object] = {}
    cls: object = None
    """The type that was passed to `step_as`."""
    retries: int = 0
    timeout: float | None = None


class Handling(NamedTuple):
    """The exception that a call is made during."""

    error: BaseException
    will_escape: bool
    """Whether it's sure to end the handler."""


class _Enclosing:
    """The innermost step or section whose function is running."""

    def __init__(self, kind: str) -> None:
        self.current: ContextVar[_Owner] = ContextVar(f"agentcoord {kind}", default=(None, None))

    def get(self, task: _native.Task) -> str | None:
        owner, name = self.current.get()
        return name if owner is task else None

    def enter(self, task: _native.Task, name: str) -> _Owner:
        """Returns what to pass to `leave`."""
        outer = self.current.get()
        self.current.set((task, name))
        return outer

    def leave(self, outer: _Owner) -> None:
        # `reset` would raise if an abandoned coroutine were closed from another context.
        self.current.set(outer)


_step = _Enclosing("step")
_section = _Enclosing("section")
# A new asyncio task doesn't know which exception its creator is handling.
_handled: ContextVar[Handling | None] = ContextVar("agentcoord handled error", default=None)

call_watchers: ContextVar[tuple[Callable[[str], None], ...]] = ContextVar("agentcoord call watchers", default=())
"""These get the name of each step, section and wait."""


def find_handling(run: Run) -> Handling | None:
    if (error := sys.exc_info()[1]) is None:
        return None
    if not isinstance(error, Exception) or _step.get(run.task) is not None:
        return Handling(error, will_escape=False)

    from .failures.escaping import will_escape  # Importing `ast` up front would slow down startup.

    return Handling(error, will_escape(error, run.entry))


def capture_scope(run: Run) -> list[tuple[ContextVar[Any], object]]:
    """Returns the caller's task, step, section and handled exception, for another thread to inherit."""
    return [
        (current_run, run),
        (_step.current, _step.current.get()),
        (_section.current, _section.current.get()),
        (_handled, find_handling(run) or _handled.get()),
    ]


@contextmanager
def keep_handling(handling: Handling) -> Generator[None, None, None]:
    outer = _handled.get()
    _handled.set(handling)
    try:
        yield
    finally:
        _handled.set(outer)


def open_call(run: Run, kind: str, name: str, description: Description | None = None) -> closing[_native.Step]:
    step = _begin_call(run, kind, name, description)
    if handling := _find_any_handling(run, step):
        step.record_handling(find_handled(handling.error))
    return closing(step)


def _begin_call(run: Run, kind: str, name: str, description: Description | None) -> _native.Step:
    task, name = run.task, parse.text("name", name)
    record_used(task, name)
    if run.postponing_error is not None or (run.only_replays and not task.is_replaying):
        raise run.postpone()

    for watcher in call_watchers.get():
        watcher(name)
    try:
        require_awaited(task)
        return _native.Step(task, kind, name, _step.get(task), _section.get(task), description)
    except BaseException as error:
        run.record_error(error)
        raise


def _find_any_handling(run: Run, step: _native.Step) -> Handling | None:
    """Also links a timeout that's being handled to the step that it has cancelled."""
    handling = find_handling(run) or _handled.get()
    if handling is not None and (cancelled := step.after_cancelled):
        mark_timeout(handling.error, cancelled)
    return handling


def _would_run_again(run: Run, error: BaseException) -> bool:
    """Returns whether the handler gets another run if an error ends it now."""
    inner = unwrap(error)
    if isinstance(inner, Snooze):
        return True
    return find_retry_delay(inner) is not None and run.task.would_retry(find_causes(error, with_tags=True))


class OpenStep:
    """Surrounds a step. This is a class, because nested generators would cost more than the rest of a quick step."""

    def __init__(self, run: Run, name: str, description: Description) -> None:
        self._run = run
        self._name = name
        self._description = description
        self._reacts_to: list[str] = []

    def __enter__(self) -> _native.Step:
        run = self._run
        self._step = step = _begin_call(run, "step", self._name, self._description)
        try:
            self._description.require_distinct(step)
            if not self._description.is_enqueue:
                self._record_reactions()
        except BaseException:
            step.close()
            raise

        self._outer = _step.enter(run.task, step.name)
        self._has_adopted = adopt(run.task)
        return step

    def _record_reactions(self) -> None:
        """Raises `Postponed` instead, if the step would only clean up before a retry."""
        run, step = self._run, self._step
        handled = []
        if handling := _find_any_handling(run, step):
            if handling.will_escape and step.is_new and _would_run_again(run, handling.error):
                run.postponing_error = handling.error
                raise run.postpone()
            handled = [*find_handled(handling.error), tag(handling.error)]

        if run.failures:
            self._reacts_to = run.failures.list_reacted(run.find_position(step))
        if handled or self._reacts_to:
            step.record_handling(handled + self._reacts_to)

    def __exit__(self, kind: object, error: BaseException | None, trace: object) -> None:
        run, step = self._run, self._step
        try:
            # A cancellation doesn't stop an enqueue, so a replay mustn't wait for one.
            if error is not None and not self._description.is_enqueue:
                _record_if_cancelled(step, error)
                run.record_error(error)
                if is_failure(error):
                    run.failures.add(step.id, run.find_position(step))
            elif error is None and self._reacts_to:
                run.failures.remove(self._reacts_to)
        finally:
            if self._has_adopted:
                handled_task.set(None)
            _step.leave(self._outer)
            step.close()

        if error is None and run.only_replays and not run.task.is_replaying:
            raise run.postpone()


@functools.cache
def import_codec() -> type[ResultCodec]:
    """Importing it up front would slow down startup, and an `import` statement in each step would slow down those."""
    from .results.codec import ResultCodec

    return ResultCodec


def find_saving_run() -> Run | None:
    """Returns the run that a `@step` call or an `enqueue` would be saved in, if any."""
    run = current_run.get()
    return run if run is not None and _step.get(run.task) is None else None


def find_enclosing_step(task: _native.Task) -> str | None:
    return _step.get(task)


def is_in_step(context: Context, task: _native.Task) -> bool:
    return context.get(_step.current, (None, None))[0] is task


@contextmanager
def open_section(run: Run, name: str, description: Description) -> Generator[_native.Step, None, None]:
    with open_call(run, "section", name, description) as step:
        outer = _section.enter(run.task, name)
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
def open_wait(run: Run, kind: StepKind, name: str) -> Generator[_native.Step, None, None]:
    with open_call(run, kind, name) as step, waiting(run, step, kind, name):
        yield step


@contextmanager
def waiting(run: Run, step: _native.Step, kind: StepKind, name: str) -> Generator[None, None, None]:
    """Surrounds a wait, and makes a bad argument fatal, since another attempt would only repeat it."""
    run.has_waits = True
    try:
        try:
            yield
        except (TypeError, InvalidInput) as error:
            step.fail_task(str(error))
    except BaseException as error:
        if isinstance(error, Suspended):
            report_wait(run.task, kind, name)
        elif is_cancellation(error):
            step.record_cancellation()
        run.record_error(error)
        raise


def is_failure(error: BaseException) -> bool:
    """Returns whether a step's function has failed, rather than been interrupted."""
    has_ended_run = isinstance(error, Suspended | GeneratorExit) or isinstance(unwrap(error), TaskLost)
    return not (has_ended_run or is_cancellation(error) or is_interruption(error))


def record_failure(step: _native.Step, error: BaseException) -> None:
    step.record_exception(save(error, is_brief=step.is_log_crowded), find_causes(error))
    mark(error, step.id)


def replay_failure(task: _native.Task, step: _native.Step, saved: str) -> None:
    """Raises a saved exception. This only returns if that can't be rebuilt, and the step may run again instead."""
    try:
        error = rebuild(saved, functools.partial(task.refuse_failure, step.name))
    except CannotRebuild as problem:
        step.discard_failure(str(problem))
        return

    mark(error, step.id)
    try:
        raise error
    finally:
        # Its traceback includes this frame. That cycle would keep the handler's locals alive.
        del error
