"""Waits for the native module's calls, and logs its warnings.

The native module never runs Python code, so this is where signal handlers, log handlers and callbacks get their turn.
"""

from __future__ import annotations

import _thread
import itertools
import logging
import math
import os
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from types import BuiltinFunctionType
from typing import Any, TypeVar

from . import _native

T = TypeVar("T")

logger = logging.getLogger("agentcoord")

# How long a signal or a warning can go unnoticed during a wait.
CHECK_INTERVAL = 0.05

_FIRST_GREEN_PAUSE = 0.0002

_numbers = itertools.count()
# Each process's callbacks, by the number of their call. A forked child leaves its parent's alone.
_callbacks: dict[int, dict[int, Callable[[], object]]] = {}


def run(call: _native.Call[T]) -> T:
    """Waits for a call. Other threads run in the meantime, and an exception such as Ctrl-C cancels it."""
    try:
        _wait(call)
        log_warnings()
    except BaseException:
        call.cancel()
        raise
    return call.take()


def log_warnings() -> None:
    while (warning := _native.next_warning()) is not None:
        logger.warning("%s", warning)


def _wait(call: _native.Call[Any]) -> None:
    if not isinstance(threading.get_ident, BuiltinFunctionType):
        # gevent has replaced threads with greenlets, which only get to run while this one sleeps.
        pause = _FIRST_GREEN_PAUSE
        while not call.wait(0):
            time.sleep(pause)
            pause = min(pause * 2, CHECK_INTERVAL)
    elif threading.get_ident() == threading.main_thread().ident:
        while not call.wait(CHECK_INTERVAL):
            log_warnings()
    else:
        call.wait(math.inf)


def start(call: _native.Call[Any], done: Callable[[], object]) -> None:
    """Starts a call in the background. Once it has stopped, another thread calls `done`."""
    callbacks = _dispatched_callbacks()
    if callbacks is None:
        _wait(call)
        done()
        return

    number = next(_numbers)
    callbacks[number] = done
    call.start(number)


def _dispatched_callbacks() -> dict[int, Callable[[], object]] | None:
    """Returns this process's callbacks, or `None` if the interpreter is exiting and won't run their thread."""
    if sys.is_finalizing():
        return None

    process = os.getpid()
    if process not in _callbacks:
        try:
            # Unlike a `threading.Thread`, this doesn't show up among the program's own threads.
            _thread.start_new_thread(_dispatch, (_callbacks.setdefault(process, {}),))
        except RuntimeError:
            del _callbacks[process]
    return _callbacks.get(process)


def _dispatch(callbacks: dict[int, Callable[[], object]]) -> None:
    while True:
        finished = _native.finished_calls()
        _wait(finished)
        for number in finished.take():
            # This means that the caller's event loop has been closed, so nobody is waiting.
            with suppress(RuntimeError):
                callbacks.pop(number)()
