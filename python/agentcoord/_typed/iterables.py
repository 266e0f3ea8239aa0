"""Keeps the data in a `TypedDict` or an `Iterable`, with which the SDKs declare their messages.

Left to itself, pydantic drops the keys that a `TypedDict` doesn't declare, reorders the others, and turns an `Iterable`
into an iterator that can only be read once.
"""

from __future__ import annotations

import functools
from typing import Any

from . import providers
from .classes import SEQUENCES, get_stored_fields, has_fields, is_excluded, list_fields, pair_items, replace_items
from .plain import SCALARS


def adapt_schema(schema: Any, found: set[str], is_from_sdk: bool = False) -> Any:
    """Copies a core schema, so that it keeps undeclared keys and builds lists. Adds each kind of schema to `found`."""
    if type(schema) in (list, tuple):
        return type(schema)(adapt_schema(part, found, is_from_sdk) for part in schema)
    if type(schema) is not dict:
        return schema

    kind = schema.get("type")
    if not isinstance(kind, str):
        return {name: adapt_schema(part, found, is_from_sdk) for name, part in schema.items()}

    found.add(kind)
    if kind == "generator" and is_from_sdk:
        # Like a response, a message may have kinds of content that its SDK doesn't know yet.
        return {"type": "list"}

    is_from_sdk = providers.is_from_sdk(schema["cls"]) if "cls" in schema else is_from_sdk
    adapted = schema | {key: adapt_schema(schema[key], found, is_from_sdk) for key in schema.keys() - {"default"}}
    if kind == "typed-dict" and schema.get("extra_behavior") != "forbid":
        adapted["extra_behavior"] = "allow"
    return adapted | {"type": "list"} if kind == "generator" else adapted


@functools.lru_cache(maxsize=1024)
def has_iterable(cls: Any) -> bool:
    """Returns whether there's an `Iterable` anywhere in a model's fields."""
    kinds: set[str] = set()
    adapt_schema(getattr(cls, "__pydantic_core_schema__", None), kinds)
    return "generator" in kinds


def settle(value: Any, plain: Any = None) -> Any:
    """Replaces pydantic's iterators with lists, and orders keys as they are in `plain`. It changes the value in place.

    A model always uses its own schema, so `adapt_schema` doesn't reach its fields.
    """
    cls: Any = type(value)
    if cls in SCALARS:
        return value
    if cls.__name__ == "ValidatorIterator":
        if value.index:
            raise TypeError("an `Iterable` field has already been read, which pydantic only allows once; use a `list`")
        return settle(list(value), plain)

    if has_fields(cls):
        stored = get_stored_fields(cls, plain)
        for name in list_fields(cls):
            # An excluded field may refer back to its parent.
            field = None if is_excluded(value, name) else getattr(value, name, None)
            if (settled := settle(field, stored.get(name))) is not field:
                object.__setattr__(value, name, settled)
        return value

    if cls is dict and isinstance(plain, dict) and plain.keys() == value.keys():
        value.update({key: value.pop(key) for key in list(plain)})
    pairs = pair_items(value, plain) or pair_items(value, list(value) if isinstance(value, SEQUENCES) else value)
    items = [settle(item, stored) for _, item, stored in pairs]
    if all(item is old for item, (_, old, _) in zip(items, pairs, strict=True)):
        return value
    return replace_items(value, items)
