"""Reading a task's stream."""

from __future__ import annotations

import math
from collections import deque
from types import TracebackType

from .. import _native
from .._awaiting import run
from .._bridge import parse
from .._bridge.parse import Timeout
from ..records import Chunk


class TaskStream:
    """What a task's steps emit, in order. Loop over the stream to read it: `async for chunk in stream`.

    If a read times out or is interrupted, you can keep reading. The stream picks up where it left off.
    """

    def __init__(self, stream: _native.TaskStream) -> None:
        self._stream: _native.TaskStream | None = stream
        self._ready: deque[Chunk] = deque()

    @property
    def has_ended(self) -> bool:
        """Whether the stream is closed, or `next` has reached its end."""
        return self._stream is None

    async def next(self, timeout: Timeout = math.inf) -> Chunk | None:
        """Returns the next chunk, or `None` if the stream ends or the timeout expires first. `has_ended` says which."""
        limit = parse.timeout("timeout", timeout)

        while (stream := self._stream) is not None:
            if self._ready:
                return self._ready.popleft()

            has_more = await run(stream.wait(limit))
            if has_more is None:
                break
            if has_more:
                self._ready.extend(stream.take())
            else:
                self.close()
        return None

    def close(self) -> None:
        """Closes the stream, which also ends a read that's waiting. The task isn't affected."""
        if (stream := self._stream) is not None:
            self._stream = None
            stream.close()

    def __aiter__(self) -> TaskStream:
        return self

    async def __anext__(self) -> Chunk:
        chunk = await self.next()
        if chunk is None:
            raise StopAsyncIteration
        return chunk

    async def __aenter__(self) -> TaskStream:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()
