"""Works out the shape of a typed value, which `restoring` describes, and checks that the value will come back.

It does so by reading the value's JSON back, which runs its validators again. Deciding this while writing means that a
validator from a later deploy can still migrate the value.
"""

from __future__ import annotations

import functools
from collections.abc import Iterator
from contextlib import suppress
from datetime import datetime, time
from enum import Enum
from types import GenericAlias
from typing import Any, TypeVar, get_args
from zoneinfo import ZoneInfo

from ..errors import InvalidInput
from . import arrays
from .bulk import Shape, describe_in_bulk, is_identical, join_item_shapes, list_unset
from .changes import Change, is_pure_json, list_changes
from .classes import (
    Members,
    get_label,
    get_stored_fields,
    has_base_model,
    has_fields,
    join_members,
    list_fields,
    pair_items,
)
from .encoding import to_plain
from .plain import SCALARS
from .restoring import STANDARD_TYPES, list_item_shapes, pair_keys, read_with_shape


def describe(value: object, plain: object) -> Shape:
    """Returns the shape of a value, given its decoded JSON. The shape is JSON too, and may be empty."""
    return _Describer().describe(value, plain, is_thorough=True)


def describe_with_losses(value: object, plain: object) -> tuple[Shape, list[Change]]:
    """Also says what will differ in the objects in a value, even if each is read as its own class."""
    describer = _Describer()
    shape = describer.describe(value, plain, is_thorough=True)
    return shape, list(_find_losses(value, plain, shape)) if describer.has_doubts else []


class _Describer:
    def __init__(self) -> None:
        self.has_doubts = False
        """Whether there's any object that hasn't been seen to come back at the first try."""

    def describe(self, value: Any, plain: object, is_thorough: bool, is_any_model: bool = False) -> Shape:
        """Unless `is_thorough`, this only describes the objects in a value, and doesn't read them back."""
        cls: Any = type(value)
        if cls in SCALARS or (cls in (list, dict) and is_pure_json(value) and value == plain):
            return {}
        if arrays.is_numpy(cls):
            return arrays.describe(value) if is_thorough else {}
        if is_thorough and not is_any_model and (shape := _try_describing_in_bulk(value, plain)):
            return shape
        if has_fields(cls):
            # pydantic may write nothing for a field that's declared as `BaseModel`.
            if is_any_model and plain == {} and (own := _dump_alone(value)):
                return {**self._describe_object(value, own, is_thorough), "value": own}
            return self._describe_object(value, plain, is_thorough)

        items = [self.describe(item, stored, is_thorough, is_any_model) for _, item, stored in pair_items(value, plain)]
        shape = join_item_shapes(items)
        if is_thorough and cls not in (list, dict):
            shape["class"] = cls.__name__
            self.has_doubts |= isinstance(value, set | frozenset)
        if is_thorough and cls in STANDARD_TYPES:
            shape["standard"] = True
        zone = value.tzinfo if isinstance(value, datetime | time) else None
        if is_thorough and isinstance(zone, ZoneInfo) and zone.key:
            shape["zone"] = zone.key
        if is_thorough and (keys := join_item_shapes([self._describe_key(*pair) for pair in pair_keys(value, plain)])):
            shape["keys"] = keys
        return shape

    def _describe_key(self, key: object, stored: object) -> Shape:
        if type(key) is type(stored) or has_fields(type(key)):
            return {}
        return self.describe(key, stored, is_thorough=True) or {"class": type(key).__name__}

    def _describe_object(self, value: Any, plain: object, is_thorough: bool) -> Shape:
        cls: Any = type(value)
        stored = get_stored_fields(cls, plain)
        names = [name for name in list_fields(cls) if name in stored]

        shape: Shape = {"class": cls.__name__}
        if unset := list_unset(value, names):
            shape["unset"] = unset
        if undeclared := [name for name in _list_any_model_fields(cls) if _is_undeclared(value, name)]:
            shape["undeclared"] = undeclared
        self._describe_fields(value, stored, names, shape, is_thorough=False)
        if not is_thorough:
            return shape

        try:
            # Most objects come back with just that.
            again = read_with_shape(cls, "its JSON", plain, shape)
            if list_changes(value, again):
                self.has_doubts = True
                self._add_remedies(value, plain, list(_count_changes(value, again, names)), shape)
        except InvalidInput:
            # Its reader will get this error too, unless it has another class.
            self.has_doubts = True
        except TypeError:
            # Without pydantic there's no telling, so assume the worst.
            self._describe_fields(value, stored, names, shape, is_thorough=True)
            if hasattr(cls, "__post_init__"):
                shape["raw"] = names
        return shape

    def _describe_fields(
        self, value: Any, stored: dict[str, Any], names: list[str], shape: Shape, is_thorough: bool
    ) -> None:
        cls: Any = type(value)
        any_model = _list_any_model_fields(cls)
        for name in names:
            if part := self.describe(getattr(value, name, None), stored[name], is_thorough, name in any_model):
                shape.setdefault("fields", {})[name] = part

    def _add_remedies(self, value: object, plain: object, names: list[str], shape: Shape) -> None:
        """Looks for the cause of a difference inside each of these fields, and then in the object's own validators."""
        cls = type(value)
        self._describe_fields(value, get_stored_fields(cls, plain), names, shape, is_thorough=True)
        changes = _count_changes(value, read_with_shape(cls, "its JSON", plain, shape), names)
        if not changes:
            return

        left = _count_changes(value, read_with_shape(cls, "its JSON", plain, {**shape, "raw": list(changes)}), names)
        if raw := [name for name in changes if left.get(name, 0) < changes[name]]:
            shape["raw"] = raw


def _try_describing_in_bulk(value: Any, plain: object) -> Shape | None:
    """Returns the shape of an object, or of a list of objects of one class, if it comes back without any remedies."""
    classes: set[Any] = set(map(type, value)) if type(value) is list else {type(value)}
    if len(classes) != 1 or not has_fields(cls := classes.pop()):
        return None

    declared = GenericAlias(list, cls) if type(value) is list else cls
    # Describing the objects one by one raises the same error, in a place that knows what to make of it.
    with suppress(Exception):
        shape, _ = describe_in_bulk(value)
        if is_identical(value, read_with_shape(declared, "its JSON", plain, shape)):
            return shape
    return None


@functools.lru_cache(maxsize=1024)
def _list_any_model_fields(cls: type) -> list[str]:
    def mentions_base_model(declared: Members) -> bool:
        return has_base_model(declared) or any(mentions_base_model(get_args(member)) for member in declared)

    return [name for name, declared in list_fields(cls).items() if mentions_base_model(declared)]


def _is_undeclared(value: Any, name: str) -> bool:
    cls: Any = type(value)
    field, declared = getattr(value, name, None), list_fields(cls)[name]
    is_declared = get_label(type(field)) in map(get_label, declared)
    return isinstance(field, list | Enum) and has_base_model(declared) and not is_declared


def _count_changes(value: object, again: object, names: list[str]) -> dict[str, int]:
    """Returns the number of differences in each field that has any."""
    counts = {name: len(list_changes(getattr(value, name, None), getattr(again, name, None), name)) for name in names}
    return {name: count for name, count in counts.items() if count}


def _dump_alone(value: object) -> object:
    try:
        return to_plain(value)
    except (TypeError, ValueError):
        # It may hold a secret, for example. It'll be reported as a loss.
        return None


def _find_losses(value: Any, plain: object, shape: Shape) -> Iterator[Change]:
    cls: Any = type(value)
    arguments = getattr(cls, "__pydantic_generic_metadata__", {}).get("args", ())
    type_variables = getattr(cls, "__parameters__", ()) or [each for each in arguments if isinstance(each, TypeVar)]
    if has_fields(cls) and type_variables:
        # Only the reader knows the type arguments.
        stored, parts = get_stored_fields(cls, plain), shape.get("fields", {})
        for name in parts:
            yield from _find_losses(getattr(value, name), stored[name], parts[name])
    elif has_fields(cls):
        yield from _try_reading(value, cls, plain, shape)
    elif isinstance(value, set | frozenset) and any(has_fields(type(item)) for item in value):
        items: Any = join_members(tuple(sorted(set(map(type, value)), key=get_label)))
        yield from _try_reading(value, set[items], plain, shape)
    elif "items" in shape:
        pairs = pair_items(value, plain)
        for (_, item, stored), part in zip(pairs, list_item_shapes(shape, len(pairs)), strict=True):
            yield from _find_losses(item, stored, part)


def _try_reading(value: object, cls: object, plain: object, shape: Shape) -> list[Change]:
    try:
        return list_changes(value, read_with_shape(cls, "its JSON", plain, shape), get_label(cls))
    except InvalidInput as error:
        return [Change("", str(error))]
    except TypeError:
        # pydantic is missing, or doesn't support the class. The reader may not need it.
        return []
