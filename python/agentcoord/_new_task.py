"""The description of a task to be created."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import KW_ONLY, dataclass
from datetime import datetime

from ._session import as_json, words


@dataclass(frozen=True)
class NewTask:
    """A task to pass to `create_tasks`. `create_task` takes the same fields as arguments. Durations are in seconds."""

    title: str
    """A one-line summary."""
    _: KW_ONLY
    description: str | None = None
    """A longer description of the work."""
    tags: str | Iterable[str] = ()
    """Labels that workers use to select tasks."""
    priority: int = 3
    """From 1 to 5, where 5 is claimed first."""
    payload: object = None
    """Data for the worker: any JSON value of up to 1 MiB."""
    depends_on: str | Iterable[str] = ()
    """The IDs of up to 256 tasks that have to complete first."""
    key: str | None = None
    """An idempotency key. If you reuse it within 24 hours, you get the existing task's ID instead of a new task."""
    touches: str | Iterable[str] = ()
    """The paths that the work will change. AgentCoord tries not to hand out a task while its paths are in use."""
    requires: str | Iterable[str] = ()
    """The task can only be claimed by a session that has all of these capabilities."""
    max_attempts: int = 3
    """How many times the task may be attempted."""
    backoff: float | None = None
    """The delay before the first retry, one second by default. It doubles with each failure."""
    lease: float | None = None
    """How long a claim lasts unless it's extended. By default, it lasts as long as the claiming session."""
    delay: float | None = None
    """Seconds to wait before the task can be claimed."""
    not_before: datetime | None = None
    """The earliest time that the task can be claimed. This is an alternative to `delay`."""


def encode(task: NewTask | str) -> dict[str, object]:
    """Converts a task, or just a title, to the form that the native module takes."""
    if isinstance(task, str):
        task = NewTask(task)
    if not isinstance(task, NewTask):
        raise TypeError(f"a task must be a NewTask or a title, not {type(task).__name__}")
    if not isinstance(task.not_before, datetime | None):
        raise TypeError(f"not_before must be a datetime, not {type(task.not_before).__name__}; for seconds, use delay")

    return {
        **vars(task),
        "tags": words(task.tags),
        "payload": as_json(task.payload),
        "depends_on": words(task.depends_on),
        "touches": words(task.touches),
        "requires": words(task.requires),
        "not_before": None if task.not_before is None else task.not_before.timestamp(),
    }
