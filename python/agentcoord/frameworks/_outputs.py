"""Saves the output of a finished run, and reads it as one of the types that the agent has today."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Any

from .. import _json
from .._typed.classes import get_label, has_fields, list_members
from .._typed.plain import SCALARS


def describe_output(output: object) -> dict[str, Any]:
    """Returns JSON, or raises an error if the output can't be stored."""
    return {
        "module": type(output).__module__,
        "class": get_label(type(output)),
        "json": _json.encode("an agent's output", output) or "null",
        "is_plain": _is_plain(output),
    }


def read_output(saved: dict[str, Any], declared: Iterable[object]) -> Any:
    """Raises `LookupError` if it fits none of the types."""
    if saved["is_plain"]:
        return _json.decode(saved["json"])

    types = [member for cls in declared for member in list_members(cls) if member not in (Any, object)]
    # An output function needn't declare what it returns.
    own = getattr(sys.modules.get(saved["module"]), saved["class"], None)
    types += [own] if has_fields(own) else []

    # A deploy may have renamed the class. If there's a choice, a refusal could pass for an answer.
    renamed = types if len({get_label(cls) for cls in types}) == 1 else []
    for cls in [cls for cls in types if get_label(cls) == saved["class"]] or renamed:
        with suppress(Exception):
            return _json.decode_as(cls, "an agent's output", saved["json"])
    raise LookupError(f"its saved `{saved['class']}` fits none of the agent's output types")


def read_output_exactly(saved: dict[str, Any], declared: Iterable[object]) -> Any:
    """Raises `LookupError` unless it has the class that it was saved with."""
    output = read_output(saved, declared)
    if get_label(type(output)) != saved["class"]:
        raise LookupError(f"the agent's output types have no `{saved['class']}`")
    return output


def read_output_leniently(saved: dict[str, Any], declared: Iterable[object], warn: Callable[[str], None]) -> Any:
    """Falls back on JSON whose fields are also attributes, since most handlers only read a few of them."""
    try:
        return read_output(saved, declared)
    except LookupError as error:
        warn(f"a finished run of an agent has returned its output as JSON, because {error}; give new fields a default")
        return _add_attributes(_json.decode(saved["json"]))


def _is_plain(value: object) -> bool:
    if isinstance(value, dict) and type(value) is dict:
        return all(type(key) is str and _is_plain(item) for key, item in value.items())
    if isinstance(value, list) and type(value) is list:
        return all(map(_is_plain, value))
    return type(value) in SCALARS


class _Fields(dict[str, Any]):
    def __getattr__(self, name: str) -> Any:
        if name not in self:
            raise AttributeError(f"the saved output has no `{name}`; give that field a default")
        return self[name]


def _add_attributes(plain: Any) -> Any:
    if isinstance(plain, dict):
        return _Fields({key: _add_attributes(item) for key, item in plain.items()})
    return list(map(_add_attributes, plain)) if isinstance(plain, list) else plain
