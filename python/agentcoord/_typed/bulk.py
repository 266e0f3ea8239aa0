"""Describes, restores and compares many objects at once, which is much faster than taking them one by one.

Each function works on a *column*: the values that all the objects of a class have in one field. So whatever depends on
the class is decided once. None of this can repair a value or explain a loss. If a value doesn't come back identical,
the caller starts again, object by object.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import chain, cycle, islice
from operator import attrgetter, itemgetter
from typing import Any

from . import providers
from .changes import list_changes, list_parts
from .classes import SEQUENCES, Members, get_class, has_fields, list_fields, list_item_types, select_member
from .plain import SCALARS

Shape = dict[str, Any]
Column = list[Any]

_CONTAINERS = (dict, *SEQUENCES)
_NO_SHAPE: Shape = {}
_get_set_fields = attrgetter("__pydantic_fields_set__")


def describe_in_bulk(value: object) -> tuple[Shape, set[type]]:
    """Returns a shape with only classes and unset fields, and all the types in the value.

    Raises `ValueError` if the value has a cycle, or clearly needs more than that shape.
    """
    describer = _Describer()
    [shape] = describer.describe([value], set(), is_field=False)
    return shape, describer.types


def is_identical(value: object, again: object) -> bool:
    """Unlike `==`, this tells `1` from `True`, a string from an enum's member, and a default from a given value."""
    return _are_identical([value], [again])


def join_item_shapes(items: list[Shape]) -> Shape:
    if not any(items):
        return {}
    by_id = dict(zip(map(id, items), items, strict=True))
    positions: dict[str, int] = {}
    places = {key: positions.setdefault(repr(item), len(positions)) for key, item in by_id.items()}
    distinct = list(dict(zip(places.values(), by_id.values(), strict=True)).values())
    return {"items": distinct, "order": [places[id(item)] for item in items]} if distinct[1:] else {"items": distinct}


def list_unset(value: Any, names: Iterable[str]) -> list[str]:
    if (given := getattr(value, "model_fields_set", None)) is not None:
        return [name for name in names if name not in given]
    return [name for name in names if not value.__dataclass_fields__[name].init]


class _Describer:
    def __init__(self) -> None:
        self.types: set[Any] = set()

    def describe(self, values: Column, enclosing: set[int], is_field: bool) -> list[Shape]:
        """`enclosing` has the IDs of what these values are in. Values that look alike share one shape."""
        types: set[Any] = set(map(type, values))
        self.types |= types
        if types <= SCALARS:
            return [_NO_SHAPE] * len(values)
        if len(types) > 1:
            shapes = {cls: iter(self.describe(_select(values, cls), enclosing, is_field)) for cls in types}
            return [next(shapes[type(value)]) for value in values]

        [cls] = types
        ids = set(map(id, values))
        if not enclosing.isdisjoint(ids):
            raise ValueError("it may contain itself")
        if has_fields(cls):
            return self._describe_objects(values, enclosing | ids)
        if not is_field and cls not in (list, dict):
            raise ValueError("outside a field, a shape has to name each type")

        items = self.describe(_list_items(values), enclosing | ids, is_field) if issubclass(cls, _CONTAINERS) else []
        return _describe_containers(values, items) if any(items) else [_NO_SHAPE] * len(values)

    def _describe_objects(self, values: Column, enclosing: set[int]) -> list[Shape]:
        cls: Any = type(values[0])
        columns = {name: self.describe(_list_field(values, name), enclosing, True) for name in list_fields(cls)}
        columns = {name: shapes for name, shapes in columns.items() if any(shapes)}
        given: Iterable[object] = [()] * len(values)
        if hasattr(cls, "model_fields_set"):
            given = map(tuple, map(_get_set_fields, values))
            # Extra fields have no shapes, but their types count.
            self.describe(_list_field(values, "__pydantic_extra__"), enclosing, True)
        keys = list(zip(given, *(map(id, shapes) for shapes in columns.values()), strict=True))

        shapes: dict[object, Shape] = {}
        for key, position in dict(zip(keys, range(len(keys)), strict=True)).items():
            shapes[key] = {"class": cls.__name__}
            # An SDK's unset fields aren't stored at all.
            if not providers.is_model(cls) and (unset := list_unset(values[position], list_fields(cls))):
                shapes[key]["unset"] = unset
            if fields := {name: parts[position] for name, parts in columns.items() if parts[position]}:
                shapes[key]["fields"] = fields
        return [shapes[key] for key in keys]


def _describe_containers(values: Column, items: list[Shape]) -> list[Shape]:
    by_id = dict(zip(map(id, items), items, strict=True))
    ids = map(id, items)
    keys = [tuple(islice(ids, length)) if length else () for length in map(len, values)]
    joined = {key: join_item_shapes([by_id[item] for item in key]) for key in set(keys)}
    return [joined[key] for key in keys]


def try_restoring(values: Column, declared: Members, stored: Column, shape: Shape) -> bool:
    """Marks fields as unset, in values that have one shape. Returns false if they need anything more than that."""
    if not shape:
        return True
    types: set[Any] = set(map(type, values))
    if len(types) != 1 or not shape.keys() <= {"class", "unset", "fields", "items", "order", "type"}:
        return False

    [cls] = types
    if "class" not in shape:
        return cls in (list, dict) and "items" in shape and _try_restoring_items(values, declared, stored, shape)
    if not has_fields(cls) or select_member(declared, shape["class"]) is not cls:
        return False

    fields = list_fields(cls)
    for name, part in shape.get("fields", {}).items():
        try:
            types_of_field, stored_field = fields[name], list(map(itemgetter(name), stored))
        except (KeyError, TypeError):
            return False
        if not try_restoring(_list_field(values, name), types_of_field, stored_field, part):
            return False

    if "unset" in shape and hasattr(cls, "model_fields_set"):
        for given in map(_get_set_fields, values):
            given.difference_update(shape["unset"])
    return True


def _try_restoring_items(values: Column, declared: Members, stored: Column, shape: Shape) -> bool:
    # In a `TypedDict` or a tuple, each item has its own type.
    if any(get_class(cls) is tuple or hasattr(cls, "__required_keys__") for cls in declared):
        return False
    if set(map(type, stored)) != {type(values[0])} or list(map(len, values)) != list(map(len, stored)):
        return False
    order = shape.get("order", [0])
    if "order" in shape and set(map(len, values)) != {len(order)}:
        return False

    items, stored_items, types = _list_items(values), _list_items(stored), list_item_types(declared, 0, None)
    columns: list[tuple[Column, Column]] = [([], []) for _ in shape["items"]]
    for item, stored_item, index in zip(items, stored_items, cycle(order)):
        columns[index][0].append(item)
        columns[index][1].append(stored_item)
    parts = zip(columns, shape["items"], strict=True)
    return all(try_restoring(column, types, stored_column, part) for (column, stored_column), part in parts)


def _are_identical(before: Column, after: Column) -> bool:
    types: list[Any] = list(map(type, before))
    if types != list(map(type, after)):
        return False
    distinct = set(types)
    if distinct <= SCALARS:
        return before == after
    if len(distinct) > 1:
        return all(_are_identical(_select(before, cls), _select(after, cls)) for cls in distinct)

    [cls] = distinct
    if cls in (list, tuple, dict):
        if list(map(len, before)) != list(map(len, after)):
            return False
        has_same_keys = cls is not dict or _are_identical(list(chain(*before)), list(chain(*after)))
        return has_same_keys and _are_identical(_list_items(before), _list_items(after))
    if not has_fields(cls):
        return not any(map(list_changes, before, after))

    names = list(list_fields(cls))
    if hasattr(cls, "model_fields_set"):
        if list(map(_get_set_fields, before)) != list(map(_get_set_fields, after)):
            return False
        if cls.__private_attributes__:
            return _are_identical(list(map(list_parts, before)), list(map(list_parts, after)))
        names.append("__pydantic_extra__")
    return all(_are_identical(_list_field(before, name), _list_field(after, name)) for name in names)


def _select(values: Column, cls: type) -> Column:
    return [value for value in values if type(value) is cls]


def _list_field(objects: Column, name: str) -> Column:
    return list(map(attrgetter(name), objects))


def _list_items(containers: Column) -> Column:
    """The containers all have one type."""
    return list(chain.from_iterable(map(dict.values, containers) if isinstance(containers[0], dict) else containers))
