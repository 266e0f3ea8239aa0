"""Reports failed runs to Sentry, if the program has imported and initialized it."""

from __future__ import annotations

import contextvars
import importlib
import sys
from collections.abc import Generator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from .._bridge.calls import logger

if TYPE_CHECKING:
    from .._native import Task


def _find_sentry() -> Any:
    sentry = sys.modules.get("sentry_sdk")
    # Versions before 2.0 have no isolation scopes.
    return sentry if sentry and hasattr(sentry, "isolation_scope") and sentry.is_initialized() else None


@contextmanager
def isolate_run(task: Task) -> Generator[contextvars.Context | None, None, None]:
    """Gives a run a scope of its own. Yields a context that has it, to report a failure in once that's certain."""
    if (sentry := _find_sentry()) is None:
        yield None
        return

    # Otherwise, our log's errors could become a second event for each failure. Version 3 has renamed the function.
    logging = importlib.import_module("sentry_sdk.integrations.logging")
    getattr(logging, "ignore_logger_for_events", logging.ignore_logger)(logger.name)

    with sentry.isolation_scope() as scope:
        scope.clear_breadcrumbs()
        scope.set_tag("agentcoord.task_id", task.id)
        scope.set_tag("agentcoord.tags", ",".join(task.tags))
        scope.set_tag("agentcoord.attempt", task.attempt)
        yield contextvars.copy_context()


def report_failure(error: BaseException | None, reason: str | None) -> None:
    """Sends the handler's exception, or else the worker's reason, such as a timeout."""
    if (sentry := _find_sentry()) is None:
        return
    if error is not None:
        sentry.capture_exception(error)
    else:
        sentry.capture_message(f"a task failed: {reason}", level="error")
