"""Saves a handler's `enqueue` along with the task that it creates, so that a replay doesn't create another."""

from __future__ import annotations

import json
from collections.abc import Callable, Generator
from contextlib import contextmanager, suppress
from typing import NamedTuple

from .. import _native
from .._bridge.calls import run
from .._workflow.identities.description import Description, describe_enqueue
from .._workflow.run import Run
from .._workflow.steps import OpenStep, find_saving_run, is_failure, record_failure, replay_failure
from ..errors import AgentCoordError, LeaseLost, NotFound
from ..records import TaskOutcome

# See `Session.create_tasks`.
Created = tuple[list[str], dict[str, list[str | None]]]
# Makes the request, and saves its task as the step's result.
Save = Callable[[_native.Step, _native.Session], "_native.Call[Created]"]


class SavedEnqueue(NamedTuple):
    state: Run
    session: _native.Session
    description: Description

    def send(self, save: Save) -> Created | None:
        """Returns `None` if the handler's own task has finished, so that nothing will repeat the call."""
        try:
            with self._open() as step:
                saved = self._read(step, *run(step.replay()))
                with _saving_failure(step):
                    return saved or run(save(step, self.session))
        except LeaseLost:
            with suppress(NotFound):
                if not run(self._read_outcome())[0].is_finished:
                    raise
        return None

    async def send_async(self, save: Save) -> Created | None:
        from .._awaiting import run  # Importing asyncio up front would slow down blocking programs.

        try:
            with self._open() as step:
                saved = self._read(step, *await run(step.replay()))
                with _saving_failure(step):
                    return saved or await run(save(step, self.session))
        except LeaseLost:
            with suppress(NotFound):
                if not (await run(self._read_outcome()))[0].is_finished:
                    raise
        return None

    def _read_outcome(self) -> _native.Call[list[TaskOutcome]]:
        return self.session.wait_tasks([self.state.task.id], timeout=0, any=False)

    def _open(self) -> OpenStep:
        return OpenStep(self.state, self.description.label or "", self.description)

    def _read(self, step: _native.Step, saved: str | None, failure: str | None) -> Created | None:
        if failure is not None:
            replay_failure(self.state.task, step, failure)
            step.fail_task("its earlier failure can't be rebuilt")
        if saved is None and self.state.only_replays:
            raise self.state.postpone()
        return None if saved is None else ([json.loads(saved)], {})


@contextmanager
def _saving_failure(step: _native.Step) -> Generator[None, None, None]:
    """If the handler catches a refusal and carries on, its replays have to get that too."""
    try:
        yield
    except AgentCoordError as error:
        if is_failure(error):
            record_failure(step, error)
        raise


def plan_saving(definition: str, key: str | None, arguments: dict[str, object]) -> SavedEnqueue | None:
    """Returns `None` unless a worker's handler is making the call outside any step, and may run again."""
    state = find_saving_run()
    if state is None or state.has_returned or (worker := state.task.notes.get("worker")) is None:
        return None
    return SavedEnqueue(state, worker[1], describe_enqueue(state, definition, key, arguments))
