"""Finds where an exception may hold API keys. The native module decides which are keys, and masks them."""

from __future__ import annotations

import re
import traceback
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from ..._native import Credentials
from .causes import group_members
from .unsaved import Unsaved

_PARAMETER = re.compile(r"[?&]([\w-]+)=([^&\s]+)")
# The groups are the scheme, the host, the path and the query. It matches any text, even an invalid URL.
_URL = re.compile(r"(?:([\w+.-]+://)(?:[^/?#]*@)?([^/?#]*))?([^?#]*)([^#]*)")
_REDACTED = "[redacted]"

_MAX_DEPTH = 4


def names_credential(name: object) -> bool:
    return type(name) is str and Credentials.is_name(name)


def find_credentials(error: BaseException) -> Credentials:
    """Returns the credentials in the environment, and in an exception, its request, its client and its causes."""
    found: list[tuple[str, str]] = []
    seen: set[int] = set()
    pending: list[BaseException | None] = [error]

    while pending:
        current = pending.pop()
        if current is not None and id(current) not in seen:
            seen.add(id(current))
            found += _search(vars(current))
            found += _search_rejected_input(current)
            found += _search_clients(current)
            pending += [current.__cause__, current.__context__, *group_members(current)]

    # The native module doesn't accept lone surrogates.
    texts = [text.encode(errors="replace").decode() for pair in found for text in pair]
    return Credentials.find(names=texts[::2], values=texts[1::2])


def _search_clients(error: BaseException) -> Iterator[tuple[str, str]]:
    """Searches the clients of the library that raised an error, which may have removed the key from its request."""
    library = type(error).__module__.partition(".")[0]
    for frame, _ in traceback.walk_tb(error.__traceback__):
        # Our own frames are still running, and reading their locals would keep those alive.
        if str(frame.f_globals.get("__name__")).partition(".")[0] == library != "agentcoord":
            yield from _search(getattr(frame.f_locals.get("self"), "__dict__", {}))


def _search_rejected_input(error: Any) -> Iterator[tuple[str, str]]:
    """Searches the input that pydantic quotes, which may be a program's settings."""
    if type(error).__name__ == "ValidationError":
        with suppress(Exception):
            for detail in error.errors():
                yield from _search({".".join(map(str, detail["loc"])): detail["input"]})


def _search(fields: dict[str, Any], depth: int = 0) -> Iterator[tuple[str, str]]:
    """Returns the names and values of the fields, headers and parameters that may be credentials."""
    for name, value in list(fields.items()):
        if type(value) is str and names_credential(name):
            yield name, value
        elif type(value) is dict and depth < _MAX_DEPTH:
            yield from _search(value, depth + 1)
        elif name in ("request", "_request", "request_info") and type(value) is not Unsaved:
            yield from _search_request(value)
        elif name == "url" and type(value) is str:
            yield from _PARAMETER.findall(value)


def _search_request(request: Any) -> Iterator[tuple[str, str]]:
    # It may not be an HTTP request.
    with suppress(Exception):
        if type(request.headers) is Unsaved:
            return
        yield from ((str(header), str(text)) for header, text in request.headers.items())
        yield from _PARAMETER.findall(str(request.url))


def redact_url(url: str, credentials: Credentials, error_text: str) -> str:
    """Keeps a URL's scheme and host. Its path and query may be secret, so they only stay if `error_text` has them."""
    match = _URL.match(url)
    assert match is not None
    scheme, host, path, query = match.groups("")

    whole = credentials.redact(path + query)
    if whole == "/" or whole in error_text:
        return scheme + host + whole

    path = credentials.redact(path)
    if path == "/" or path in error_text:
        return f"{scheme}{host}{path}?{_REDACTED}"
    return f"{scheme}{host}/{_REDACTED}"
