"""Finds the fields of a payload that a deploy may have added without changing its meaning."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

from .changes import is_pure_json
from .classes import get_stored_fields, has_fields, list_fields, pair_items
from .encoding import to_plain

_CONSTANT_FACTORIES = (list, dict, set, frozenset, tuple)


def find_defaults(value: object, plain: object, pointer: str = "") -> Iterator[str]:
    """Yields a JSON Pointer for each field that's unset and has a constant default. A dictionary's keys never count."""
    if is_pure_json(value):
        return

    cls: Any = type(value)
    if not has_fields(cls):
        for key, item, stored in pair_items(value, plain):
            yield from find_defaults(item, stored, _extend(pointer, key))
        return

    fields = get_stored_fields(cls, plain)
    is_root = getattr(cls, "__pydantic_root_model__", False)
    for name in list_fields(cls).keys() & fields.keys():
        inner = pointer if is_root else _extend(pointer, name)
        if not is_root and _is_default(value, name, fields[name]):
            yield inner
        yield from find_defaults(getattr(value, name, None), fields[name], inner)


def _is_default(value: object, name: str, stored: object) -> bool:
    # A dataclass doesn't record which fields were set, so there the value alone decides.
    if name in getattr(value, "model_fields_set", ()):
        return False

    cls: Any = type(value)
    field = (getattr(cls, "__pydantic_fields__", None) or cls.__dataclass_fields__)[name]
    default = field.default_factory() if field.default_factory in _CONSTANT_FACTORIES else field.default
    try:
        # Comparing the JSON also rules out whatever a serializer or a change in place has put there.
        return bool(json.loads(json.dumps(to_plain(default), default=float)) == stored)
    except (TypeError, ValueError):
        # That's the marker for a field without a default.
        return False


def _extend(pointer: str, key: object) -> str:
    return f"{pointer}/{str(key).replace('~', '~0').replace('/', '~1')}"
