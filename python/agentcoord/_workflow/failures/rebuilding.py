"""Rebuilds an exception from what `saving` has stored.

Stored data can't choose a module to import, and an exception's own constructor isn't called.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Callable
from contextlib import suppress
from datetime import timedelta
from enum import Enum
from types import BuiltinFunctionType
from typing import Any, NoReturn, cast

from .aws import impersonate
from .classes import create_stand_in, find_class, name_class
from .saving import HEADER_CLASS, REQUEST_CLASSES, RESPONSE_CLASSES, TEXT_CLASSES, UNSAVED, VALIDATION_CLASS, identify
from .unsaved import Unsaved

_COLLECTIONS: dict[str, Callable[[Any], object]] = {"list": list, "tuple": tuple, "set": set, "frozenset": frozenset}


class CannotRebuild(Exception):
    """Says what's missing."""


def rebuild(text: str, on_missing: Callable[[str], NoReturn]) -> BaseException:
    """Returns the exception. Any use of a part that wasn't saved calls `on_missing` with a reason."""
    kind, *parts = json.loads(text)
    if kind != "exception":
        raise CannotRebuild("the exception was too large or unusual to save")

    decoder = _Decoder()
    try:
        error = decoder.decode_exception(*parts)
    except CannotRebuild:
        raise
    except Exception as problem:
        raise CannotRebuild(f"`{parts[0][1]}` can't be created from its attributes") from problem
    decoder.on_missing = on_missing
    return error


def _give_up(reason: str) -> NoReturn:
    raise CannotRebuild(reason)


class _Decoder:
    def __init__(self) -> None:
        self.on_missing: Callable[[str], NoReturn] = _give_up

    def _unsaved(self, place: str) -> Unsaved:
        return Unsaved(lambda: self.on_missing(f"the handler uses `{place}`, which isn't saved"))

    def _decode(self, saved: Any, place: str) -> Any:
        if not isinstance(saved, list):
            return saved
        try:
            return self._decode_by_kind(saved, place)
        except Exception:
            # That only matters if the handler uses this part.
            return self._unsaved(place)

    def _decode_by_kind(self, saved: list[Any], place: str) -> object:
        match saved:
            case ["bytes", text]:
                return text.encode("latin-1")
            case ["dict", pairs]:
                return {self._decode(key, place): self._decode(item, place) for key, item in pairs}
            case ["timedelta", seconds]:
                return timedelta(seconds=seconds)
            case [kind, items]:
                return _COLLECTIONS[kind](self._decode(item, place) for item in items)
            case ["exception", name, content]:
                return self.decode_exception(name, content)
            case [kind, name, content]:
                return self._decode_instance(kind, _require_class(name), content, place)
        return self._unsaved(place)

    def _decode_instance(self, kind: str, cls: Any, content: Any, place: str) -> object:
        if kind == "text" and identify(cls) in TEXT_CLASSES:
            return getattr(cls, "fromisoformat", cls)(content)
        if kind == "request" and identify(cls) in REQUEST_CLASSES:
            return self._decode_request(cls, content, place)
        if kind == "response" and identify(cls) in RESPONSE_CLASSES:
            return self._decode_response(cls, content, place)
        if kind == "headers" and identify(cls) == HEADER_CLASS:
            return self._decode_headers(cls, content, place)
        if kind == "enum" and issubclass(cls, Enum):
            return cls(self._decode(content, place))
        return self._unsaved(place)

    def _decode_headers(self, cls: Any, saved: list[list[Any]], place: str) -> object:
        withheld = {name.lower() for name, value in saved if value is None}

        def guard(method: str) -> Callable[..., object]:
            def look_up(headers: object, name: str, *args: object, **kwargs: object) -> object:
                if name.lower() in withheld:
                    self.on_missing(f"the handler uses `{name}` in `{place}`, which isn't saved")
                return getattr(cls, method)(headers, name, *args, **kwargs)

            return look_up

        headers = type(cls.__name__, (cls,), {name: guard(name) for name in ("get", "__getitem__", "__contains__")})()
        for name, value in saved:
            if value is not None:
                headers[name] = value
        return headers

    def _decode_request(self, cls: Any, saved: dict[str, Any], place: str) -> object:
        method, url = saved["method"], saved["url"]
        if identify(cls)[0] == "botocore":
            # Its own `repr` uses the headers.
            cls = create_stand_in(cls, name_class(cls), {"__repr__": lambda _: f"<AWSPreparedRequest {method} {url}>"})

        if identify(cls)[1] == "Request":
            # httpx has a class for URLs.
            request = cls(method, url)
        else:
            request = object.__new__(cls)
            vars(request).update(method=method, url=url)

        vars(request).update({name: self._unsaved(f"{place}.{name.lstrip('_')}") for name in saved["unsaved"]})
        return request

    def _decode_response(self, cls: Any, saved: dict[str, Any], place: str) -> object:
        if identify(cls)[0] == "requests":
            response = cls()
            response.status_code = saved["status"]
            vars(response).update(saved["fields"], _content_consumed=True)
            attributes = ["request", "url", "elapsed", "cookies"]
        else:
            extensions = {name: self._decode(value, place) for name, value in saved.get("extensions", {}).items()}
            response = cls(saved["status"], extensions=extensions)
            attributes = ["request", "elapsed"]

        response.headers = self._decode_headers(type(response.headers), saved["headers"], f"{place}.headers")
        response._content = self._decode(saved["body"], f"{place}.content")
        # Cookies are never saved, and earlier releases didn't save the others either.
        for name in attributes:
            setattr(response, name, self._decode(saved.get(name, UNSAVED), f"{place}.{name}"))
        return response

    def decode_exception(self, name: list[str], saved: dict[str, Any]) -> BaseException:
        cls = impersonate(name, saved.get("service")) or _require_class(name)
        if not issubclass(cls, BaseException):
            raise CannotRebuild(f"`{cls.__qualname__}` isn't an exception")

        error = self._create_exception(cls, saved)
        with suppress(Exception):
            if str(error) == saved["text"]:
                return error

        # Its text depends on something that wasn't saved.
        return self._create_exception(create_stand_in(cls, name, {"__str__": lambda _: saved["text"]}), saved)

    def _create_exception(self, cls: Any, saved: dict[str, Any]) -> BaseException:
        def decode(name: str, value: object) -> Any:
            return self._decode(value, f"{cls.__name__}.{name.lstrip('_')}")

        args = tuple(decode("args", arg) for arg in saved["args"])
        if identify(cls) == VALIDATION_CLASS:
            error = cast(BaseException, _create_validation_error(cls, *decode("errors()", saved["validation"])))
        else:
            builtin = next(base for base in cls.__mro__ if isinstance(vars(base).get("__new__"), BuiltinFunctionType))
            error = cast(BaseException, builtin.__new__(cls, *args))

        # This gets past the `__setattr__` of a frozen dataclass.
        assign = BaseException.__setattr__
        assign(error, "args", args)
        for name, value in saved["slots"].items():
            assign(error, name, decode(name, value))
        vars(error).update({name: decode(name, value) for name, value in saved["fields"].items()})
        if issubclass(type(cause := decode("__cause__", saved["cause"])), BaseException):
            assign(error, "__cause__", cause)
        return error


def _create_validation_error(cls: Any, title: str, details: list[dict[str, Any]]) -> Any:
    """Creates pydantic's exception, which keeps its state out of Python's reach."""
    custom = sys.modules["pydantic_core"].PydanticCustomError

    def to_line(detail: dict[str, Any], is_custom: bool) -> dict[str, Any]:
        return {**detail, "type": custom(detail["type"], detail["msg"], detail.get("ctx"))} if is_custom else detail

    # Only pydantic's own kinds of error have a URL. Some are worded differently if the input was JSON.
    lines = [to_line(detail, "url" not in detail) for detail in details]
    for input_type in ("python", "json"):
        with suppress(Exception):
            error = cls.from_exception_data(title, lines, input_type)
            if [detail["msg"] for detail in error.errors()] == [detail["msg"] for detail in details]:
                return error
    return cls.from_exception_data(title, [to_line(detail, True) for detail in details])


def _require_class(name: list[str]) -> type:
    cls = find_class(name)
    if cls is None:
        raise CannotRebuild(f"`{name[0]}.{name[1]}` isn't defined at the top level of a module that has been imported")
    return cls
