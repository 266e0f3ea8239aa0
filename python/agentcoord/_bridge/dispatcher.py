"""Wakes event loops when their calls finish. That takes a Python thread, since native ones never run Python code."""

from __future__ import annotations

import _thread
import asyncio
import itertools
import os
import sys
from collections import defaultdict
from contextlib import suppress
from typing import Any

from .. import _native
from .calls import wait

_numbers = itertools.count()
# Each process's futures, by the number of their call. A forked child leaves its parent's alone.
_futures: dict[int, dict[int, asyncio.Future[None]]] = {}


def start(call: _native.Call[Any]) -> asyncio.Future[None]:
    """Starts a call in the background, and returns a future that's done once the call has stopped."""
    future = asyncio.get_running_loop().create_future()

    futures = _dispatched_futures()
    if futures is None:
        wait(call)
        future.set_result(None)
    else:
        number = next(_numbers)
        futures[number] = future
        call.start(number)
    return future


def _dispatched_futures() -> dict[int, asyncio.Future[None]] | None:
    """Returns this process's futures, or `None` if the interpreter is exiting and won't run their thread."""
    if sys.is_finalizing():
        return None

    process = os.getpid()
    if process not in _futures:
        try:
            # Unlike a `threading.Thread`, this doesn't show up among the program's own threads.
            _thread.start_new_thread(_dispatch, (_futures.setdefault(process, {}),))
        except RuntimeError:
            del _futures[process]
    return _futures.get(process)


def _dispatch(futures: dict[int, asyncio.Future[None]]) -> None:
    while True:
        finished = _native.finished_calls()
        wait(finished)
        _wake([futures.pop(number) for number in finished.take()])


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
