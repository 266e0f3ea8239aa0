"""Stops a blocking handler that's still running ten seconds after it has lost its task or timed out."""

from __future__ import annotations

import sys
import threading
from types import BuiltinFunctionType

from .. import _native
from ..errors import TaskLost


class HandlerThread:
    """Surrounds a handler in its own thread, which gets one exception if the handler is still running when it's due.

    Python can't break into a call that blocks, so the exception is raised as soon as that returns.
    """

    def __init__(self, job: _native.Job) -> None:
        self._job = job
        self._ident = threading.get_ident()
        # gevent replaces threads with greenlets.
        is_green = not isinstance(threading.get_ident, BuiltinFunctionType) and "gevent" in sys.modules
        self._greenlet = sys.modules["gevent"].getcurrent() if is_green else None
        self._timer: threading.Timer | None = None
        self._is_running = True
        self._lock = threading.Lock()

    def __enter__(self) -> None:
        pass

    def __exit__(self, *exception: object) -> None:
        with self._lock:
            self._is_running = False
            if self._timer is not None:
                self._timer.cancel()

    def interrupt_when_due(self) -> None:
        """Does nothing unless the job has been abandoned. The timer keeps going if the worker stops."""
        with self._lock:
            if self._is_running and self._timer is None and (time_left := self._job.time_left) is not None:
                self._timer = threading.Timer(time_left, self._interrupt)
                self._timer.daemon = True
                self._timer.start()

    def _interrupt(self) -> None:
        import ctypes  # Importing it up front would slow down startup.

        with self._lock:
            if self._is_running and self._greenlet is not None:
                sys.modules["gevent"].kill(self._greenlet, TaskLost)
            elif self._is_running:
                ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(self._ident), ctypes.py_object(TaskLost))
