"""Stops a blocking handler that's still running ten seconds after it has lost its task or timed out."""

from __future__ import annotations

from .. import _native
from .._workflow.alarms import Alarm
from ..errors import TaskLost


class HandlerThread:
    """Surrounds a handler in its own thread, which gets one exception if the handler is still running when it's due."""

    def __init__(self, job: _native.Job) -> None:
        self._job = job
        self._alarm = Alarm(TaskLost)

    def __enter__(self) -> None:
        pass

    def __exit__(self, *exception: object) -> None:
        self._alarm.cancel()

    def interrupt_when_due(self) -> None:
        """Does nothing unless the job has been abandoned. The timer keeps going if the worker stops."""
        if (time_left := self._job.time_left) is not None:
            self._alarm.set(time_left)
