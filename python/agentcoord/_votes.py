"""The records of how people voted. An exception carries them too, so they're defined below `errors` and `records`."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Literal

ApprovalStatus = Literal["pending", "approved", "rejected", "expired", "cancelled"]


@dataclass(frozen=True)
class Vote:
    """A person's vote on an approval."""

    by: str
    verdict: Literal["approve", "reject"]
    note: str | None
    at: datetime


@dataclass(frozen=True)
class ApprovalOutcome:
    """How people decided a task's request."""

    id: str
    status: ApprovalStatus
    by: str | None
    """The person who cast the deciding vote."""
    note: str | None
    """The note on that vote."""
    votes: list[Vote]


# Pickles and saved steps name a class by its module, and other releases only know this one.
Vote.__module__ = ApprovalOutcome.__module__ = "agentcoord.records"
