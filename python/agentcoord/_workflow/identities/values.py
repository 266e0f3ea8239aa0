"""Writes the plain data in an argument as text that's the same in every process. Only its digest is saved."""

from __future__ import annotations

import functools
import json
import re
import sys
import time
from collections import deque
from collections.abc import ItemsView, KeysView, ValuesView
from contextlib import suppress
from datetime import date, datetime, timezone
from enum import Enum
from hashlib import blake2b
from types import BuiltinFunctionType, FunctionType, MappingProxyType, MethodDescriptorType, MethodType
from typing import Any

from ..._typed.arrays import is_numpy
from ..._typed.plain import SCALARS

# The values of these modules' classes are fully described by their text.
_TEXT_MODULES = {"datetime", "decimal", "fractions", "ipaddress", "pathlib", "uuid"}
_COLLECTIONS = (deque, range, KeysView, ValuesView, ItemsView)
# Starts the list that stands for an object of an installed package's class.
_INSTALLED = "\0installed"
_DAY = 24 * 3600
_ISO_TIME = re.compile(
    r"20\d\d-\d\d-\d\d(?P<time>[T ]\d\d:\d\d(?P<seconds>:\d\d(?P<fraction>\.\d+)?)?(?P<zone>Z|[+-]\d\d:\d\d)?)?"
)


def digest(text: str) -> int:
    """Never returns zero, which stands for any value."""
    return int.from_bytes(blake2b(text.encode(errors="surrogatepass"), digest_size=6).digest(), "big") or 1


class Encoder(json.JSONEncoder):
    """Encodes the arguments of one call."""

    def __init__(self) -> None:
        super().__init__(sort_keys=True)
        self.objects: list[object] = []
        """Whatever hasn't been plain data."""
        self.nameless: list[object] = []
        """Those of them that have no ID, and so look like any other of their class."""

    def write(self, value: object) -> str:
        if type(value) in SCALARS:
            return repr(value)
        try:
            return self.encode(value)
        except (TypeError, ValueError, RuntimeError):
            # It has keys that JSON can't write or sort, or a cycle, or another thread is changing it.
            with suppress(TypeError, ValueError, RuntimeError):
                return self.encode(self._with_text_keys(value, ()))
            return self.write_identity(value)

    def write_identity(self, value: object) -> str:
        """Only writes a value's class, and its ID if it has one."""
        return self.encode(self._identify(value))

    def _with_text_keys(self, value: object, outer: tuple[int, ...]) -> object:
        if type(value) in SCALARS:
            return value
        if id(value) in outer:
            return None
        outer = (*outer, id(value))

        if isinstance(value, dict):
            return {self.write(key): self._with_text_keys(item, outer) for key, item in value.items()}
        if isinstance(value, list | tuple):
            return [self._with_text_keys(item, outer) for item in value]
        # A framework's objects may refer to each other in many ways, and following them all could take forever.
        if _is_installed(type(value)):
            return self._identify(value)
        return value if isinstance(value, str | int | float) else self._with_text_keys(self.default(value), outer)

    def default(self, o: Any) -> object:
        # `isinstance` or `hasattr` could make a lazy object load itself.
        cls: Any = type(o)
        if record := _describe_record(cls):
            heading, names, is_model = record
            if not is_model:
                return [*heading, {name: getattr(o, name, None) for name in names}]
            return [*heading, {name: o.__dict__.get(name) for name in names} | (o.__pydantic_extra__ or {})]

        if cls in (set, frozenset):
            return sorted(map(self.write, o))
        if cls in (bytes, bytearray):
            return ["bytes", blake2b(o).hexdigest()]
        if issubclass(cls, Enum) or cls.__module__.partition(".")[0] in _TEXT_MODULES:
            return str(o)
        if issubclass(cls, _COLLECTIONS):
            return list(o)
        if cls is MappingProxyType:
            return dict(o)
        if is_numpy(cls):
            return o.tolist()
        if issubclass(cls, BaseException):
            return [cls.__qualname__, str(o)]

        if cls is FunctionType and o.__closure__ is None and o.__name__ == "<lambda>":
            # Its name may be the same as another lambda's.
            self.nameless.append(o.__code__)
        # As in `task.step("charge", asyncio.to_thread, charge, order)`.
        if issubclass(cls, type | BuiltinFunctionType) or (cls is FunctionType and o.__closure__ is None):
            return name_function(o)
        if cls is MethodType:
            return [name_function(o), o.__self__]

        return self._identify(o)

    def _identify(self, value: Any) -> object:
        cls = type(value)
        self.objects.append(value)

        for name in ("pk", "id"):
            # Reading it runs the program's own code.
            with suppress(Exception):
                if hasattr(cls, name) or name in object.__getattribute__(value, "__dict__"):
                    key = getattr(value, name)
                    if isinstance(key, str | int) or type(key).__module__ == "uuid":
                        return [cls.__qualname__, str(key)]

        self.nameless.append(value)
        return [name_function(value) if cls is FunctionType else cls.__qualname__]


@functools.lru_cache(maxsize=1024)
def _describe_record(cls: Any) -> tuple[list[str], list[str], bool] | None:
    """Returns what stands for a dataclass or a model, the names of its fields, and whether it's a model."""
    names = getattr(cls, "__dataclass_fields__", getattr(cls, "__pydantic_fields__", None))
    if names is None or issubclass(cls, BaseException | Enum):
        return None
    package = [_INSTALLED, cls.__module__.partition(".")[0]] if _is_installed(cls) else []
    return [*package, cls.__qualname__], list(names), not hasattr(cls, "__dataclass_fields__")


def _is_installed(cls: type) -> bool:
    path = getattr(sys.modules.get(cls.__module__), "__file__", None) or ""
    return "site-packages" in path or "dist-packages" in path


def name_function(function: Any) -> str:
    cls = type(function)
    if not issubclass(cls, (FunctionType, MethodType, BuiltinFunctionType, MethodDescriptorType, type)):
        # A wrapper such as `functools.cache` has its function's name.
        wrapped = getattr(function, "__dict__", {}).get("__wrapped__")
        return name_function(wrapped or cls)

    name = f"{getattr(function, '__module__', '')}.{function.__qualname__}"
    if cls is FunctionType and function.__code__.co_name == "<lambda>":
        return f"{name} {function.__code__.co_names} {function.__code__.co_freevars}"
    return name


def hide_times(text: str, since: float) -> str:
    """Removes the ISO dates and times that lie between a timestamp and now."""
    days = _list_days(int(since // _DAY), int(time.time() // _DAY))
    if not any(day in text for day in days):
        return text
    return _ISO_TIME.sub(lambda found: "" if found[0][:10] in days and _is_since(found, since) else found[0], text)


@functools.lru_cache(maxsize=16)
def _list_days(first: int, last: int) -> frozenset[str]:
    """Lists the dates that these days since 1970 have in any time zone."""
    return frozenset(time.strftime("%Y-%m-%d", time.gmtime(day * _DAY)) for day in range(first - 1, last + 2))


def _is_since(found: re.Match[str], since: float) -> bool:
    now = time.time()
    try:
        if not found["time"]:
            days = [[datetime.fromtimestamp(at, zone).date() for at in (since, now)] for zone in (None, timezone.utc)]
            return any(first <= date.fromisoformat(found[0]) <= last for first, last in days)
        # Python 3.10 only reads what `isoformat` writes.
        moment = datetime.fromisoformat(found[0].replace(found["fraction"] or "\0", "").replace("Z", "+00:00"))
    except ValueError:
        return False

    readings = [moment] if found["zone"] else [moment, moment.replace(tzinfo=timezone.utc)]
    rounding = 1 if found["seconds"] else 60
    return any(since - rounding <= reading.timestamp() <= now for reading in readings)


def has_lost_data(before: str, after: str, *, own_package: str, allows_new_keys: bool) -> bool:
    """Compares two texts of one argument. Other packages' objects don't count, since they manage their own state."""

    def differs(old: Any, new: Any) -> bool:
        if type(old) is dict and type(new) is dict:
            has_same_keys = old.keys() <= new.keys() if allows_new_keys else old.keys() == new.keys()
            return not has_same_keys or any(differs(old[key], new[key]) for key in old)
        if type(old) is list and type(new) is list:
            if old[:1] == [_INSTALLED] and old[:3] == new[:3] and old[1] != own_package:
                return False
            return len(old) != len(new) or any(map(differs, old, new))
        return bool(old != new)

    return before != after and differs(json.loads(before, parse_constant=str), json.loads(after, parse_constant=str))
