"""What both clients share: temporary workspaces, and the end of a session with the process."""

from __future__ import annotations

import atexit
import os
import sys
import threading

from . import _native
from ._bridge.calls import logger, run
from ._worker.exits import fail_exiting_handlers
from .errors import AgentCoordError


# The temporary workspaces that still exist, and the processes that created them.
_temporary: dict[str, int] = {}


def create_temporary() -> str:
    """Creates a directory that's deleted at exit, after the sessions have been closed."""
    import tempfile  # Importing it up front would slow down startup.

    path = os.path.realpath(tempfile.mkdtemp(prefix="agentcoord-"))
    _temporary[path] = os.getpid()
    return path


def delete_temporary(*paths: str) -> None:
    """Deletes temporary directories, except for those that this process has inherited."""
    for path in paths:
        if _temporary.pop(path, None) == os.getpid():
            import shutil

            shutil.rmtree(path, ignore_errors=True)


# Exit handlers run in reverse order.
atexit.register(lambda: delete_temporary(*_temporary))


@atexit.register
def _end() -> None:
    fail_exiting_handlers()
    call = _native.close_sessions(name_crash(getattr(sys, "last_value", None)))
    if call is None:
        return

    # Daemon threads are about to get errors from their closed sessions. They mustn't report them, because Python aborts
    # if it has stopped a thread that was writing to stderr.
    exiting, report = threading.get_ident(), threading.excepthook
    logger.addFilter(lambda _: threading.get_ident() == exiting)
    threading.excepthook = lambda error: None if issubclass(error.exc_type, AgentCoordError) else report(error)

    run(call)


def absolute(path: str | None) -> str | None:
    """Returns a path that stays valid if the program changes its directory."""
    return None if path is None else os.path.abspath(path)


def name_crash(error: BaseException | None) -> str | None:
    """Returns the type of an error that's closing a session. An interruption or `sys.exit` isn't a crash."""
    return type(error).__name__ if isinstance(error, Exception) else None
