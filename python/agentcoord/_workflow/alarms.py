"""Raises an exception in a thread that's taking too long."""

from __future__ import annotations

import sys
import threading
from collections.abc import Callable
from types import BuiltinFunctionType
from typing import TypeVar

from .._bridge.calls import run_signal_handlers

T = TypeVar("T")


class Alarm:
    """Interrupts the thread that has created it, at most once.

    Python can't break into a call that blocks, so the exception is raised as soon as that returns.
    """

    def __init__(self, exception: type[BaseException]) -> None:
        self._exception = exception
        self._ident = threading.get_ident()
        # gevent replaces threads with greenlets.
        is_green = not isinstance(threading.get_ident, BuiltinFunctionType) and "gevent" in sys.modules
        self._greenlet = sys.modules["gevent"].getcurrent() if is_green else None
        self._timer: threading.Timer | None = None
        self._is_cancelled = False
        self._lock = threading.Lock()

    def set(self, seconds: float) -> None:
        """Does nothing if it has been set or cancelled before."""
        with self._lock:
            if not self._is_cancelled and self._timer is None:
                self._timer = threading.Timer(seconds, self._interrupt)
                self._timer.daemon = True
                self._timer.start()

    def cancel(self) -> None:
        with self._lock:
            self._is_cancelled = True
            if self._timer is not None:
                self._timer.cancel()

    def _interrupt(self) -> None:
        import ctypes  # Importing it up front would slow down startup.

        with self._lock:
            if not self._is_cancelled and self._greenlet is not None:
                sys.modules["gevent"].kill(self._greenlet, self._exception)
            elif not self._is_cancelled:
                raise_in_thread = ctypes.pythonapi.PyThreadState_SetAsyncExc
                raise_in_thread(ctypes.c_ulong(self._ident), ctypes.py_object(self._exception))


def time_out(name: str, seconds: float) -> TimeoutError:
    return TimeoutError(f"step `{name}` took longer than {seconds:g} s")


def call_within(name: str, seconds: float, function: Callable[[], T]) -> T:
    """Calls a step's function in this thread, so that it has really stopped when this raises `TimeoutError`."""

    class TimeIsUp(BaseException):
        """Gets past the function's own `except Exception`. Each call has its own, since timeouts can be nested."""

    alarm = Alarm(TimeIsUp)
    results = []
    try:
        try:
            alarm.set(seconds)
            results.append(function())
        finally:
            alarm.cancel()
            # This raises an exception that's already on its way.
            run_signal_handlers()
    except TimeIsUp:
        if not results:
            raise time_out(name, seconds) from None
    return results[0]
