"""Compares a value with what came back from storage. The descriptions never quote a value, since they're logged."""

from __future__ import annotations

import logging
from collections.abc import Iterable, Iterator
from datetime import datetime
from decimal import Decimal
from enum import Enum
from itertools import chain
from typing import Any

from .classes import SEQUENCES, get_class, has_fields, list_fields
from .plain import SCALARS

FIELD_ADVICE = "declare the field's exact type, and make sure that it's serialized in full"

_reported: set[str] = set()


def warn_once(message: str) -> None:
    if message not in _reported:
        _reported.add(message)
        logging.getLogger("agentcoord").warning("%s", message)


def list_changes(before: object, after: object, path: str = "") -> list[str]:
    """Describes each difference, along with the field that it's in. `path` names the value itself."""
    return [f"`{place}`: {change}" if place else change for place, change in _find_changes(before, after, path)]


def summarize(changes: Iterable[str]) -> str:
    """Joins descriptions, without repeating one for each item of a list."""
    return "; ".join(dict.fromkeys(changes))


def _find_changes(before: Any, after: Any, path: str) -> Iterator[tuple[str, str]]:
    cls = type(before)
    if cls in SCALARS and cls is type(after) and before == after:
        return
    if cls in (dict, list) and is_pure_json(before) and _is_equal(before, after):
        return

    old, new = (cls, cls) if cls is type(after) else (get_class(cls), get_class(type(after)))
    is_record = has_fields(cls) or hasattr(cls, "_fields")
    # A step's plain result is decoded JSON, so only a tuple in a field is expected to stay one.
    needs_class = is_record or isinstance(before, Enum | Decimal) or (path and isinstance(before, SEQUENCES))

    if needs_class and not isinstance(after, old):
        yield path, f"{old.__name__} comes back as {new.__name__}"
    elif is_record:
        yield from _compare_fields(before, after, f"{path}." if path else "")
    elif isinstance(before, dict) and isinstance(after, dict) and len(before) == len(after):
        yield from ((path, f"a key of type {change}") for _, change in _find_changes(list(before), list(after), ""))
        yield from _find_changes(list(before.values()), list(after.values()), path)
    elif isinstance(before, SEQUENCES) and isinstance(after, SEQUENCES) and len(before) == len(after):
        for item, returned in zip(before, after, strict=True):
            yield from _find_changes(item, returned, path)
    elif isinstance(before, set | frozenset) and isinstance(after, set | frozenset):
        yield from _find_changes(sorted(before, key=repr), sorted(after, key=repr), path)
    elif _has_zone_rules(before) and isinstance(after, datetime) and not _has_zone_rules(after):
        yield path, "its time zone comes back as a fixed offset"
    elif not _is_equal(before, after):
        yield path, f"{old.__name__} comes back " + ("with another value" if old is new else f"as {new.__name__}")


def _compare_fields(before: Any, after: Any, prefix: str) -> Iterator[tuple[str, str]]:
    cls: Any = type(before)
    names = list(list_fields(cls) if has_fields(cls) else cls._fields)
    # Other private attributes tend to be caches, clients and locks.
    private = getattr(before, "__pydantic_private__", None) or {}
    names += [name for name in private if type(private[name]) in SCALARS]
    for name in names:
        yield from _find_changes(getattr(before, name, None), getattr(after, name, None), prefix + name)

    if hasattr(before, "model_fields_set"):
        yield from _find_changes(before.model_extra or {}, after.model_extra or {}, prefix + "model_extra")
        for name in sorted(after.model_fields_set - before.model_fields_set):
            yield prefix + name, "an unset field comes back as set"


def _is_equal(before: object, after: object) -> bool:
    try:
        return bool(before == after)
    except Exception:
        # Some values, such as arrays, can't be compared. That's no reason for a warning.
        return True


def _has_zone_rules(value: object) -> bool:
    return isinstance(value, datetime) and value.tzinfo is not None and value.tzinfo.utcoffset(None) is None


def is_pure_json(value: object) -> bool:
    """Checks a whole level at a time, which is much faster than comparing a large result item by item."""
    level: list[Any] = [value]
    while types := set(map(type, level)) - SCALARS:
        if not types <= {dict, list}:
            return False
        dicts = [item for item in level if type(item) is dict]
        lists = [item for item in level if type(item) is list]
        level = list(chain(*lists, *dicts, *map(dict.values, dicts)))
    return True
