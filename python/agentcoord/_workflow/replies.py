"""Describes and reads the reply to a question."""

from __future__ import annotations

import json
from typing import Any

from .. import _json
from ..errors import InvalidInput

# These need no pydantic. Each has its name in JSON Schema, and what to tell a person who has sent something else.
_PLAIN_TYPES: dict[type, tuple[str, str]] = {
    bool: ("boolean", "true or false"),
    int: ("integer", "a whole number"),
    float: ("number", "a number"),
    str: ("string", "text"),
    list: ("array", "a list"),
    dict: ("object", "an object"),
}


class ReplyType:
    """The type that a handler has named, or else that of its payload. With neither, any JSON will do."""

    def __init__(self, cls: object, payload: object) -> None:
        if cls is None and payload is not None:
            cls = float if type(payload) in (int, _json.ExactFloat) else type(payload)
        self._cls = cls
        self._plain = _PLAIN_TYPES.get(cls) if type(cls) is type else None

    def build_schema(self) -> str | None:
        """Raises `TypeError` if nothing can be read as this type."""
        if self._cls is None:
            return None
        if self._plain is not None:
            return json.dumps({"type": self._plain[0]})

        from .._typed.decoding import build_schema

        return build_schema(self._cls)

    def read(self, text: str | None) -> Any:
        """Raises `InvalidInput` if the reply doesn't fit."""
        if self._cls is not None and self._plain is None:
            return _json.decode_as(self._cls, "the reply", text)

        reply = _json.decode(text)
        given = float if isinstance(reply, float) else type(reply)
        if self._plain is not None and given is not self._cls and (given, self._cls) != (int, float):
            allowed = self._plain[1]
            raise InvalidInput(f"the reply has to be {allowed}", field="reply", given=given.__name__, allowed=allowed)
        return reply
