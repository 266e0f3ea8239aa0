"""Compares a value with what came back from storage. The descriptions never quote a value, since they're logged."""

from __future__ import annotations

import logging
from collections import defaultdict, deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from datetime import datetime, time
from decimal import Decimal
from enum import Enum
from functools import cache, partial
from itertools import chain
from typing import Any, NamedTuple, get_args

from . import arrays, providers
from .annotations import read_hints
from .classes import (
    SEQUENCES,
    Members,
    get_class,
    get_label,
    has_fields,
    is_excluded,
    list_fields,
    list_item_types,
    list_members,
)
from .plain import SCALARS

FIELD_ADVICE = "declare the field's exact type, and make sure that it's serialized in full"
KEY_PREFIX = "a key of type "

Declared = Callable[[], Members]
"""Looks up the types that are declared for a value. That's slow, and seldom needed."""

_reported: set[str] = set()


class Change(NamedTuple):
    place: str
    """The path of the field that it's in, if any."""
    description: str
    lost_type: str = ""
    """The type that hasn't come back, unless a program can safely work with what has."""
    is_other_class: bool = False
    """Whether an object has come back as another class, and so has lost either some fields or its meaning."""


def warn_once(message: str) -> None:
    if message not in _reported:
        _reported.add(message)
        logging.getLogger("agentcoord").warning("%s", message)


def list_changes(before: object, after: object, path: str = "", declared: Declared = tuple) -> list[Change]:
    """`path` names the value itself."""
    return list(_find_changes(before, after, path, declared))


def try_listing_changes(before: object, after: object, declared: Declared) -> list[Change]:
    # Comparing runs the program's own code. An error there is no reason to refuse a value.
    with suppress(Exception):
        return list_changes(before, after, declared=cache(declared))
    return []


def name_type(value: object) -> str:
    """A `defaultdict` with another factory behaves differently, so it counts as another type."""
    if isinstance(value, defaultdict):
        return f"{type(value).__name__}({getattr(value.default_factory, '__name__', '...')})"
    return get_label(type(value))


def summarize(changes: Iterable[Change]) -> str:
    """Joins descriptions, without repeating one for each item of a list."""
    return "; ".join(dict.fromkeys(f"`{place}`: {text}" if place else text for place, text, *_ in changes))


def list_parts(value: Any) -> dict[str, Any]:
    """Returns the attributes of a model, a dataclass or a named tuple that are expected to come back."""
    cls: Any = type(value)
    names = list(list_fields(cls) if has_fields(cls) else getattr(cls, "_fields", ()))
    # Other private attributes tend to be caches, clients and locks.
    private = getattr(value, "__pydantic_private__", None) or {}
    names += [name for name in private if type(private[name]) in SCALARS]

    parts = {name: getattr(value, name, None) for name in names}
    return parts | {"model_extra": value.model_extra or {}} if hasattr(value, "model_fields_set") else parts


def _find_changes(before: Any, after: Any, path: str, declared: Declared) -> Iterator[Change]:
    cls = type(before)
    if cls in SCALARS and cls is type(after) and before == after:
        return
    if cls in (dict, list) and is_pure_json(before) and _is_equal(before, after):
        return

    old, new = (cls, cls) if cls is type(after) else (get_class(cls), get_class(type(after)))
    is_record = has_fields(cls) or hasattr(cls, "_fields")
    # A step's plain result is decoded JSON, so only a tuple in a field is expected to stay one.
    needs_class = is_record or isinstance(before, Enum | Decimal) or (path and isinstance(before, SEQUENCES))

    if _is_declared_as_base(before, after, declared):
        needs_class = is_record = False
    elif arrays.is_numpy(cls):
        yield from _compare_arrays(before, after, path)
        return
    elif _is_special_container(before) and not needs_class and name_type(before) != name_type(after):
        yield _judge_new_type(before, after, path)

    if needs_class and not isinstance(after, old):
        yield _judge_new_type(before, after, path)
    elif is_record:
        yield from _compare_fields(before, after, f"{path}." if path else "")
    elif isinstance(before, dict) and isinstance(after, dict):
        yield from _compare_dicts(before, after, path, declared)
    elif isinstance(before, SEQUENCES) and isinstance(after, SEQUENCES) and len(before) == len(after):
        for position, (item, returned) in enumerate(zip(before, after, strict=True)):
            yield from _find_changes(item, returned, path, partial(_list_item_types, declared, position, None))
    elif isinstance(before, set | frozenset) and isinstance(after, set | frozenset):
        yield from _find_changes(_sort(before), _sort(after), path, declared)
    elif _has_zone_rules(before) and isinstance(after, datetime | time) and not _has_zone_rules(after):
        yield Change(path, "its time zone comes back as a fixed offset")
    elif not _is_equal(before, after):
        same_type = Change(path, f"{old.__name__} comes back with another value")
        yield same_type if old is new else _judge_new_type(before, after, path)


def _sort(items: Iterable[object]) -> list[object]:
    """Puts an enum's member in the same place as its value."""
    return sorted(items, key=lambda item: repr(item.value if isinstance(item, Enum) else item))


def _is_special_container(value: object) -> bool:
    """Returns whether a value, such as a `Counter`, may equal its JSON and yet behave differently."""
    return isinstance(value, dict | list | deque) and type(value) not in (dict, list)


def _is_declared_as_base(before: object, after: object, declared: Declared) -> bool:
    """Returns whether the program only asks for the built-in class that has come back, as `-> int` does of an enum."""
    base = type(after)
    if base is type(before) or base not in (str, int, float, dict, list, tuple) or not isinstance(before, base):
        return False

    classes = [dict if hasattr(cls, "__required_keys__") else get_class(cls) for cls in declared()]
    interfaces = [cls for cls in classes if getattr(cls, "__module__", "") == "collections.abc"]
    return type(before) not in classes and (base in classes or issubclass(base, tuple(interfaces)))


def _list_item_types(declared: Declared, position: int, key: object) -> Members:
    return list_item_types(declared(), position, key)


def list_key_types(declared: Declared) -> Members:
    return tuple(member for cls in declared() for key in get_args(cls)[:1] for member in list_members(key))


def _list_field_types(cls: type, name: str) -> Members:
    return list_fields(cls).get(name, ()) if has_fields(cls) else list_members(read_hints(cls).get(name, Any))


def _judge_new_type(before: Any, after: Any, path: str) -> Change:
    old, new = get_class(type(before)), get_class(type(after))
    harmless = Change(path, f"{name_type(before)} comes back as {name_type(after)}")
    harmful = harmless._replace(lost_type=name_type(before))

    if has_fields(old) and has_fields(new):
        lost = [name for name in list_fields(old).keys() - list_fields(new).keys() if not is_excluded(before, name)]
        # A program's own subclass may override a method. An SDK's only adds type arguments.
        is_equivalent = not lost and issubclass(old, new) and providers.is_model(old)
        return harmless if is_equivalent else harmful._replace(is_other_class=True)
    # The program's own annotation or validator has converted it.
    if old in (*SCALARS, dict, list) or not isinstance(after, str | int | float | list | dict):
        return harmless
    # SDKs put these in untyped fields, which nobody else can fix.
    keeps_data = has_fields(old) or isinstance(before, SEQUENCES) or (issubclass(old, Enum) and before == after)
    keeps_data |= isinstance(before, dict) and not hasattr(before, "__missing__")
    return harmless if path and keeps_data else harmful


def _compare_arrays(before: Any, after: Any, path: str) -> Iterator[Change]:
    name = name_type(before)
    if type(before) is not type(after):
        # A `float64` is a `float`, so it loses no data.
        lost_type = "" if isinstance(before, float | str) else name
        yield Change(path, f"{name} comes back as {name_type(after)}", lost_type)
    elif (before.dtype, before.shape, before.tolist()) != (after.dtype, after.shape, after.tolist()):
        yield Change(path, f"{name} comes back with another value", name)


def _compare_dicts(before: dict[Any, Any], after: dict[Any, Any], path: str, declared: Declared) -> Iterator[Change]:
    if len(before) != len(after):
        yield Change(path, "dict comes back with another value")
        return

    for (key, item), returned in zip(before.items(), after.values(), strict=True):
        yield from _find_changes(item, returned, path, partial(_list_item_types, declared, 0, key))
    for key, returned in zip(before, after, strict=True):
        for change in _find_changes(key, returned, path, partial(list_key_types, declared)):
            is_lost = change.lost_type or (type(key) is not str and key not in after)
            lost_type = KEY_PREFIX + type(key).__name__ if is_lost else ""
            yield Change(path, KEY_PREFIX + change.description, lost_type)


def _compare_fields(before: Any, after: Any, prefix: str) -> Iterator[Change]:
    for name, part in list_parts(before).items():
        returned = (after.model_extra or {}) if name == "model_extra" else getattr(after, name, None)
        for change in _find_changes(part, returned, prefix + name, partial(_list_field_types, type(before), name)):
            yield Change(change.place, change.description) if is_excluded(before, name) else change

    if hasattr(before, "model_fields_set"):
        for name in sorted(after.model_fields_set - before.model_fields_set):
            yield Change(prefix + name, "an unset field comes back as set")


def _is_equal(before: object, after: object) -> bool:
    try:
        return bool(before == after)
    except Exception:
        # Some values can't be compared. That's no reason for a warning.
        return True


def _has_zone_rules(value: object) -> bool:
    return isinstance(value, datetime | time) and value.tzinfo is not None and value.tzinfo.utcoffset(None) is None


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
