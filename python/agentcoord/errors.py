"""Exceptions. Their text says what failed and what to do; their fields are for programs."""

from __future__ import annotations

import math
from datetime import datetime


class AgentCoordError(Exception):
    """The base class of all exceptions of AgentCoord."""

    def __init__(self, message: str, **fields: object) -> None:
        super().__init__(message)
        self.__dict__.update(fields)


class LockHeld(AgentCoordError):
    """Another lock is in the way."""

    path: str
    """The locked path."""
    holder: str | None
    """The name of the agent that holds it; none when it was released meanwhile."""
    intent: str | None
    """The reason that the holder gave."""
    until: datetime | None
    """The latest end, unless the lock is renewed; none when it lasts as long as the holder's session."""


class Deadlock(AgentCoordError):
    """Waiting for this lock would never end: its holder waits for a lock of yours."""


class LeaseLost(AgentCoordError):
    """A lock or task was no longer yours. Another agent may have changed the files, or done the task."""

    noun: str
    """`lock` or `task`."""
    id: str
    """Which one."""
    owner: str | None
    """The agent that has it now."""


class SessionEnded(AgentCoordError):
    """The session was closed or lost."""


class Denied(AgentCoordError):
    """People have not approved the action."""

    status: str
    """`rejected`, `expired`, `cancelled`, `pending` (not decided in time) or `used` (an earlier call used it up)."""
    by: str | None
    """The person whose vote decided."""
    note: str | None
    """That person's reason."""


class InvalidInput(AgentCoordError, ValueError):
    """A value is not acceptable. Nothing was written."""

    field: str
    """Which value."""
    given: str
    """What was given, shortened."""
    allowed: str
    """What is allowed."""


class NotFound(AgentCoordError, LookupError):
    """There is no such record."""

    noun: str
    """What was looked for, such as `task`."""
    id: str
    """What was given."""


class Refused(AgentCoordError):
    """A rule forbids it."""

    rule: str
    """The rule, as a word such as `key_reused`."""


class Unavailable(AgentCoordError):
    """The store cannot be reached or used: the text says why, and whether the operation may have happened. Also raised in a
    process that was forked from one that uses agentcoord."""


class TaskFailed(AgentCoordError):
    """You asked for the result of a task that didn't complete."""

    id: str
    """Which task."""
    status: str
    """`failed`, `cancelled`, `unreachable` or `pruned`, as in `TaskOutcome`."""
    reason: str
    """Why there's no result."""


# The two below are instructions to a worker rather than errors, so `except AgentCoordError` doesn't catch them.


class Fatal(Exception):
    """Raise this in a handler to fail its task without a retry."""


class Snooze(Exception):
    """Raise this in a handler to try its task again in `delay` seconds, without using up an attempt."""

    delay: float
    reason: str

    def __init__(self, delay: float, reason: str = "snoozed") -> None:
        if not isinstance(delay, int | float) or not 0 <= delay < math.inf:
            allowed = "a number of seconds, not negative"
            raise InvalidInput(f"invalid delay {delay!r}: use {allowed}", field="delay", given=str(delay), allowed=allowed)
        super().__init__(delay, reason)
        self.delay = delay
        self.reason = reason

    def __str__(self) -> str:
        return f"{self.reason} (snoozing for {self.delay:g}s)"
