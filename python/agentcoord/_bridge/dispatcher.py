"""Wakes event loops when their calls finish. Native threads never run Python code, so each loop watches a pipe."""

from __future__ import annotations

import _thread
import asyncio
import itertools
import os
import sys
from collections import defaultdict
from contextlib import suppress
from contextvars import Context
from typing import Any
from weakref import WeakValueDictionary

from .. import _native
from .calls import wait

_numbers = itertools.count()


class _Dispatcher:
    """The futures of the calls that report to one inbox, by the number of their call."""

    def __init__(self, loop: asyncio.AbstractEventLoop | None) -> None:
        # Keeping the loop stops its `id` from being reused.
        self.loop = loop
        self.inbox = _native.Inbox(has_pipe=loop is not None)
        self.futures: dict[int, asyncio.Future[None]] = {}

    def take_finished(self) -> list[asyncio.Future[None]]:
        return [self.futures.pop(number) for number in self.inbox.take()]

    def settle_finished(self) -> None:
        _settle(self.take_finished())


# A loop keeps its dispatcher alive until it's closed. The key includes the process, so a child never uses its parent's.
_by_loop: WeakValueDictionary[tuple[int, int], _Dispatcher] = WeakValueDictionary()
# The dispatcher with a thread, for all the loops that can't watch a pipe.
_threaded: dict[int, _Dispatcher] = {}


def start(call: _native.Call[Any]) -> asyncio.Future[None]:
    """Starts a call in the background, and returns a future that's done once the call has stopped."""
    loop = asyncio.get_running_loop()
    future = loop.create_future()

    dispatcher = _by_loop.get((os.getpid(), id(loop))) or _watch_pipe(loop) or _start_thread()
    if dispatcher is None:
        wait(call)
        future.set_result(None)
    else:
        number = next(_numbers)
        dispatcher.futures[number] = future
        call.start(dispatcher.inbox, number)
    return future


def _watch_pipe(loop: asyncio.AbstractEventLoop) -> _Dispatcher | None:
    """Returns a new dispatcher for a loop, or `None` if the loop can't watch a pipe, as on Windows."""
    if sys.platform == "win32":
        return None

    try:
        dispatcher = _Dispatcher(loop)
        # The callback would otherwise keep the caller's context variables alive.
        Context().run(loop.add_reader, dispatcher.inbox.descriptor, dispatcher.settle_finished)
    except (NotImplementedError, OSError):
        return None
    _by_loop[os.getpid(), id(loop)] = dispatcher
    return dispatcher


def _start_thread() -> _Dispatcher | None:
    """Returns this process's dispatcher with a thread, or `None` if the interpreter is exiting and won't run one."""
    if sys.is_finalizing():
        return None

    process = os.getpid()
    if process not in _threaded:
        try:
            # Unlike a `threading.Thread`, this doesn't show up among the program's own threads.
            _thread.start_new_thread(_dispatch, (_threaded.setdefault(process, _Dispatcher(None)),))
        except RuntimeError:
            del _threaded[process]
    return _threaded.get(process)


def _dispatch(dispatcher: _Dispatcher) -> None:
    while True:
        wait(_native.wait_for_inbox(dispatcher.inbox))
        _wake(dispatcher.take_finished())


def _wake(futures: list[asyncio.Future[None]]) -> None:
    by_loop = defaultdict(list)
    for future in futures:
        by_loop[future.get_loop()].append(future)

    for loop, batch in by_loop.items():
        # This means that the loop has been closed, so nobody is waiting.
        with suppress(RuntimeError):
            loop.call_soon_threadsafe(_settle, batch)


def _settle(futures: list[asyncio.Future[None]]) -> None:
    for future in futures:
        if not future.cancelled():
            future.set_result(None)
