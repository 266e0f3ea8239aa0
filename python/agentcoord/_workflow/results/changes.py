"""Warns when saving a step's result has changed its meaning, as it does for integer keys."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator
from contextlib import suppress
from decimal import Decimal
from enum import Enum
from itertools import chain
from typing import Any

from ..._bridge.calls import call_site, logger
from ..._json import SCALARS

_reported: set[tuple[str, str]] = set()


def warn_if_changed(step: str, before: object, after: object) -> None:
    """Warns once for each line of the program, since a step's name often has a number in it."""
    if type(before) in SCALARS and type(after) is type(before) and before == after:
        return

    change = None
    # Some values, such as arrays, can't be compared. That's no reason to fail a step.
    with suppress(Exception):
        change = next(_find_changes(before, after), None)
    if change is None:
        return

    site = call_site()
    if (site, change) not in _reported:
        _reported.add((site, change))
        logger.warning("%s: in the result of step %r, %s; name the exact type with task.step_as", site, step, change)


def _find_changes(before: Any, after: Any) -> Iterator[str]:
    if type(before) in (dict, list) and before == after and _is_pure_json(before):
        return

    # The name of a generic model includes its type arguments, which make no difference here.
    old, new = (type(value).__name__.partition("[")[0] for value in (before, after))
    fields = _list_fields(before)
    has_lost_class = old != new and not isinstance(after, type(before))

    if has_lost_class and (fields or isinstance(before, Enum | Decimal)):
        yield f"{old} comes back as {new}"
    elif fields:
        for name in fields:
            yield from _find_changes(getattr(before, name), getattr(after, name))
    elif isinstance(before, dict) and isinstance(after, dict):
        yield from (f"a key of type {change}" for change in _find_changes(list(before), list(after)))
        yield from _find_changes(list(before.values()), list(after.values()))
    elif isinstance(before, list | tuple) and isinstance(after, list | tuple) and len(before) == len(after):
        for pair in zip(before, after, strict=True):
            yield from _find_changes(*pair)
    elif before != after:
        yield f"{old} comes back with another value" if old == new else f"{old} comes back as {new}"


def _is_pure_json(value: object) -> bool:
    """Checks a whole level at a time, which is much faster than comparing a large result item by item."""
    level: list[Any] = [value]
    while types := set(map(type, level)) - SCALARS:
        if not types <= {dict, list}:
            return False
        dicts = [item for item in level if type(item) is dict]
        lists = [item for item in level if type(item) is list]
        level = list(chain(*lists, *dicts, *map(dict.values, dicts)))
    return True


def _list_fields(value: object) -> list[str]:
    """Returns the field names of a dataclass, a pydantic model or a named tuple."""
    if dataclasses.is_dataclass(value):
        return [field.name for field in dataclasses.fields(value)]
    return list(getattr(type(value), "model_fields", ()) or getattr(value, "_fields", ()))
