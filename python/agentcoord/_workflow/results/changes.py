"""Warns when saving a step's result has changed its meaning, as it does for integer keys."""

from __future__ import annotations

from contextlib import suppress

from ..._bridge.calls import call_site, logger
from ..._typed.changes import FIELD_ADVICE, list_changes, summarize

_reported: set[tuple[str, str]] = set()


def warn_if_changed(step: str, before: object, after: object) -> None:
    """Warns once for each line of the program, since a step's name often has a number in it."""
    changes: list[str] = []
    # Comparing runs the program's own code. An error there is no reason to fail a step.
    with suppress(Exception):
        changes = list_changes(before, after)
    if not changes:
        return

    site, summary = call_site(), summarize(changes)
    advice = FIELD_ADVICE if summary.startswith("`") else "name the exact type with task.step_as"
    if (site, summary) not in _reported:
        _reported.add((site, summary))
        logger.warning("%s: in the result of step %r, %s; %s", site, step, summary, advice)
