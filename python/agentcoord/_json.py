"""Encodes and decodes payloads and results, so that they pass through Python unchanged."""

from __future__ import annotations

import json
import re
import reprlib
from decimal import Decimal
from typing import Any

from ._typed.plain import SCALARS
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

_decode = json.JSONDecoder(parse_float=_parse_float).decode
# By default, Python writes NaN and Infinity, which aren't JSON, and escapes text to as much as three times its size.
_encode = json.JSONEncoder(allow_nan=False, ensure_ascii=False).encode


def decode(text: str | None) -> Any:
    try:
        return None if text is None else _decode(text)
    except RecursionError:
        return _decode_without_recursion(text or "")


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
    members = {name: _encode_plain(value) for name, value in decode(text).items()}
    if not text.endswith((" ", "\t")):
        return members

    from ._typed.restoring import list_item_shapes
    from ._typed.trailer import encode_trailer, find_shape

    for name, shape in zip(members, list_item_shapes(find_shape(text) or {}, len(members)), strict=True):
        members[name] += encode_trailer(shape) if shape else ""
    return members


def encode(
    name: str, value: object, *, label: str | None = None, has_shape: bool = True, is_typed: bool = False
) -> str | None:
    """Returns the argument called `name` as JSON text. `None` stays `None`.

    A value that JSON can't represent, such as a dataclass, is converted first, and gets the `label` if there is one.
    `is_typed` asks for that with any value. Its shape follows the JSON, unless `has_shape` is false because nothing
    will read it as a type.
    """
    if value is None:
        return None

    text = ""
    try:
        try:
            text = "" if is_typed else _encode_plain(value)
        except TypeError:
            is_typed = True

        if is_typed:
            from ._typed.encoding import to_plain

            plain = to_plain(value)
            text = _encode_plain(plain if label is None else {_LABEL_KEY: label, "value": plain})
    except TypeError as error:
        raise TypeError(f"{name} isn't JSON: {error}") from None
    except (ValueError, RecursionError) as error:
        allowed = "a value that doesn't contain NaN, an infinity or itself, and isn't nested too deeply"
        message = f"{name} isn't JSON: {error}; use {allowed}"
        raise InvalidInput(message, field=name, given=reprlib.repr(value), allowed=allowed) from None

    # UTF-8 can't represent a lone surrogate, but JSON can escape it.
    text = text.encode(errors="backslashreplace").decode()
    return _append_shape(name, value, text, is_step=label is not None) if is_typed and has_shape else text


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


def _append_shape(name: str, value: object, text: str, *, is_step: bool) -> str:
    """Also checks what will come back. A step does that itself, since it knows the type that it's read as."""
    from ._typed.changes import FIELD_ADVICE, summarize, warn_once
    from ._typed.shapes import describe, describe_with_losses
    from ._typed.trailer import encode_trailer

    plain = decode(text)["value"] if is_step else decode(text)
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


def has_label(text: str) -> bool:
    return text.startswith(f'{{"{_LABEL_KEY}"')


def split_label(decoded: Any) -> tuple[str | None, Any]:
    """Returns the label that `encode` added, if any, and the value without it."""
    if isinstance(decoded, dict) and decoded.keys() == {_LABEL_KEY, "value"}:
        return decoded[_LABEL_KEY], decoded["value"]
    return None, decoded


def _encode_plain(value: object) -> str:
    return _encode_exactly(value) if _has_exact_numbers(value) else _encode(value)


def _has_exact_numbers(value: object) -> bool:
    """Returns whether `json`, which is much faster than `_encode_exactly`, would lose some digits."""
    if type(value) in SCALARS:
        return False

    seen = set()
    groups: list[Any] = [(value,)]

    while groups:
        group = groups.pop()
        types = set(map(type, group))
        if ExactFloat in types or Decimal in types:
            return True
        if types <= SCALARS:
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
