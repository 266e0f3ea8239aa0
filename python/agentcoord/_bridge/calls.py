"""Waits for the native module's calls, and logs its warnings.

The native module never runs Python code, so this is where signal handlers and log handlers get their turn.
"""

from __future__ import annotations

import logging
import math
import sys
import threading
import time
from types import BuiltinFunctionType
from typing import Any, TypeVar

from .. import _native

T = TypeVar("T")

logger = logging.getLogger("agentcoord")

# How long a signal or a warning can go unnoticed during a wait.
CHECK_INTERVAL = 0.05

_FIRST_GREEN_PAUSE = 0.0002

# The packages whose frames can come between a program and its request.
_GO_BETWEENS = ("agentcoord", "asyncio", "contextlib")


def run(call: _native.Call[T]) -> T:
    """Waits for a call. Other threads run in the meantime, and an exception such as Ctrl-C cancels it."""
    try:
        wait(call)
        log_warnings()
    except BaseException:
        call.cancel()
        raise
    return call.take()


def call_site() -> str:
    """Names the line of the user's program that has called into this package, for a warning to point to."""
    frame = sys._getframe()
    while frame.f_back and frame.f_globals.get("__name__", "").partition(".")[0] in _GO_BETWEENS:
        frame = frame.f_back
    return f"{frame.f_code.co_filename}:{frame.f_lineno}"


def escape_controls(text: str) -> str:
    """Keeps a user's text from forging a log line or controlling a terminal."""
    return "".join(character if character.isprintable() else repr(character)[1:-1] for character in text)


def log_warnings() -> None:
    while (warning := _native.next_warning()) is not None:
        logger.warning("%s", escape_controls(warning))


def run_signal_handlers() -> None:
    """Lets the handlers of pending signals run, which the interpreter does whenever it enters a Python function.

    Since Python 3.14, it doesn't always do so after calling a built-in.
    """


def wait(call: _native.Call[Any]) -> None:
    """Blocks until a call has stopped."""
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
