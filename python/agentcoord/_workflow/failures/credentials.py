"""Keeps API keys out of what's stored about an exception. Its text can quote a URL, a header or a server's reply."""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Any

from .causes import group_members
from .unsaved import Unsaved

_NAME = re.compile(
    r"(authorization|cookie|password|secret|(api|access|secret|private|subscription)[-_]?key"
    r"|(api|access|auth|bot|private|refresh|security|session)[-_]?token)$",
    re.IGNORECASE,
)
# A name like `key` or `token` is too common to go by, unless the value looks like a key too.
_VAGUE_NAME = re.compile(r"(?<!idempotency.)(?<!page.)(?<!page)(key|token|sig|signature)$", re.IGNORECASE)
_KEY_SHAPE = re.compile(r"(?=.*\d)[\w+%=:-]{20,}")
_PARAMETER = re.compile(r"[?&]([\w-]+)=([^&\s]+)")
# What can be recognized in any text. The groups are the parts to keep.
_IN_TEXT = re.compile(
    r"""(Bearer |api[-_]?key\\?["']?\s?[:=]\s?\\?["']?|/bot\d+:|(?<![\w-])(?=sk-|AIza))(?=[\w.-]*\d)[\w.-]{16,}"""
    r"|(://[^/:\s]*:)[^/@\s]+(?=@)",
    re.IGNORECASE,
)
# The groups are the scheme, the host, the path and the query. It matches any text, even an invalid URL.
_URL = re.compile(r"(?:([\w+.-]+://)(?:[^/?#]*@)?([^/?#]*))?([^?#]*)([^#]*)")
_REDACTED = "[redacted]"

# Anything shorter is likely to appear in other text by chance.
_MIN_LENGTH = 12
_MIN_SECRET_PATH_LENGTH = 20
_MAX_DEPTH = 4


def names_credential(name: object) -> bool:
    return type(name) is str and _NAME.search(name) is not None


def _select(pairs: Iterable[tuple[str, str]]) -> Iterator[str]:
    """Returns the values that may be credentials, out of some settings, headers or parameters."""
    for name, value in pairs:
        if names_credential(name) or (_VAGUE_NAME.search(name) and _KEY_SHAPE.fullmatch(value.strip())):
            yield value


def find_credentials(error: BaseException) -> list[re.Pattern[str]]:
    """Returns patterns for the credentials in the environment, and in an exception, its request and its causes."""
    found = list(_select(os.environ.items()))
    seen: set[int] = set()
    pending: list[BaseException | None] = [error]

    while pending:
        current = pending.pop()
        if current is not None and id(current) not in seen:
            seen.add(id(current))
            found += _search(vars(current))
            found += _search_rejected_input(current)
            pending += [current.__cause__, current.__context__, *group_members(current)]

    # A header has a scheme before its key, as in `Bearer KEY`.
    words = {word for value in found for word in value.split() if len(word) >= _MIN_LENGTH}
    patterns = {*map(re.escape, words), *_search_webhooks()}
    # One credential may contain another.
    return [re.compile(pattern) for pattern in sorted(patterns, key=len, reverse=True)]


def _search_webhooks() -> Iterator[str]:
    """Returns patterns for the long paths of the URLs in the environment. A webhook's path is its password."""
    for value in os.environ.values():
        scheme, _, path, query = _split_url(value.strip())
        if scheme not in ("http://", "https://"):
            continue

        for secret in {path.strip("/"), (path + query).strip("/")}:
            if len(secret) >= _MIN_SECRET_PATH_LENGTH:
                # Some errors quote the path without its host. If it continues, the variable only holds a base URL.
                yield rf"(?<=/){re.escape(secret)}(?!/?[\w-])"


def _search_rejected_input(error: Any) -> Iterator[str]:
    """Searches the input that pydantic quotes, which may be a program's settings."""
    if type(error).__name__ == "ValidationError":
        with suppress(Exception):
            for detail in error.errors():
                yield from _search({".".join(map(str, detail["loc"])): detail["input"]})


def _search(fields: dict[str, Any], depth: int = 0) -> Iterator[str]:
    for name, value in fields.items():
        if type(value) is str and names_credential(name):
            yield value
        elif type(value) is dict and depth < _MAX_DEPTH:
            yield from _search(value, depth + 1)
        elif name in ("request", "_request", "request_info") and type(value) is not Unsaved:
            yield from _search_request(value)
        elif name == "url" and type(value) is str:
            yield from _select(_PARAMETER.findall(value))


def _search_request(request: Any) -> Iterator[str]:
    # It may not be an HTTP request.
    with suppress(Exception):
        if type(request.headers) is Unsaved:
            return
        yield from _select((str(header), str(text)) for header, text in request.headers.items())
        yield from _select(_PARAMETER.findall(str(request.url)))


def redact(text: str, credentials: list[re.Pattern[str]]) -> str:
    for credential in credentials:
        text = credential.sub(_REDACTED, text)
    return _IN_TEXT.sub(rf"\1\2{_REDACTED}", text)


def redact_url(url: str, credentials: list[re.Pattern[str]], error_text: str) -> str:
    """Keeps a URL's scheme and host. Its path and query may be secret, so they only stay if `error_text` has them."""
    scheme, host, path, query = _split_url(url)

    whole = redact(path + query, credentials)
    if whole == "/" or whole in error_text:
        return scheme + host + whole

    path = redact(path, credentials)
    if path == "/" or path in error_text:
        return f"{scheme}{host}{path}?{_REDACTED}"
    return f"{scheme}{host}/{_REDACTED}"


def _split_url(url: str) -> tuple[str, ...]:
    match = _URL.match(url)
    assert match is not None
    return match.groups("")
