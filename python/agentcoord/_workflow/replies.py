"""Describes and reads the reply to a question."""

from __future__ import annotations

import json
from contextlib import suppress
from types import GenericAlias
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


def _infer(value: object) -> object:
    """Returns a value's type. A list or a dict whose objects share a class includes it, as in `list[Line]`."""
    cls = type(value)
    if cls in (int, _json.ExactFloat):
        return float

    items: Any = value
    if cls is list or (cls is dict and all(type(key) is str for key in items)):
        classes = {type(item) for item in (items if cls is list else items.values())}
        if len(classes) == 1 and classes.isdisjoint({*_PLAIN_TYPES, tuple, type(None), _json.ExactFloat}):
            return GenericAlias(cls, (*classes,) if cls is list else (str, *classes))
    return cls


class ReplyType:
    """The type that a handler has named, which defaults to its payload's type. With neither, any JSON is accepted."""

    def __init__(self, cls: object, payload: object) -> None:
        self._is_inferred = cls is None and payload is not None
        self._payload = payload
        self._cls = _infer(payload) if self._is_inferred else cls
        self._plain = _PLAIN_TYPES.get(self._cls) if type(self._cls) is type else None

    def check_payload(self) -> None:
        """Raises `TypeError` if a person who accepted the payload would give the handler something else."""
        payload = self._payload
        if payload is None or self._cls != _infer(payload) or type(payload).__eq__ is object.__eq__:
            return

        encoded = _json.convert("payload", payload)
        if self._plain is not None:
            if encoded.is_typed and self._is_inferred:
                raise TypeError("the payload has objects in it, so name the reply's type, as in `reply=list[Line]`")
            return

        # A draft that doesn't fit yet is for the person to correct.
        with suppress(InvalidInput):
            if self.read(encoded.text) != payload:
                raise TypeError(
                    "the payload would come back changed, as when a field is excluded or secret; ask about a type that "
                    "only has the fields that the person may see"
                )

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
