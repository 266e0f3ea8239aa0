"""AgentCoord's exceptions. Each message says what failed and what to do, and the attributes give your code details."""

from __future__ import annotations

import math
from datetime import datetime, timedelta
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ._votes import ApprovalOutcome


class AgentCoordError(Exception):
    """The base class for all AgentCoord errors."""

    def __init__(self, message: str, **fields: object) -> None:
        super().__init__(message)
        self.__dict__.update(fields)


class LockHeld(AgentCoordError):
    """The lock you asked for conflicts with one that's already held."""

    path: str
    """The locked path."""
    holder: str | None
    """The name of the agent that holds the lock, or `None` if the lock was released in the meantime."""
    intent: str | None
    """The reason that the holder gave."""
    until: datetime | None
    """When the lock expires unless it's renewed, or `None` if it lasts as long as the holder's session."""


class RateLimited(AgentCoordError):
    """`Limiter.take` would have had to wait for longer than you allowed."""

    name: str
    """The limiter's name."""
    retry_after: float
    """How many seconds to wait before trying again. Callers in the same process get staggered times."""


class Deadlock(AgentCoordError):
    """Waiting for this lock would block forever, because its holder is waiting for one of your locks."""


class LeaseLost(AgentCoordError):
    """You no longer hold the lock or task. Another agent may have changed the files or done the task.

    When a worker's handler loses its own task, `except Exception` and `except AgentCoordError` don't catch this, because
    the job hasn't failed. `except LeaseLost` does.
    """

    noun: str
    """`lock` or `task`."""
    id: str
    """Identifies the lock or task."""
    owner: str | None
    """The agent that holds it now, if any."""


class SessionEnded(AgentCoordError):
    """The session was closed or evicted, or it expired and the program is still inside one of its locks or claims."""


class _NotAnException(type):
    """Keeps a class's instances out of `except Exception`, although its bases are ordinary errors.

    An `except` clause only consults the method resolution order.
    """

    def mro(cls) -> list[type]:
        return [base for base in super().mro() if base not in (AgentCoordError, Exception)]


class TaskLost(LeaseLost, metaclass=_NotAnException):
    """Stops a worker's handler whose task has been lost or handed over."""

    # An exception that's raised in another thread is created without arguments.
    noun = "task"
    id = ""
    owner = None


class SessionLost(TaskLost, SessionEnded):
    """Stops a worker's handler whose session has ended."""


class Denied(AgentCoordError):
    """The action wasn't approved."""

    status: str
    """`rejected`, `expired`, `cancelled`, `pending` (the wait timed out) or `used` (an earlier `wait` already used the
    approval).
    """
    by: str | None
    """The person who cast the deciding vote."""
    note: str | None
    """The reason they gave."""
    outcome: ApprovalOutcome | None = None
    """The request and all its votes, if it came from `Task.approval`."""


class NoMessage(AgentCoordError):
    """`Task.receive` timed out."""


class InvalidInput(AgentCoordError, ValueError):
    """An argument is invalid. Nothing was written."""

    field: str
    """The name of the invalid argument or field."""
    given: str
    """The value you passed, truncated if it's long."""
    allowed: str
    """A description of the allowed values."""


class NotFound(AgentCoordError, LookupError):
    """The record doesn't exist."""

    noun: str
    """The kind of record, such as `task`."""
    id: str
    """The ID or name that you asked for."""


class Refused(AgentCoordError):
    """The operation was refused because it would break a rule."""

    rule: str
    """The rule's name, such as `key_reused`."""


class Unavailable(AgentCoordError):
    """The backend is unreachable or unusable. The message says why.

    It's also raised if a forked process uses a session, lock or task that it inherited from its parent.
    """


class OutcomeUnknown(Unavailable):
    """A kind of `Unavailable` where the request was sent but no reply arrived, so it may or may not have taken effect.

    Check before you repeat the call, or give it a `key` so that repeating it is safe.
    """


class TaskFailed(AgentCoordError):
    """You asked for the result of a task that didn't complete."""

    id: str
    """The task's ID."""
    status: str
    """`failed`, `cancelled`, `unreachable` or `pruned`, as in `TaskOutcome`."""
    reason: str
    """Explains why the task didn't complete."""


# The three below are instructions to a worker rather than errors, so `except AgentCoordError` doesn't catch them.


class Suspended(BaseException):
    """A wait raises this to end its handler, which runs again when the wait is over.

    `except Exception` doesn't catch it. If something else does, the task still waits once the handler has returned.
    """


class Fatal(Exception):
    """Raise this in a handler to fail its task without a retry."""


class Snooze(Exception):
    """Raise this in a handler to postpone its task without using up an attempt. `delay` is how long to wait."""

    delay: float
    reason: str

    def __init__(self, delay: float | timedelta, reason: str = "snoozed") -> None:
        if isinstance(delay, timedelta):
            delay = delay.total_seconds()
        if not isinstance(delay, int | float) or not -math.inf < delay < math.inf or delay == -1:
            allowed = "a number of seconds or a timedelta"
            raise InvalidInput(f"invalid delay {delay!r}: use {allowed}", field="delay", given=str(delay), allowed=allowed)
        # The moment that the delay was computed from may have passed.
        delay = max(delay, 0)
        super().__init__(delay, reason)
        self.delay = delay
        self.reason = reason

    def __str__(self) -> str:
        return f"{self.reason} (snoozing for {self.delay:g}s)"
