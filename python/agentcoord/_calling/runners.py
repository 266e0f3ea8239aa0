"""Finds out whether this process is running tests. Importing a test library, or being started by a test, isn't that."""

from __future__ import annotations

import sys
import traceback
from typing import Any


def is_running_tests() -> bool:
    # Django sets this in each process that uses its test databases.
    if hasattr(_find_loaded("django.test.utils", "_TestState"), "saved_data"):
        return True
    # A server that a test has forked would look like that test.
    if (find_parent := _find_loaded("multiprocessing.process", "parent_process")) and find_parent():
        return False
    # pytest installs this import hook while it runs. Its environment variables would be inherited.
    if any(type(hook).__module__ == "_pytest.assertion.rewrite" for hook in sys.meta_path):
        return True
    # unittest registers each run's result, which may outlive the run. A test client may call from another thread.
    threads = sys._current_frames().values() if _find_loaded("unittest.signals", "_results") else ()
    frames = (frame for innermost in threads for frame, _ in traceback.walk_stack(innermost))
    return any(frame.f_globals.get("__name__") == "unittest.suite" for frame in frames)


def _find_loaded(module: str, name: str) -> Any:
    return getattr(sys.modules.get(module), name, None)
