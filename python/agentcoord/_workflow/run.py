"""What this package keeps about one run of a handler, or one claim of a task."""

from __future__ import annotations

import functools
import os
import time
from collections.abc import Callable
from contextvars import ContextVar
from types import CodeType
from typing import TYPE_CHECKING

from .. import _native
from .._bridge.calls import run
from ..errors import Suspended
from .failures.reactions import Failures, Position
from .stack import list_frames, list_waiting_frames
from .streams import Streams

if TYPE_CHECKING:
    from .branches import Branches


class Postponed(Suspended):
    """Ends a handler without making the call that has raised it."""


class Run:
    entry: CodeType | None = None
    """The code that has called the handler, if a worker is running it."""
    coroutine: object = None
    """That of the handler's asyncio task, while it's running."""
    postponing_error: BaseException | None = None
    """The error that's ending the handler, once a step has been left for a later attempt because of it."""
    has_returned = False
    """Whether a worker's handler has returned its result."""
    has_new_steps = False
    """Whether it has saved a step, which no replay has been through yet."""
    has_waits = False
    """Whether it has opened a wait."""
    thread: int | None = None
    """The ID of the thread in which a worker has called the handler."""
    branches: Branches | None = None
    """The watch on an asyncio handler's tasks, while it's running."""
    on_end: Callable[[], None] | None = None
    """Called when a call raises the exception that ends the run, which may never reach the handler."""
    only_replays = False
    """Whether the handler is stopped once it has passed its last saved call."""

    def __init__(self, task: _native.Task) -> None:
        self.task = task
        self.began = time.time()
        self.streams = Streams(task)
        self.threads: set[object] = set()
        """The threads and pool jobs that the handler has started outside its steps, until they finish."""

    @functools.cached_property
    def failures(self) -> Failures:
        return Failures()

    @functools.cached_property
    def saved_functions(self) -> list[int]:
        """The digests of the `@step` functions that earlier runs have called."""
        # A worker reads them before it calls the handler.
        if self.entry is None:
            run(self.task.load_earlier_calls())
        return self.task.list_step_functions()

    @functools.cached_property
    def changed_variables(self) -> dict[int, object]:
        """The captured variables that steps have changed, or their values, by `id`."""
        return {}

    @functools.cached_property
    def nameless_objects(self) -> dict[object, tuple[str, list[Callable[[], object]]]]:
        """The first `@step` call with each identity, and its objects that have no ID."""
        return {}

    def record_error(self, error: BaseException) -> None:
        """Takes note of an exception that a step or a wait has raised."""
        if self.on_end is not None and (isinstance(error, Suspended) or self.task.is_halted):
            self.on_end()

    def postpone(self) -> Postponed:
        self.record_error(error := Postponed())
        return error

    def find_position(self, step: _native.Step) -> Position:
        frames, is_complete = list_frames(self.entry)
        if is_complete or (self.entry is None and not step.is_concurrent):
            return Position(frames, is_main=True)
        return Position(list_waiting_frames(self.coroutine, self.entry), is_main=False)


current_run: ContextVar[Run | None] = ContextVar("agentcoord run", default=None)
"""The run that a `@step` function belongs to."""

# A child process that a handler forks can't use the handler's task.
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=lambda: current_run.set(None))
