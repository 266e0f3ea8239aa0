"""Encodes and decodes payloads and results, so that they pass through Python unchanged."""

from __future__ import annotations

import json
import reprlib
from decimal import Decimal
from typing import Any, NoReturn

from .errors import InvalidInput


class ExactFloat(float):
    """A number that Python would write differently, such as `1.10`, or one with more digits than a float has."""

    __slots__ = ("_digits",)
    _digits: str

    def __new__(cls, digits: str) -> ExactFloat:
        number = super().__new__(cls, digits)
        number._digits = digits
        return number

    def __repr__(self) -> str:
        return self._digits

    def __reduce__(self) -> tuple[type[ExactFloat], tuple[str]]:
        return ExactFloat, (self._digits,)


def _parse_float(digits: str) -> float:
    number = float(digits)
    return number if repr(number) == digits else ExactFloat(digits)


def _refuse(value: object) -> NoReturn:
    advice = '; convert it with model_dump(mode="json")' if hasattr(value, "model_dump") else ""
    raise TypeError(f"Object of type {type(value).__name__} is not JSON serializable{advice}")


_SCALARS = {str, int, float, bool, type(None)}

_decode = json.JSONDecoder(parse_float=_parse_float).decode
# By default, Python writes NaN and Infinity, which aren't JSON, and escapes text to as much as three times its size.
_encode = json.JSONEncoder(allow_nan=False, ensure_ascii=False, default=_refuse).encode


def decode(text: str | None) -> Any:
    return None if text is None else _decode(text)


def encode(name: str, value: object) -> str | None:
    """Returns the argument called `name` as JSON text. `None` stays `None`."""
    if value is None:
        return None

    try:
        text = _encode_exactly(value) if _has_exact_numbers(value) else _encode(value)
    except TypeError as error:
        raise TypeError(f"{name} isn't JSON: {error}") from None
    except (ValueError, RecursionError) as error:
        allowed = "a value that doesn't contain NaN, an infinity or itself"
        message = f"{name} isn't JSON: {error}; use {allowed}"
        raise InvalidInput(message, field=name, given=reprlib.repr(value), allowed=allowed) from None

    # UTF-8 can't represent a lone surrogate, but JSON can escape it.
    return text.encode(errors="backslashreplace").decode()


def _has_exact_numbers(value: object) -> bool:
    """Returns whether `json`, which is much faster than `_encode_exactly`, would lose some digits."""
    seen = set()
    groups: list[Any] = [(value,)]

    while groups:
        group = groups.pop()
        types = set(map(type, group))
        if ExactFloat in types or Decimal in types:
            return True
        if types <= _SCALARS:
            continue

        for item in group:
            if isinstance(item, (dict, list, tuple)) and id(item) not in seen:
                seen.add(id(item))
                groups.append(item.values() if isinstance(item, dict) else item)
    return False


def _encode_exactly(value: object) -> str:
    if isinstance(value, Decimal):
        return str(value) if value.is_finite() else _encode(float(value))
    if isinstance(value, ExactFloat):
        return repr(value)
    if isinstance(value, list | tuple):
        return "[" + ", ".join(map(_encode_exactly, value)) + "]"
    if isinstance(value, dict):
        return "{" + ", ".join(f"{_encode_key(key)}: {_encode_exactly(item)}" for key, item in value.items()) + "}"
    return _encode(value)


def _encode_key(key: object) -> str:
    """Applies `json`'s own rules for keys that aren't strings."""
    return _encode({key: 0}).removeprefix("{").removesuffix(": 0}")
