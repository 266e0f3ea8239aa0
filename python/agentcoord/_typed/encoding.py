"""Converts typed values to plain ones, which JSON can represent.

The common types don't need pydantic here, so a step's result is saved even if pydantic turns out to be missing.
"""

from __future__ import annotations

import base64
import dataclasses
import functools
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import suppress
from datetime import date, time
from decimal import Decimal
from enum import Enum
from pathlib import PurePath
from types import GenericAlias, NoneType
from typing import Any
from uuid import UUID

from . import arrays, providers
from .iterables import adapt_schema, has_iterable, settle
from .plain import MERGED_KEYS, SCALARS

BYTES_KEY = "$base64"

# What pydantic writes in place of a secret.
_MASK = "**********"


def to_plain(value: Any) -> object:
    """Raises `TypeError` if some part of the value can't be stored."""
    # Unlike `type`, this sees through a lazy proxy.
    return _find_converter(value.__class__)(value)


@functools.lru_cache(maxsize=1024)
def _find_converter(cls: Any) -> Callable[[Any], object]:
    if issubclass(cls, Enum):
        return lambda member: to_plain(member.value)
    if issubclass(cls, NoneType | str | int | float | Decimal):
        return lambda scalar: scalar
    if issubclass(cls, dict):
        return _convert_dict
    if issubclass(cls, list | tuple | deque):
        return _convert_sequence
    if issubclass(cls, set | frozenset):
        # An approval's payload has to be the same in every process.
        return lambda items: sorted(map(to_plain, items), key=repr)
    if issubclass(cls, bytes | bytearray):
        return lambda data: {BYTES_KEY: base64.b64encode(data).decode()}
    if issubclass(cls, date | time):
        return lambda moment: moment.isoformat()
    if issubclass(cls, UUID | PurePath):
        return str
    if arrays.is_numpy(cls):
        return arrays.convert

    if hasattr(cls, "get_secret_value"):
        raise TypeError(f"a {cls.__name__} would be stored in plain text; leave it out, and read it where it's needed")
    if issubclass(cls, Iterator) or providers.is_page(cls):
        raise TypeError(f"a {cls.__name__} produces its items on demand; collect them in a list")

    if providers.is_model(cls):
        return lambda model: _convert_dict(providers.get_fields(model))
    if hasattr(cls, "__pydantic_validator__"):
        return _convert_model
    if dataclasses.is_dataclass(cls):
        names = [field.name for field in dataclasses.fields(cls)]
        return lambda value: _convert_dict({name: getattr(value, name) for name in names})
    return _convert_other


def has_one_json_form(cls: Any) -> bool:
    """Returns whether pydantic's JSON for a type is the same as ours. For bytes, it isn't."""
    if _find_converter(cls) is _convert_model or dataclasses.is_dataclass(cls):
        return True
    return cls in SCALARS or cls in (list, dict)


def _convert_dict(value: dict[Any, Any]) -> object:
    # Most of a large value is scalars, and a call for each of those would cost more than everything else.
    plain = {
        key if type(key) is str else _convert_key(key): item if type(item) in SCALARS else to_plain(item)
        for key, item in value.items()
    }
    if len(plain) < len(value):
        raise ValueError(MERGED_KEYS)
    return plain


def _convert_sequence(items: Any) -> object:
    types: set[Any] = set(map(type, items))
    if types <= SCALARS:
        return list(items)

    if len(types) == 1 and _find_converter(cls := types.pop()) is _convert_model and not has_iterable(cls):
        # If this fails, each model gets a second chance by itself.
        with suppress(TypeError):
            return _convert_sequence(_find_dumper(GenericAlias(list, cls))(list(items)))
    return [to_plain(item) for item in items]


def _convert_key(key: object) -> object:
    plain = str(key) if isinstance(key, Decimal) else to_plain(key)
    if isinstance(plain, list | dict):
        raise TypeError(f"a {type(key).__name__} can't be a key in JSON; use string keys, or a list of pairs")
    return plain


def _convert_other(value: object) -> object:
    """Converts the likes of durations and URLs."""
    with suppress(ImportError, ValueError):
        from pydantic_core import to_jsonable_python

        return to_jsonable_python(value)
    raise TypeError(
        f"Object of type {type(value).__name__} is not JSON serializable; "
        "use JSON values, dataclasses or, if it's installed, the types that pydantic supports"
    )


def _convert_model(model: Any) -> object:
    dump = _find_dumper(model.__class__)
    if has_iterable(model.__class__):
        # Storing an iterator mustn't use it up, and pydantic would warn about the list that takes its place.
        dump = functools.partial(dump, warnings=False)
        settle(model)

    try:
        # JSON mode would mask secrets, leave sets unsorted, and refuse bytes that aren't UTF-8.
        return to_plain(dump(model))
    except TypeError:
        # The offending field may have a serializer that only applies to JSON.
        with suppress(ValueError):
            plain = dump(model, mode="json")
            if _MASK not in repr(plain):
                return plain
        raise


@functools.lru_cache(maxsize=1024)
def _find_dumper(cls: Any) -> Callable[..., Any]:
    from pydantic import TypeAdapter
    from pydantic_core import SchemaSerializer

    adapter, kinds = TypeAdapter[Any](cls), set[str]()
    schema = adapt_schema(adapter.core_schema, kinds)
    if "typed-dict" in kinds:
        # A model's own serializer drops undeclared keys. An older pydantic insists on it, and the loss is reported.
        with suppress(TypeError):
            adapter.serializer = SchemaSerializer(schema, _use_prebuilt=False)
    return functools.partial(adapter.dump_python, by_alias=False, round_trip=True)
