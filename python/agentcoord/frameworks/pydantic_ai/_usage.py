"""Saves and restores a run's usage, so that its limits hold across replays."""

from __future__ import annotations

from typing import Any

from pydantic import TypeAdapter
from pydantic_ai import RunUsage

_USAGE = TypeAdapter(RunUsage)


def describe_usage(usage: RunUsage) -> dict[str, Any]:
    return {counter: total for counter, total in _USAGE.dump_python(usage, mode="json").items() if total}


def catch_up(usage: RunUsage, saved: dict[str, Any]) -> None:
    """Raises each counter to its saved total. Concurrent tools share the counters, so none can tell its own share."""
    totals = _USAGE.validate_python(saved)
    for counter in saved.keys() - {"details"}:
        setattr(usage, counter, max(getattr(usage, counter, 0) or 0, getattr(totals, counter, 0) or 0))
    for counter, total in totals.details.items():
        usage.details[counter] = max(usage.details.get(counter, 0), total)
