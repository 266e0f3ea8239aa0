# Generated from _async/chunks.py by `cargo xtask docs`. Don't edit it.
"""Reading a task's stream."""

from __future__ import annotations

from collections import deque

from .. import _native
from .._waiting import run
from ..records import Chunk


class ChunkReader:
    """Iterates over a task's chunks. A generator wouldn't do, because one interrupted read would end it."""

    def __init__(self, session: _native.Session, task_id: str, cursor: str | None) -> None:
        self._session = session
        self._task_id = task_id
        self._cursor = cursor
        self._stream: _native.TaskStream | None = None
        self._ready: deque[Chunk] = deque()

    def __iter__(self) -> ChunkReader:
        return self

    def __next__(self) -> Chunk:
        if self._stream is None:
            self._stream = run(_native.open_stream(self._session, self._task_id, self._cursor))

        while not self._ready:
            if not run(self._stream.wait()):
                raise StopIteration
            self._ready.extend(self._stream.take())
        return self._ready.popleft()
