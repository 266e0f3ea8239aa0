"""Makes sure that a step's result comes back with the types that it had.

If the first run finds that some don't, it saves the result with a count of each. A replay no longer has the original,
but can tell from those counts whether the program's annotations have been fixed.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import Any

from ..._bridge.calls import call_site, logger
from ..._typed.changes import FIELD_ADVICE, KEY_PREFIX, Change, list_parts, name_type, summarize
from ..._typed.classes import SEQUENCES, get_label, is_excluded

Required = list[tuple[str, str, int]]
"""A field's path, the name of a type, and how many values of that type it must have. The result's path is empty."""

_reported: set[tuple[str, str]] = set()


def list_required(original: object, changes: list[Change]) -> Required:
    lost = {(change.place, change.lost_type) for change in changes if change.lost_type}
    counts = Counter(_find_types(original, "") if lost else ())
    return [(place, name, counts[place, name]) for place, name in sorted(lost)]


def describe_missing(result: object, required: Required) -> str:
    """Names the required types that a result doesn't have, if any."""
    counts = Counter(_find_types(result, "") if required else ())
    missing = [(place, name) for place, name, count in required if counts[place, name] < count]
    return ", ".join(f"{name} in `{place}`" if place else name for place, name in missing)


def _find_types(value: Any, path: str) -> Iterator[tuple[str, str]]:
    yield path, name_type(value)

    if parts := list_parts(value):
        for name, part in parts.items():
            if not is_excluded(value, name):
                yield from _find_types(part, f"{path}.{name}" if path else name)
    elif isinstance(value, dict):
        for key, item in value.items():
            yield path, KEY_PREFIX + get_label(type(key))
            yield from _find_types(item, path)
    elif isinstance(value, (*SEQUENCES, set, frozenset)):
        for item in value:
            yield from _find_types(item, path)


def warn_about_changes(step: str, changes: list[Change]) -> None:
    """Warns once for each line of the program, since a step's name often has a number in it."""
    site, summary = call_site(), summarize(changes)
    advice = FIELD_ADVICE if summary.startswith("`") else "name the exact type with task.step_as"
    if (site, summary) not in _reported:
        _reported.add((site, summary))
        logger.warning("%s: in the result of step %r, %s; %s", site, step, summary, advice)
