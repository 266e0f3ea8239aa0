"""Saves a handler's `enqueue` along with the task that it creates, so that a replay doesn't create another."""

from __future__ import annotations

import json
from collections.abc import Generator
from contextlib import contextmanager
from typing import NamedTuple

from .. import _native
from .._bridge.calls import run
from .._workflow.identities.description import Description, describe_enqueue
from .._workflow.run import Run
from .._workflow.steps import OpenStep, find_saving_run, is_failure, record_failure, replay_failure
from ..errors import AgentCoordError

# See `Session.create_tasks`.
Created = tuple[list[str], dict[str, list[str | None]]]


class SavedEnqueue(NamedTuple):
    state: Run
    session: _native.Session
    description: Description

    def send(self, new: dict[str, object]) -> Created:
        with self._open() as step:
            saved = self._read(step, *run(step.replay()))
            with _saving_failure(step):
                return saved or run(step.enqueue(self.session, new))

    async def send_async(self, new: dict[str, object]) -> Created:
        from .._awaiting import run  # Importing asyncio up front would slow down blocking programs.

        with self._open() as step:
            saved = self._read(step, *await run(step.replay()))
            with _saving_failure(step):
                return saved or await run(step.enqueue(self.session, new))

    def _open(self) -> OpenStep:
        return OpenStep(self.state, self.description.label or "", self.description)

    def _read(self, step: _native.Step, saved: str | None, failure: str | None) -> Created | None:
        if failure is not None:
            replay_failure(self.state.task, step, failure)
            step.fail_task("its earlier failure can't be rebuilt")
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
    """Returns `None` unless a worker's handler is making the call outside any step, and still has its claim."""
    state = find_saving_run()
    if state is None or state.is_over or (worker := state.task.notes.get("worker")) is None:
        return None
    if state.task.has_ended or state.task.is_lost:
        return None
    return SavedEnqueue(state, worker[1], describe_enqueue(state, definition, key, arguments))
