"""How ordinary code runs the calls of the native module; `_awaiting` is the same for asyncio."""

from __future__ import annotations

import itertools
import threading
from weakref import WeakKeyDictionary

from ._calls import run as run
from ._tools import lock_around as lock_around

_lanes = itertools.count(1)
_threads: WeakKeyDictionary[threading.Thread, int] = WeakKeyDictionary()


def lane() -> str:
    """Names the thread that asks for a lock: a deadlock is a circle of threads, not of whole sessions."""
    # A thread's ID won't do, because a lock can outlive its thread, whose ID is then reused.
    return f"thread-{_threads.setdefault(threading.current_thread(), next(_lanes))}"
