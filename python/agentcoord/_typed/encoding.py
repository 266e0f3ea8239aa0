"""Converts typed values to plain ones, which JSON can represent.

The common types don't need pydantic here, so a step's result is saved even if pydantic turns out to be missing.
"""

from __future__ import annotations

import base64
import dataclasses
from collections import deque
from collections.abc import Iterator
from contextlib import suppress
from datetime import date, time
from decimal import Decimal
from enum import Enum
from pathlib import PurePath
from typing import Any
from uuid import UUID

from . import providers

BYTES_KEY = "$base64"

# What pydantic writes in place of a secret.
_MASK = "**********"


def to_plain(value: Any) -> object:
    """Raises `TypeError` if some part of the value can't be stored."""
    match value:
        case Enum():
            return to_plain(value.value)
        case None | str() | int() | float() | Decimal():
            return value
        case dict():
            return {_convert_key(key): to_plain(value[key]) for key in value}
        case list() | tuple() | deque():
            return [to_plain(item) for item in value]
        case set() | frozenset():
            # An approval's payload has to be the same in every process.
            return sorted(map(to_plain, value), key=repr)
        case bytes() | bytearray():
            return {BYTES_KEY: base64.b64encode(value).decode()}
        case date() | time():
            return value.isoformat()
        case UUID() | PurePath():
            return str(value)
    return _convert_object(value)


def _convert_key(key: object) -> object:
    plain = str(key) if isinstance(key, Decimal) else to_plain(key)
    if isinstance(plain, list | dict):
        raise TypeError(f"a {type(key).__name__} can't be a key in JSON; use string keys, or a list of pairs")
    return plain


def _convert_object(value: Any) -> object:
    cls: type[Any] = type(value)
    if hasattr(cls, "get_secret_value"):
        raise TypeError(f"a {cls.__name__} would be stored in plain text; leave it out, and read it where it's needed")
    if isinstance(value, Iterator) or providers.is_page(cls):
        raise TypeError(f"a {cls.__name__} produces its items on demand; collect them in a list")

    if providers.is_model(cls):
        return to_plain(providers.get_fields(value))
    if hasattr(cls, "__pydantic_validator__"):
        return _convert_model(value)
    if dataclasses.is_dataclass(cls):
        return {field.name: to_plain(getattr(value, field.name)) for field in dataclasses.fields(cls)}

    # That leaves the likes of durations and URLs.
    with suppress(ImportError, ValueError):
        from pydantic_core import to_jsonable_python

        return to_jsonable_python(value)
    raise TypeError(
        f"Object of type {cls.__name__} is not JSON serializable; "
        "use JSON values, dataclasses or, if it's installed, the types that pydantic supports"
    )


def _convert_model(model: object) -> object:
    from pydantic import TypeAdapter

    dump = TypeAdapter(type(model)).dump_python
    try:
        # JSON mode would mask secrets, leave sets unsorted, and refuse bytes that aren't UTF-8.
        return to_plain(dump(model, by_alias=False, round_trip=True))
    except TypeError:
        # The offending field may have a serializer that only applies to JSON.
        with suppress(ValueError):
            plain = dump(model, mode="json", by_alias=False, round_trip=True)
            if _MASK not in repr(plain):
                return plain
        raise
