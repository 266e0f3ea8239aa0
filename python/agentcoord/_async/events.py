"""Following what happens in a workspace."""

from __future__ import annotations

import math
from types import TracebackType

from .. import _native
from .._awaiting import run
from .._bridge import parse
from .._bridge.parse import Timeout
from ..records import Event, EventGap


class EventStream:
    """The workspace's events, in order. Loop over the stream to read them: `async for event in stream`.

    If a read raises `Unavailable` or is interrupted, you can keep reading. The stream picks up where it left off.
    """

    def __init__(self, events: _native.Events) -> None:
        self._events: _native.Events | None = events

    @property
    def has_ended(self) -> bool:
        """Whether the stream is closed."""
        return self._events is None

    async def next(self, timeout: Timeout = math.inf) -> Event | EventGap | None:
        """Returns the next item, or `None` if the stream is closed or the timeout expires first."""
        while (events := self._events) is not None:
            is_ready = await run(events.wait(parse.timeout("timeout", timeout)))
            if not is_ready:
                break
            if item := events.take():
                return item
        return None

    def close(self) -> None:
        """Closes the stream."""
        self._events = None

    def __aiter__(self) -> EventStream:
        return self

    async def __anext__(self) -> Event | EventGap:
        item = await self.next()
        if item is None:
            raise StopAsyncIteration
        return item

    async def __aenter__(self) -> EventStream:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()
