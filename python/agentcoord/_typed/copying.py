"""Copies a value, so that later changes to the original don't affect what gets stored."""

from __future__ import annotations

import copy
import dataclasses
from collections import deque
from typing import Any

from .arrays import is_numpy
from .classes import has_fields
from .iterables import has_iterable, settle
from .plain import SCALARS


def capture(value: Any, copies: dict[int, tuple[object, object]]) -> Any:
    """Unlike `deepcopy`, this leaves alone what's never stored, such as a client in a model's private attribute.

    `copies` has each object that has been copied so far, and its copy, by ID.
    """
    cls: Any = type(value)
    if cls in SCALARS:
        return value
    if cls is dict:
        return {key: capture(item, copies) for key, item in value.items()}
    if cls in (list, tuple):
        return cls([capture(item, copies) for item in value])
    if has_fields(cls):
        return copies[id(value)][1] if id(value) in copies else _capture_object(value, copies)
    is_mutable = isinstance(value, dict | list | tuple | set | deque | bytearray) or is_numpy(cls)
    return copy.deepcopy(value) if is_mutable else value


def _capture_object(value: Any, copies: dict[int, tuple[object, object]]) -> object:
    # The copy would share the original's iterators, which can only be read once.
    clone = copy.copy(settle(value) if has_iterable(value.__class__) else value)
    # Keep the original, or its ID could be reused. It may be a temporary, such as the root of a root model's copy.
    copies[id(value)] = value, clone

    for attributes in (getattr(clone, "__dict__", None), getattr(clone, "__pydantic_extra__", None)):
        if attributes:
            attributes.update(capture(attributes, copies))

    if dataclasses.is_dataclass(value) and hasattr(value, "__slots__"):
        for field in dataclasses.fields(value):
            object.__setattr__(clone, field.name, capture(getattr(value, field.name, None), copies))
    return clone
