"""Reads what a server or a guardrail has said about retrying.

This goes by class names and `vars`, so that it imports no SDK, and never uses a part of an exception that wasn't saved.
"""

from __future__ import annotations

import math
import time
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from .saving import identify
from .unsaved import Unsaved

# Another service's 404, for example, may only mean that a record hasn't arrived yet.
_STATUS_ERRORS = {("anthropic", "APIStatusError"), ("openai", "APIStatusError"), ("pydantic_ai", "ModelHTTPError")}
_BLOCKS = {
    ("agents", "InputGuardrailTripwireTriggered"),
    ("agents", "OutputGuardrailTripwireTriggered"),
    ("agents", "ToolInputGuardrailTripwireTriggered"),
    ("agents", "ToolOutputGuardrailTripwireTriggered"),
    ("openai", "ContentFilterFinishReasonError"),
    ("pydantic_ai", "ContentFilterError"),
}
# A broken server mustn't be able to put a task off for years.
_MAX_DELAY = 24 * 3600


def is_refusal(error: BaseException) -> bool:
    """Returns whether an error comes from a guardrail's block, or from a request that a model's provider won't take."""
    for link in _follow_causes(error):
        if _is_any(link, _BLOCKS):
            return True
        if _is_any(link, _STATUS_ERRORS):
            return _is_final_response(link)
    return False


def _is_final_response(error: BaseException) -> bool:
    status = vars(error).get("status_code")
    # An error in the middle of a stream has the status 200, unless Pydantic AI has made one up for it.
    if type(status) is not int or not 400 <= status < 500 or vars(error).get("in_stream") is True:
        return False
    # A deploy can fix a key or a permission.
    if status in (401, 403):
        return False

    advice = _read_headers(error).get("x-should-retry")
    if advice in ("true", "false"):
        return advice == "false"
    return status not in (408, 409, 429)


def is_fallback_group(error: BaseException) -> bool:
    """Returns whether this holds the errors of several models, of which only one has to answer."""
    return _is_any(error, {("pydantic_ai", "FallbackExceptionGroup")})


def find_retry_after(error: BaseException) -> float:
    """Returns how many seconds a server has asked its client to wait, or zero."""
    for link in _follow_causes(error):
        for delay in _list_delays(link):
            if delay > 0 and math.isfinite(delay):
                return min(delay, _MAX_DELAY)
    return 0


def _list_delays(error: BaseException) -> Iterator[float]:
    """Yields the most precise one first. A header that's missing or malformed is left out."""
    headers = _read_headers(error)
    with suppress(KeyError, ValueError):
        yield float(headers["retry-after-ms"]) / 1000
    with suppress(KeyError, ValueError):
        yield float(headers["retry-after"])

    if "retry-after" in headers:
        from email.utils import mktime_tz, parsedate_tz  # Importing it up front would slow down startup.

        with suppress(OverflowError, ValueError):
            if date := parsedate_tz(headers["retry-after"]):
                yield mktime_tz(date) - time.time()

    # Some providers put it in the body, where Pydantic AI finds it.
    if _is_any(error, {("pydantic_ai", "ModelAPIError")}) and type(vars(error).get("retry_after")) in (int, float):
        yield vars(error)["retry_after"]


def _read_headers(error: BaseException) -> dict[str, str]:
    """Most clients' errors have the response, but some only have its headers, which urllib calls `hdrs`."""
    response = _read_field(error, "response")
    for headers in (_read_field(response, "headers"), _read_field(error, "headers"), _read_field(error, "hdrs")):
        # These names could hold anything in another library's exception.
        with suppress(Exception):
            return {name.lower(): value for name, value in headers.items() if type(value) is str}
    return {}


def _read_field(owner: object, name: str) -> Any:
    value = getattr(owner, "__dict__", {}).get(name)
    return None if type(value) is Unsaved else value


def _follow_causes(error: BaseException) -> Iterator[BaseException]:
    """Frameworks and handlers often raise an error of their own from the provider's."""
    seen = set()
    link: BaseException | None = error
    while link is not None and id(link) not in seen:
        seen.add(id(link))
        yield link
        link = link.__cause__


def _is_any(error: BaseException, classes: set[tuple[str, str]]) -> bool:
    return any(identify(cls) in classes for cls in type(error).__mro__)
