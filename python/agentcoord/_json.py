"""Encodes and decodes payloads and results, so that they pass through Python unchanged."""

from __future__ import annotations

import json
import re
import reprlib
from contextlib import suppress
from decimal import Decimal
from enum import Enum
from itertools import chain
from typing import Any, NamedTuple

from ._typed.plain import MERGED_KEYS, SCALARS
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


_LABEL_KEY = "$agentcoord.type"

# A larger value is quicker to check a whole level at a time.
_MAX_SIMPLE_ITEMS = 16
_MAX_SIMPLE_DEPTH = 3

# The native module enforces these exactly. Here, they only avoid building a text that it's sure to refuse.
_MAX_INPUT_BYTES = 1024 * 1024
_MAX_DEPTH = 256

# A string, a bracket or another scalar.
_TOKEN = re.compile(r'"(?:[^"\\]|\\.)*"|[][{}]|[^][{},:\s]+')

# What `json` makes of an integer key.
_INTEGER_KEY = re.compile(r'"-?[0-9]+": ')

_decode = json.JSONDecoder(parse_float=_parse_float).decode
# By default, Python writes NaN and Infinity, which aren't JSON, and escapes text to as much as three times its size.
_encode = json.JSONEncoder(allow_nan=False, ensure_ascii=False).encode


def decode(text: str | None, *, keeps_digits: bool = True) -> Any:
    """Checking whether a float keeps a number's digits takes three times as long as parsing it."""
    if text is None:
        return None
    try:
        return _decode(text) if keeps_digits else json.loads(text)
    except RecursionError:
        return _decode_without_recursion(text)


def _decode_without_recursion(text: str) -> Any:
    """Reads JSON of any depth, which earlier releases could store."""
    stack: list[list[Any]] = [[]]
    for token in _TOKEN.findall(text):
        if token in ("[", "{"):
            stack.append([])
        elif token in ("]", "}"):
            items = stack.pop()
            stack[-1].append(items if token == "]" else dict(zip(items[::2], items[1::2], strict=True)))
        else:
            stack[-1].append(_decode(token))
    return stack[0][0]


def decode_as(cls: object, name: str, text: str | None) -> Any:
    """Reads JSON text as a type. Raises `InvalidInput` if it doesn't fit, or `TypeError` if nothing could."""
    from ._typed.restoring import read_with_shape
    from ._typed.trailer import find_shape

    return read_with_shape(cls, name, decode(text), find_shape(text or ""))


def split_members(text: str) -> dict[str, str]:
    """Returns the text of each member of a JSON object, with its part of the shape."""
    members = {name: _encode_plain(value, is_typed=False).text for name, value in decode(text).items()}
    if not text.endswith((" ", "\t")):
        return members

    from ._typed.restoring import list_item_shapes
    from ._typed.trailer import encode_trailer, find_shape

    for name, shape in zip(members, list_item_shapes(find_shape(text) or {}, len(members)), strict=True):
        members[name] += encode_trailer(shape) if shape else ""
    return members


def encode(name: str, value: object, *, has_shape: bool = True) -> str | None:
    """Returns the argument called `name` as JSON text. `None` stays `None`.

    The shape of a typed value follows the JSON, unless `has_shape` is false because nothing will read it as a type.
    """
    if value is None:
        return None

    encoded = convert(name, value)
    if has_shape and (encoded.is_typed or encoded.has_lookalikes or _INTEGER_KEY.search(encoded.text)):
        return append_shape(name, value, encoded.text, encoded.decode(), is_step=False)
    return encoded.text


class Encoded(NamedTuple):
    text: str
    is_typed: bool
    has_exact_numbers: bool
    has_lookalikes: bool = False
    """Whether `json` has written an enum, a `Decimal` or a named tuple like a plain value. A union needs its class."""

    def decode(self) -> Any:
        return decode(self.text, keeps_digits=self.has_exact_numbers)


def convert(name: str, value: object, *, label: str | None = None, is_typed: bool = False) -> Encoded:
    """Encodes a value without its shape.

    A value that JSON can't represent, such as a dataclass, is converted first, and gets the `label` if there is one.
    `is_typed` asks for that with any value.
    """
    try:
        if not is_typed:
            with suppress(TypeError):
                return _encode_plain(value, is_typed=False)

        from ._typed.encoding import to_plain

        plain = to_plain(value)
        return _encode_plain(plain if label is None else {_LABEL_KEY: label, "value": plain}, is_typed=True)
    except TypeError as error:
        raise TypeError(f"{name} isn't JSON: {error}") from None
    except (ValueError, RecursionError) as error:
        allowed = "a value with distinct keys that doesn't contain NaN, an infinity or itself, and isn't too deep"
        message = f"{name} isn't JSON: {error}; use {allowed}"
        raise InvalidInput(message, field=name, given=reprlib.repr(value), allowed=allowed) from None


def dump(value: object, label: str) -> Encoded:
    """Like `convert`, but much faster. It's only for objects that hold JSON's own types, and has to be checked."""
    from pydantic_core import from_json, to_json

    data = to_json({_LABEL_KEY: label, "value": value}, by_alias=False, round_trip=True)
    if b"NaN" in data or b"Infinity" in data:
        # This raises an error, unless those are just words in a string.
        from_json(data, allow_inf_nan=False)
    return Encoded(data.decode(), is_typed=True, has_exact_numbers=False)


def encode_input(name: str, value: object, *, has_shape: bool = True) -> str | None:
    """Like `encode`, for a payload or a message."""
    check_size(name, value)
    return encode(name, value, has_shape=has_shape)


def check_size(name: str, value: object) -> None:
    """Refuses an input that's certainly too large, without encoding it. Shared references can make it any size."""
    size = 0
    level = [value]
    for _ in range(_MAX_DEPTH):
        sized: list[Any] = [item for item in level if isinstance(item, (str, list, tuple, dict))]
        if not sized:
            return

        size += sum(map(len, sized))
        if size > _MAX_INPUT_BYTES:
            given, allowed = f"{size} bytes or more", f"at most {_MAX_INPUT_BYTES} bytes of UTF-8"
            message = f"invalid {name} `{given}`: expected {allowed}"
            raise InvalidInput(message, field=name, given=given, allowed=allowed)

        groups = [item.values() if isinstance(item, dict) else item for item in sized if not isinstance(item, str)]
        level = [item for group in groups for item in group]


def encode_simple(value: object) -> str | None:
    """Returns JSON text if the value is small, and is sure to come back as it is. This is much faster than `encode`."""
    if not _is_simple(value, _MAX_SIMPLE_DEPTH):
        return None

    try:
        text = _encode(value)
        text.encode()
    except ValueError:
        # It has NaN, an infinity, a huge integer or a lone surrogate.
        return None
    return None if _LABEL_KEY in text else text


def _is_simple(value: Any, depth: int) -> bool:
    cls = type(value)
    if cls in SCALARS:
        return True
    if cls not in (dict, list) or depth == 0 or len(value) > _MAX_SIMPLE_ITEMS:
        return False

    if cls is dict:
        return all(type(key) is str and _is_simple(item, depth - 1) for key, item in value.items())
    return all(_is_simple(item, depth - 1) for item in value)


def append_shape(name: str, value: object, text: str, plain: object, *, is_step: bool) -> str:
    """Also checks what will come back. A step does that itself, since it knows the type that it's read as."""
    from ._typed.changes import FIELD_ADVICE, summarize, warn_once
    from ._typed.shapes import describe, describe_with_losses
    from ._typed.trailer import encode_trailer

    try:
        shape, losses = (describe(value, plain), []) if is_step else describe_with_losses(value, plain)
    except Exception as error:
        # This runs the program's own code, and recurses deeply. The JSON is still worth storing.
        warn_once(f"{name} may not come back as it was, because checking it raised {type(error).__name__}")
        return text

    if refused := [loss for loss in losses if loss.is_other_class]:
        allowed = "objects of the classes that their fields declare"
        message = f"{name} wouldn't come back as it was: {summarize(refused)}; add that class to the field's type"
        raise InvalidInput(message, field=name, given=type(value).__name__, allowed=allowed)
    if losses:
        warn_once(f"{name} won't come back as it was: {summarize(losses)}; {FIELD_ADVICE}")
    return text + encode_trailer(shape) if shape else text


def list_defaults(value: object, text: str | None) -> list[str]:
    """Returns JSON Pointers to the fields of an encoded value that merely have their defaults."""
    from ._typed.defaults import find_defaults

    return list(find_defaults(value, decode(text)))


def split_label(decoded: Any) -> tuple[str | None, Any]:
    """Returns the label that `convert` added, if any, and the value without it."""
    if isinstance(decoded, dict) and decoded.keys() == {_LABEL_KEY, "value"}:
        return decoded[_LABEL_KEY], decoded["value"]
    return None, decoded


def _encode_plain(value: object, *, is_typed: bool) -> Encoded:
    types = _list_types(value)
    has_lookalikes = any(issubclass(cls, Enum | Decimal) or hasattr(cls, "_fields") for cls in types)
    # `json` is much faster, but would lose some of these numbers' digits.
    has_exact_numbers = ExactFloat in types or Decimal in types
    text = _encode_exactly(value) if has_exact_numbers else _encode(value)
    # UTF-8 can't represent a lone surrogate, but JSON can escape it.
    return Encoded(text.encode(errors="backslashreplace").decode(), is_typed, has_exact_numbers, has_lookalikes)


def _list_types(value: object) -> set[type]:
    """Returns the types in a value, apart from JSON's scalars. Raises `ValueError` if some keys would merge."""
    found: set[type] = set()
    seen: set[int] = set()
    level: list[Any] = [value]

    while types := set(map(type, level)) - SCALARS:
        found |= types
        types = {cls for cls in types if issubclass(cls, dict | list | tuple)}
        groups = {id(item): item for item in level if type(item) in types and id(item) not in seen}
        seen.update(groups)
        dicts = [item for item in groups.values() if isinstance(item, dict)]
        if len(set(map(type, chain.from_iterable(dicts)))) > 1:
            _check_keys(dicts)
        level = list(chain.from_iterable(item.values() if isinstance(item, dict) else item for item in groups.values()))
    return found


def _check_keys(dicts: list[dict[object, object]]) -> None:
    for keys in dicts:
        if len(set(map(type, keys))) > 1 and len(set(map(_encode_key, keys))) < len(keys):
            raise ValueError(MERGED_KEYS)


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
