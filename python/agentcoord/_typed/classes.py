"""Finds out what a type declares: its fields, the members of a union, and the items of a container."""

from __future__ import annotations

import dataclasses
import functools
import operator
import sys
from collections import deque
from types import SimpleNamespace, UnionType
from typing import Annotated, Any, TypeVar, Union, get_args, get_origin

from .annotations import read_hints

SEQUENCES = (list, tuple, deque)

Members = tuple[Any, ...]
"""The types that are allowed in one place."""


def get_class(cls: Any) -> Any:
    """Returns a type without its type arguments."""
    return getattr(cls, "__pydantic_generic_metadata__", {}).get("origin") or get_origin(cls) or cls


def get_label(cls: object) -> str:
    return getattr(get_class(cls), "__name__", "")


def look_up(module: str, qualname: str) -> type | None:
    """Finds a class among those that have already been imported."""
    found: object = sys.modules.get(module)
    for part in qualname.split("."):
        # `getattr` could make a lazy module import something.
        found = getattr(found, "__dict__", {}).get(part)
    return found if isinstance(found, type) else None


def has_fields(cls: object) -> bool:
    """Returns whether a class is a pydantic model or a dataclass."""
    return hasattr(cls, "__pydantic_fields__") or hasattr(cls, "__dataclass_fields__")


def is_excluded(value: object, name: str) -> bool:
    """Returns whether a model's author has chosen not to store this attribute."""
    field = getattr(type(value), "__pydantic_fields__", {}).get(name)
    is_private = name in (getattr(value, "__pydantic_private__", None) or ())
    return is_private or bool(getattr(field, "exclude", None) or getattr(field, "exclude_if", None))


def has_base_model(declared: Members) -> bool:
    """Returns whether any model is allowed, as in Gemini's `parsed`."""
    return any(get_label(cls) == "BaseModel" and cls.__module__ == "pydantic.main" for cls in declared)


@functools.lru_cache(maxsize=1024)
def list_fields(cls: Any) -> dict[str, Members]:
    """Returns the types of each field of a model or a dataclass, without their validators."""
    origin = get_origin(cls) or cls
    if hasattr(origin, "__pydantic_fields__"):
        annotations = {name: field.annotation for name, field in origin.__pydantic_fields__.items()}
    else:
        hints = read_hints(origin)
        annotations = {field.name: hints.get(field.name, field.type) for field in dataclasses.fields(origin)}

    arguments = dict(zip(getattr(origin, "__parameters__", ()), get_args(cls), strict=False))
    return {name: list_members(_fill_in(annotation, arguments)) for name, annotation in annotations.items()}


def list_members(cls: Any) -> Members:
    """Returns the members of a union, or else the type itself, looking through aliases and annotations."""
    origin = get_origin(cls)
    if origin in (Union, UnionType):
        return tuple(member for argument in get_args(cls) for member in list_members(argument))
    if origin is Annotated:
        return list_members(get_args(cls)[0])
    if type(cls).__name__ == "TypeAliasType":
        return list_members(cls.__value__)
    if origin is not None:
        # This removes the annotations of its arguments.
        return (read_hints(SimpleNamespace(__annotations__={"type": cls})).get("type", cls),)
    return (cls,)


def select_member(declared: Members, name: str) -> Any:
    """Returns the only type with this name, preferring one that has the same type arguments."""
    matches = [cls for cls in declared if getattr(cls, "__name__", None) == name]
    matches = matches or [cls for cls in declared if get_label(cls) == name.partition("[")[0]]
    return matches[0] if matches and matches.count(matches[0]) == len(matches) else None


def join_members(members: Members) -> object:
    return functools.reduce(operator.or_, members)


def list_item_types(containers: Members, position: int, key: object) -> Members:
    """Returns the types that any of these containers allows for one item. `key` is its key, if it's in a dictionary."""
    found: list[object] = []
    for container in containers:
        arguments = [argument for argument in get_args(container) if argument is not ...]
        if hasattr(container, "__required_keys__"):
            found.append(read_hints(container).get(str(key), Any))
        elif hasattr(container, "_fields"):
            found += list(read_hints(container).values())[position : position + 1]
        elif get_class(container) is tuple and ... not in get_args(container):
            found += arguments[position : position + 1]
        elif not has_fields(get_class(container)):
            found += arguments[-1:]
    return tuple(member for cls in found for member in list_members(cls))


def get_stored_fields(cls: object, plain: object) -> dict[str, Any]:
    """Returns the JSON of each field of an object. A custom serializer may have left out any of them."""
    if getattr(cls, "__pydantic_root_model__", False):
        return {"root": plain}
    return plain if isinstance(plain, dict) else {}


def pair_items(value: object, plain: object) -> list[tuple[Any, Any, Any]]:
    """Returns the key, the value and the JSON of each item in a container, or nothing if they don't line up."""
    if isinstance(value, dict) and isinstance(plain, dict) and len(value) == len(plain):
        return list(zip(plain, value.values(), plain.values(), strict=True))
    if isinstance(value, SEQUENCES) and isinstance(plain, list) and len(value) == len(plain):
        return list(zip(range(len(plain)), value, plain, strict=True))
    return []


def replace_items(value: Any, items: list[Any]) -> Any:
    """Changes a container in place, unless it's a tuple."""
    if isinstance(value, tuple):
        return getattr(value, "_make", type(value))(items)
    for key, item in zip(list(value) if isinstance(value, dict) else range(len(items)), items, strict=True):
        value[key] = item
    return value


def _fill_in(annotation: Any, arguments: dict[Any, Any]) -> object:
    """Replaces the type variables in a field of a generic dataclass."""
    if isinstance(annotation, TypeVar):
        return arguments.get(annotation, annotation)
    if arguments and get_origin(annotation) and (variables := getattr(annotation, "__parameters__", ())):
        return annotation[tuple(arguments.get(variable, variable) for variable in variables)]
    return annotation
