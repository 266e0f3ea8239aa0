"""Encodes an exception as JSON. `rebuilding` does the reverse.

A JSON scalar stands for itself. Any other value is a list that starts with its kind, such as `["tuple", [1, 2]]`.
"""

from __future__ import annotations

import json
import re
from contextlib import suppress
from datetime import timedelta
from enum import Enum
from types import MemberDescriptorType
from typing import Any

from ..._json import ExactFloat
from ..._native import Credentials
from .aws import find_service
from .causes import MARK, TAG, group_members
from .classes import name_class
from .credentials import find_credentials, names_credential, redact_url

# The classes that are saved as `str(value)`, by package and name.
TEXT_CLASSES = {
    ("datetime", "date"),
    ("datetime", "datetime"),
    ("decimal", "Decimal"),
    ("pathlib", "PosixPath"),
    ("pathlib", "WindowsPath"),
    ("uuid", "UUID"),
}
REQUEST_CLASSES = {
    ("botocore", "AWSPreparedRequest"),
    ("httpx", "Request"),
    ("httpx2", "Request"),
    ("requests", "PreparedRequest"),
}
RESPONSE_CLASSES = {("httpx", "Response"), ("httpx2", "Response"), ("requests", "Response")}
HEADER_CLASS = ("http", "HTTPMessage")
VALIDATION_CLASS = ("pydantic_core", "ValidationError")
UNSAVED = ["unsaved"]

_MAX_DEPTH = 24
_MAX_VALUES = 20_000
_MAX_ATTRIBUTE_BYTES = 128 * 1024
_MAX_BRIEF_ATTRIBUTE_BYTES = 4 * 1024
_MAX_BYTES = 1024 * 1024

# The body is saved after it has been decoded, so its encoding doesn't apply any more.
_UNSAFE_HEADER = re.compile(r"authorization|cookie|(?<!idempotency-)key|secret|session|token(?!s)|encoding", re.I)


def save(error: BaseException, *, is_brief: bool) -> str:
    """Returns an exception as JSON text. If that's impossible, `rebuild` will say so."""
    limit = _MAX_BRIEF_ATTRIBUTE_BYTES if is_brief else _MAX_ATTRIBUTE_BYTES
    # A class can do anything when it's inspected, which mustn't replace the step's own exception.
    with suppress(Exception):
        text = json.dumps(_Encoder(find_credentials(error), limit).encode(error))
        if len(text) <= _MAX_BYTES:
            return text
    return json.dumps(UNSAVED)


def identify(kind: type) -> tuple[str, str]:
    return kind.__module__.partition(".")[0], kind.__name__


class _Encoder:
    def __init__(self, credentials: Credentials, limit: int) -> None:
        self._limit = limit
        self._credentials = credentials
        self._path: list[int] = []
        self._count = 0
        # The redacted texts of the exceptions that have been encoded so far.
        self._texts: list[str] = []

    def encode(self, value: object) -> object:
        self._count += 1
        if id(value) in self._path or len(self._path) > _MAX_DEPTH or self._count > _MAX_VALUES:
            return UNSAVED

        self._path.append(id(value))
        try:
            return self._encode_by_type(value)
        finally:
            self._path.pop()

    def _encode_by_type(self, value: Any) -> object:
        # `isinstance` would count as a use of an `Unsaved`.
        kind = type(value)

        if value is None or kind in (bool, int, float, ExactFloat):
            return value
        if kind in (str, bytes) and len(value) > _MAX_BYTES:
            return UNSAVED
        if kind is str:
            return self._redact(value)
        if kind is bytes:
            return ["bytes", self._redact(value.decode("latin-1"))]
        if kind in (list, tuple, set, frozenset):
            return [kind.__name__, [self.encode(item) for item in value]]
        if kind is dict:
            return ["dict", [[self.encode(key), self._encode_field(key, item)] for key, item in value.items()]]
        if kind is timedelta:
            return ["timedelta", value.total_seconds()]

        name = name_class(kind)
        if issubclass(kind, Enum):
            return ["enum", name, self.encode(value.value)]
        if issubclass(kind, BaseException):
            return ["exception", name, self._encode_exception(value)]
        if identify(kind) in TEXT_CLASSES:
            return ["text", name, self._redact(str(value))]
        if identify(kind) == HEADER_CLASS:
            return ["headers", name, self._encode_headers(value)]
        if identify(kind) in REQUEST_CLASSES:
            return ["request", name, self._encode_request(value)]
        if identify(kind) in RESPONSE_CLASSES:
            return ["response", name, self._encode_response(value)]
        return UNSAVED

    def _redact(self, text: str) -> str:
        if len(text) > _MAX_BYTES:
            raise ValueError("it's too long to save, and would take long to redact")
        return self._credentials.redact(text)

    def _encode_url(self, url: object) -> object:
        if type(url) is not str:
            return self.encode(url)
        return redact_url(url, self._credentials, "\n".join(self._texts))

    def _encode_field(self, name: object, value: object) -> object:
        # Something like `{"password": "is too short"}` is only a message.
        is_credential = names_credential(name) and type(value) is str and " " not in value
        return UNSAVED if is_credential else self.encode(value)

    def _encode_attribute(self, name: str, value: object) -> object:
        encoded = self._encode_field(name, value)
        # A response limits its own body, and keeps the rest.
        if identify(type(value)) in RESPONSE_CLASSES:
            return encoded
        return encoded if len(json.dumps(encoded)) <= self._limit else UNSAVED

    def _encode_exception(self, error: Any) -> dict[str, object]:
        text = self._redact(str(error))
        self._texts.append(text)

        own = {name: item for name, item in vars(error).items() if name not in (MARK, TAG)}
        fields = {name: self._encode_attribute(name, item) for name, item in own.items()}
        # requests and botocore wrap urllib3's errors, which have the request's path.
        if identify(type(error))[0] == "urllib3" and "url" in fields:
            fields["url"] = self._encode_url(error.url)

        members = group_members(error)
        saved = {
            "text": text,
            "args": [self.encode(arg) for arg in ((error.message, list(members)) if members else error.args)],
            "slots": {name: self._encode_attribute(name, value) for name, value in _read_slots(error).items()},
            "fields": fields,
            "cause": self.encode(error.__cause__),
        }
        if service := find_service(type(error)):
            saved["service"] = service
        if identify(type(error)) == VALIDATION_CLASS:
            # If the model hides its input from errors, this replaces it with something that isn't saved.
            hidden = {} if "input_value=" in str(error) else {"input": object()}
            saved["validation"] = self.encode([error.title, [detail | hidden for detail in error.errors()]])
        return saved

    def _encode_headers(self, headers: Any) -> list[tuple[str, str | None]]:
        return [(name, None if _UNSAFE_HEADER.search(name) else self._redact(text)) for name, text in headers.items()]

    def _encode_request(self, request: Any) -> dict[str, object]:
        return {
            "method": self.encode(request.method),
            "url": self._encode_url(str(request.url)),
            "unsaved": [name for name in vars(request) if name not in ("method", "url")],
        }

    def _encode_response(self, response: Any) -> dict[str, object]:
        # Its properties can raise an exception, and `content` could read from the network.
        fields = vars(response)
        body = fields.get("_content")
        is_saved = type(body) is bytes and len(body) <= self._limit // 2
        return {
            "status": int(response.status_code),
            "headers": self._encode_headers(response.headers),
            "body": self.encode(body) if is_saved else UNSAVED,
            "fields": {name: self.encode(fields.get(name)) for name in ("reason", "encoding")},
            "request": self.encode(fields.get("request", fields.get("_request"))),
            "elapsed": self.encode(fields.get("elapsed", fields.get("_elapsed"))),
            "url": self._encode_url(fields.get("url")),
            # httpx keeps the rest of the status line here.
            "extensions": {
                name: self.encode(value)
                for name, value in fields.get("extensions", {}).items()
                if name in ("http_version", "reason_phrase")
            },
        }


def _read_slots(error: BaseException) -> dict[str, object]:
    """Returns the attributes that aren't in `vars(error)`, such as an `OSError`'s `errno`."""
    slots = {}
    for base in type(error).__mro__:
        # A group's slots are its arguments, and an `AttributeError` has the whole object that lacked the attribute.
        if base.__name__ in ("BaseException", "BaseExceptionGroup", "AttributeError"):
            continue
        for name, member in vars(base).items():
            if type(member) is MemberDescriptorType and not name.startswith("__") and hasattr(error, name):
                value = getattr(error, name)
                # A built-in slot reads as `None` if it's unset, but prints differently once it's set to that.
                if value is not None or "__slots__" in vars(base):
                    slots[name] = value
    return slots
