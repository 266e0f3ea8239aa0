"""Converts what a program passes to the plain values that the native module takes.

Every argument of a public function goes through here. A wrong type raises `TypeError`, and a wrong value raises
`InvalidInput`. Both name the argument, and say what's allowed.
"""

from __future__ import annotations

import math
import operator
import os
import reprlib
from collections.abc import Callable, Iterable
from datetime import timedelta
from itertools import islice
from typing import Any, TypeVar

from ..errors import InvalidInput

T = TypeVar("T")

Path = str | os.PathLike[str]
Duration = float | timedelta
Timeout = float | timedelta | None
Priority = int | str
Words = str | Iterable[str] | None
Paths = Path | Iterable[Path] | None

_MAX_INTEGER = 2**63 - 1
# Only tasks and their IDs may be more numerous than a call's subtasks.
_MAX_ITEMS = 10_000


def wrong_type(name: str, value: object, allowed: str) -> TypeError:
    return TypeError(f"{name} must be {allowed}, not {'None' if value is None else type(value).__name__}")


def invalid(name: str, given: str, allowed: str) -> InvalidInput:
    return InvalidInput(f"invalid {name} {given}: use {allowed}", field=name, given=given, allowed=allowed)


def optional(parse: Callable[[str, Any], T], name: str, value: object) -> T | None:
    return None if value is None else parse(name, value)


def instance(cls: type[T], name: str, value: object) -> T:
    if not isinstance(value, cls):
        raise wrong_type(name, value, f"a {cls.__name__}")
    return value


def text(name: str, value: object) -> str:
    if not isinstance(value, str):
        raise wrong_type(name, value, "a string")
    try:
        value.encode()
    except UnicodeEncodeError:
        raise invalid(name, reprlib.repr(value), "valid Unicode, without lone surrogates") from None
    return value


def reason(value: object) -> str:
    """Returns why an attempt ended. Lone surrogates are allowed, because an error's message can quote any file name."""
    if not isinstance(value, str | BaseException):
        raise wrong_type("reason", value, "a string or an exception")
    return value if isinstance(value, str) else str(value) or type(value).__name__


def flag(name: str, value: object) -> bool:
    # Truthiness alone would take the string "false" for true.
    if value not in (True, False, None):
        raise wrong_type(name, value, "True or False")
    return bool(value)


def integer(name: str, value: Any) -> int:
    whole: Any = int(value) if isinstance(value, float) and value.is_integer() else value
    try:
        number = operator.index(whole)
    except TypeError:
        raise wrong_type(name, value, "an integer") from None
    if abs(number) > _MAX_INTEGER:
        raise invalid(name, f"of {number.bit_length()} bits", "a smaller integer")
    return number


def percent(name: str, value: Any) -> int:
    number = _number(name, value, "a number from 0 to 100")
    if not math.isfinite(number) or not 0 <= round(number) <= 100:
        raise invalid(name, str(number), "a number from 0 to 100")
    return round(number)


def priority(name: str, value: object) -> str:
    """Returns a task's priority as it would be typed in the CLI."""
    try:
        return text(name, value) if isinstance(value, str) else str(integer(name, value))
    except TypeError:
        raise wrong_type(name, value, 'an integer from 1 to 5, or "low", "normal" or "high"') from None


def seconds(name: str, value: object) -> float:
    if isinstance(value, timedelta):
        return value.total_seconds()
    return _number(name, value, "a number of seconds or a timedelta")


def time_left(name: str, value: object) -> float:
    """Returns the seconds until some moment, which is often computed as `deadline - now` and may have passed."""
    # Many libraries take -1 to mean forever, so it's too easy to misread.
    if isinstance(value, int) and value == -1:
        raise invalid(name, "-1", "0 for no wait at all, or the number of seconds")
    return max(seconds(name, value), 0.0)


def timeout(name: str, value: object) -> float:
    """Returns a time limit, where `None` means that there isn't one."""
    if isinstance(value, int) and value == -1:
        raise invalid(name, "-1", "None for no limit, or 0 for no wait at all")

    limit = math.inf if value is None or value == timedelta.max else time_left(name, value)
    if math.isnan(limit):
        raise invalid(name, "nan", "a number of seconds, or None for no limit")
    return limit


def local_path(name: str, value: Any) -> str:
    """Returns a path that only this machine uses, and that therefore needn't be valid Unicode."""
    try:
        decoded = os.fsdecode(value)
        os.fsencode(decoded)
    except TypeError:
        raise wrong_type(name, value, "a string or a path") from None
    except UnicodeError:
        raise invalid(name, reprlib.repr(value), "a path that's valid on this system") from None
    return decoded


def path(name: str, value: object) -> str:
    return text(name, local_path(name, value))


def words(name: str, value: object, limit: int = _MAX_ITEMS) -> list[str]:
    """Returns none, one or several strings as a list."""
    items = collect(name, value, limit)
    for item in items:
        if not isinstance(item, str):
            raise wrong_type(name, item, "one or more strings")
    return [text(name, item) for item in items]


def paths(name: str, value: object) -> list[str]:
    """Returns none, one or several paths as a list."""
    return [path(name, item) for item in collect(name, value)]


def collect(name: str, value: object, limit: int = _MAX_ITEMS) -> list[object]:
    """Returns none, one or several items as a list, and refuses an iterable that may never end."""
    if isinstance(value, list | tuple):
        return list(value)

    items = list(islice(several(value), limit + 1))
    if len(items) > limit:
        raise invalid(name, f"with more than {limit:,} items", "an iterable that ends sooner")
    return items


def several(value: object) -> Iterable[object]:
    if isinstance(value, Iterable) and not isinstance(value, str | bytes | os.PathLike):
        return value
    return () if value is None else (value,)


def _number(name: str, value: Any, allowed: str) -> float:
    # `float` would also parse a string.
    if not hasattr(value, "__float__") and not hasattr(value, "__index__"):
        raise wrong_type(name, value, allowed)
    try:
        return float(value)
    except OverflowError:
        return math.inf if value > 0 else -math.inf
