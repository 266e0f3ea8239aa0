"""Works out the shape of a typed value, which `restoring` describes, and checks that the value will come back.

It does so by reading the value's JSON back, which runs its validators again. Deciding this while writing means that a
validator from a later deploy can still migrate the value.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime
from typing import Any, get_args
from zoneinfo import ZoneInfo

from ..errors import InvalidInput
from .changes import list_changes
from .classes import Members, get_label, get_stored_fields, has_fields, join_members, list_fields, pair_items
from .encoding import to_plain
from .restoring import Shape, list_item_shapes, read_with_shape

_SCALARS = {str, int, float, bool, type(None)}
_JSON_TYPES = {*_SCALARS, list, dict}


def describe(value: object, plain: object) -> Shape:
    """Returns the shape of a value, given its decoded JSON. The shape is JSON too, and may be empty."""
    return _describe(value, plain, is_thorough=True)


def find_losses(value: Any, plain: object, shape: Shape) -> Iterator[str]:
    """Describes what will differ in the objects in a value, even if each is read as its own class."""
    cls: Any = type(value)
    type_variables: object = getattr(cls, "__parameters__", ())
    if has_fields(cls) and type_variables:
        # Only the reader knows the type arguments.
        stored, parts = get_stored_fields(cls, plain), shape.get("fields", {})
        for name in parts.keys() & stored.keys():
            yield from find_losses(getattr(value, name), stored[name], parts[name])
    elif has_fields(cls):
        yield from _try_reading(value, cls, plain, shape)
    elif isinstance(value, set | frozenset) and any(has_fields(type(item)) for item in value):
        items: Any = join_members(tuple(sorted(set(map(type, value)), key=get_label)))
        yield from _try_reading(value, set[items], plain, shape)
    elif "items" in shape:
        pairs = pair_items(value, plain)
        for (_, item, stored), part in zip(pairs, list_item_shapes(shape, len(pairs)), strict=True):
            yield from find_losses(item, stored, part)


def _try_reading(value: object, cls: object, plain: object, shape: Shape) -> list[str]:
    try:
        return list_changes(value, read_with_shape(cls, "its JSON", plain, shape), get_label(cls))
    except InvalidInput as error:
        return [str(error)]
    except TypeError:
        # pydantic is missing, or doesn't support the class. The reader may not need it.
        return []


def _describe(value: Any, plain: object, is_thorough: bool, is_any_model: bool = False) -> Shape:
    """Unless `is_thorough`, this only describes the objects in a value, and doesn't read them back."""
    cls: Any = type(value)
    if has_fields(cls):
        # pydantic writes nothing for a field that's declared as `BaseModel`, such as Gemini's `parsed`.
        if is_any_model and plain == {} and (own := _dump_alone(value)):
            return {**_describe_object(value, own, is_thorough), "value": own}
        return _describe_object(value, plain, is_thorough)

    shape: Shape = {}
    if is_thorough and cls not in _JSON_TYPES:
        shape["class"] = cls.__name__
    if is_thorough and isinstance(value, datetime) and isinstance(value.tzinfo, ZoneInfo) and value.tzinfo.key:
        shape["zone"] = value.tzinfo.key

    items = [_describe(item, stored, is_thorough, is_any_model) for _, item, stored in pair_items(value, plain)]
    if any(items):
        positions: dict[str, int] = {}
        order = [positions.setdefault(repr(item), len(positions)) for item in items]
        shape["items"] = list(dict(zip(order, items, strict=True)).values())
        if len(positions) > 1:
            shape["order"] = order
    return shape


def _describe_object(value: Any, plain: object, is_thorough: bool) -> Shape:
    cls: Any = type(value)
    shape: Shape = {"class": cls.__name__}
    stored = get_stored_fields(cls, plain)
    names = [name for name in list_fields(cls) if name in stored]
    if unset := [name for name in names if not _was_given(value, name)]:
        shape["unset"] = unset
    _describe_fields(value, stored, names, shape, is_thorough=False)
    if not is_thorough:
        return shape

    # Most objects come back with just that. For the others, each remedy is only applied where it's still needed.
    try:
        if changed := _count_changes(value, plain, shape, names):
            _describe_fields(value, stored, list(changed), shape, is_thorough=True)
            changed = _count_changes(value, plain, shape, names)
        if changed:
            left = _count_changes(value, plain, {**shape, "raw": list(changed)}, names)
            if raw := [name for name in changed if left.get(name, 0) < changed[name]]:
                shape["raw"] = raw
    except InvalidInput:
        # Its reader will get this error, unless it has another class. `find_losses` tells the writer.
        pass
    except TypeError:
        # Without pydantic there's no telling, so assume the worst.
        _describe_fields(value, stored, names, shape, is_thorough=True)
        if hasattr(cls, "__post_init__"):
            shape["raw"] = names
    return shape


def _was_given(value: Any, name: str) -> bool:
    if hasattr(value, "model_fields_set"):
        return name in value.model_fields_set
    return bool(value.__dataclass_fields__[name].init)


def _describe_fields(value: Any, stored: dict[str, Any], names: list[str], shape: Shape, is_thorough: bool) -> None:
    cls: Any = type(value)
    for name in names:
        field = getattr(value, name, None)
        if type(field) in _SCALARS:
            continue
        if part := _describe(field, stored[name], is_thorough, _allows_any_model(list_fields(cls)[name])):
            shape.setdefault("fields", {})[name] = part


def _count_changes(value: object, plain: object, shape: Shape, names: list[str]) -> dict[str, int]:
    """Reads an object back, and returns the number of differences in each field that has any."""
    again = read_with_shape(type(value), "its JSON", plain, shape)
    counts = {name: len(list_changes(getattr(value, name, None), getattr(again, name, None), name)) for name in names}
    return {name: count for name, count in counts.items() if count}


def _allows_any_model(declared: Members) -> bool:
    return any(get_label(cls) == "BaseModel" or _allows_any_model(get_args(cls)) for cls in declared)


def _dump_alone(value: object) -> object:
    try:
        return to_plain(value)
    except (TypeError, ValueError):
        # It may hold a secret, for example. It'll be reported as a loss.
        return None
