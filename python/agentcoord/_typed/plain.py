"""Checks JSON against the types that need no conversion, such as `list[str]`. That works without pydantic."""

from __future__ import annotations

from types import NoneType, UnionType
from typing import Any, Union, get_args, get_origin

SCALARS = {str, int, float, bool, NoneType}

MERGED_KEYS = 'two keys of a dictionary would merge, as 1 and "1" do'


def is_plain_type(cls: object) -> bool:
    """Returns whether every value of a type is decoded JSON as it is."""
    origin, arguments = get_origin(cls) or cls, get_args(cls)
    if origin is dict and arguments and arguments[0] is not str:
        return False
    if origin in (list, dict, Union, UnionType):
        return all(map(is_plain_type, arguments))
    return cls is Any or cls is object or (isinstance(cls, type) and cls in SCALARS)


def is_vague_type(cls: object) -> bool:
    """Returns whether a plain type leaves some part of a value undeclared, as `dict` does."""
    arguments = get_args(cls)
    return any(map(is_vague_type, arguments)) if arguments else cls not in SCALARS


def is_vague_json(cls: object) -> bool:
    """Returns whether a type is both plain and vague, as `Any` and `list[dict]` are."""
    return is_plain_type(cls) and is_vague_type(cls)


def has_plain_type(value: Any, cls: object) -> bool:
    """Returns whether decoded JSON has such a type."""
    origin, arguments = get_origin(cls) or cls, get_args(cls) or (Any,)
    if origin in (Union, UnionType):
        return any(has_plain_type(value, member) for member in arguments)
    if origin is list:
        return isinstance(value, list) and all(has_plain_type(item, arguments[0]) for item in value)
    if origin is dict:
        return isinstance(value, dict) and all(has_plain_type(item, arguments[-1]) for item in value.values())
    if cls is float:
        return isinstance(value, int | float) and not isinstance(value, bool)
    return cls is Any or cls is object or type(value) is cls
