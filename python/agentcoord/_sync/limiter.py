# Generated from _async/limiter.py by `cargo xtask docs`. Don't edit it.
"""Keeping calls within a quota of requests and tokens, across processes and hosts."""

from __future__ import annotations

import math

from .. import _native
from .._waiting import run
from .._bridge import parse
from .._bridge.parse import Duration, Timeout
from .._worker.thread_pool import CANCELS_HANDLERS


class Reservation:
    """The quota that was taken for one call. There's nothing to release, so using `with` is optional."""

    def __init__(self, reservation: _native.Reservation) -> None:
        self._reservation = reservation

    def used(self, tokens: int) -> None:
        """Reports how many tokens the call used in all, which refunds or charges the difference from the estimate.

        If the backend is unreachable, this only logs a warning, so that you don't lose a reply that you've paid for.
        """
        run(self._reservation.used(parse.integer("tokens", tokens)))

    def __enter__(self) -> Reservation:
        return self

    def __exit__(self, *_: object) -> None:
        """Leaves the charge as it is, because even a call that has failed may have been counted."""


class Limiter:
    """Spaces out calls to keep them within a quota. You can share one between threads."""

    def __init__(self, limiter: _native.Limiter) -> None:
        self._limiter = limiter

    def take(self, tokens: int = 0, *, wait: Timeout = math.inf) -> Reservation:
        """Waits in line until the quota allows one call that will use about this many tokens.

        Raises `RateLimited` if that takes longer than `wait`, or as soon as it's clear that it would. In a worker's
        handler, the wait doesn't use up the lease, and raises `LeaseLost` if the task is cancelled or lost.
        """
        call = self._limiter.take(parse.integer("tokens", tokens), parse.timeout("wait", wait), CANCELS_HANDLERS)
        return Reservation(run(call))

    def pause(self, duration: Duration) -> None:
        """Holds up all callers for up to a day, including those that are already waiting. Use this after a 429."""
        run(self._limiter.pause(parse.time_left("duration", duration)))
