"""Reads JSON as a type, and then applies its shape, which puts back what JSON has left out.

A shape is a JSON object. All its members are optional:

| Member | Meaning |
|---|---|
| `class` | The name of the value's class. It only ever selects a type that the reader has declared in that place. |
| `unset` | The fields of a model that weren't set, or those that a dataclass's constructor doesn't take. |
| `raw` | The fields that a validator or `__post_init__` would change if it ran again. |
| `fields` | The shapes of an object's fields, by name. |
| `value` | The JSON of a model that its parent has written as `{}`, because the field's type is just `BaseModel`. |
| `undeclared` | The fields of that type that hold a list or an enum all the same, as Gemini's `parsed` may. |
| `items`, `order` | The distinct shapes of a container's items and, if there are several, which one each item has. |
| `keys` | The `items` and `order` of a dictionary's keys, or of a set's members. |
| `zone` | The time zone of a `datetime` or a `time`. |
| `dtype`, `dimensions` | The type of numpy's array or scalar, and an empty array's size along each axis. |
| `type` | In a result, its own type, if the declared one wouldn't restore it. See `inferring`. |
| `standard` | Whether the class is one of `STANDARD_TYPES`, which can come back even where any type is allowed. |
| `floats` | In a step's result, whether all its numbers with a fraction are floats, whose digits needn't be kept. |
| `required` | In a step's result, the types that didn't come back in the first run. |
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from typing import Any, Literal, NoReturn, get_origin
from uuid import UUID
from zoneinfo import ZoneInfo

from ..errors import InvalidInput
from . import arrays, providers
from .bulk import Shape, try_restoring
from .changes import is_pure_json, list_changes, list_key_types, warn_once
from .classes import (
    Members,
    get_class,
    get_label,
    get_stored_fields,
    has_base_model,
    has_fields,
    join_members,
    list_fields,
    list_item_types,
    list_members,
    pair_items,
    replace_items,
    select_member,
)
from .decoding import has_union_rule, read_as
from .encoding import to_plain

STANDARD_TYPES = (bytes, date, datetime, Decimal, time, timedelta, UUID)
"""The types that a program doesn't have to declare."""

_TAG_ADVICE = "give each class in the union a `Literal` field that tells them apart"


def read_with_shape(
    cls: object, name: str, plain: object, shape: Shape | None, hints: Members = (), *, is_exact: bool = False
) -> Any:
    """Like `read_as`, for JSON that has a shape. `cls` may be a union, from which the shape selects a member.

    `hints` are the types to choose from for a field that's only declared as `BaseModel`. Outside an object's fields,
    a type such as `dict` asks for JSON, unless `is_exact` says to restore the standard types there too.
    """
    value = _Reader(name, hints, is_exact).read(cls, plain, shape) if shape else read_as(cls, name, plain)
    guess = next(_find_guesses(value, list_members(cls), plain, shape or {}), None)
    if guess and not has_union_rule(cls):
        _refuse(name, f"doesn't name its class, and fits {guess}", _TAG_ADVICE)
    return value


def list_item_shapes(shape: Shape, count: int) -> list[Shape]:
    """Returns the shape of each item in a container."""
    order = shape.get("order", [0] * count)
    return [shape["items"][index] for index in order] if "items" in shape and len(order) == count else [{}] * count


def pair_keys(value: Any, plain: Any) -> list[tuple[Any, Any]]:
    """Returns each key of a dictionary, or member of a set, with its JSON, or nothing if they don't line up."""
    if isinstance(value, set | frozenset):
        with suppress(TypeError):
            members = sorted(value, key=lambda member: repr(to_plain(member)))
            return list(zip(members, plain, strict=True)) if list(map(to_plain, members)) == plain else []
    pairs = pair_items(value, plain) if isinstance(value, dict) else []
    return list(zip(value, plain, strict=True)) if pairs else []


def find_other_class(old: Shape, new: Shape) -> tuple[str, str] | None:
    """Compares the shapes of two values that have the same JSON. Returns the first pair of classes that differ."""
    before, after = (shape.get("class", "").partition("[")[0] for shape in (old, new))
    if before and after and before != after:
        return before, after

    count = max(len(shape.get("order", [0])) for shape in (old, new))
    pairs = [(part, new.get("fields", {}).get(name, {})) for name, part in old.get("fields", {}).items()]
    pairs += zip(list_item_shapes(old, count), list_item_shapes(new, count), strict=True)
    return next(filter(None, (find_other_class(*pair) for pair in pairs if all(pair))), None)


class _Reader:
    def __init__(self, name: str, hints: Members, is_exact: bool) -> None:
        self._name = name
        self._hints = hints
        self._is_exact = is_exact

    def read(self, cls: object, plain: object, shape: Shape) -> Any:
        return self._restore(self._validate(cls, plain, shape), list_members(cls), plain, shape)

    def _validate(self, cls: object, plain: object, shape: Shape) -> Any:
        try:
            return read_as(cls, self._name, plain)
        except InvalidInput:
            # pydantic doesn't validate defaults, so a validator may never have seen one, such as `None`.
            with suppress(InvalidInput):
                return read_as(cls, self._name, _drop_unset(plain, shape))
            raise

    def _restore(self, value: Any, declared: Members, plain: Any, shape: Shape) -> Any:
        if try_restoring([value], declared, [plain], shape):
            return value
        if "dtype" in shape and self._is_exact:
            return arrays.rebuild(plain, shape)

        plain = shape.get("value", plain)
        cls = select_member(declared, shape["class"]) if "class" in shape else None
        if cls is not None:
            if "value" in shape or _needs_reading(value, cls, declared):
                value = self._read_member(value, cls, plain, shape)
        elif "standard" in shape and self._is_exact and (not declared or Any in declared or object in declared):
            value = self._read_member(value, select_member(STANDARD_TYPES, shape["class"]) or Any, plain, shape)
        elif "class" in shape and has_base_model(declared) and isinstance(plain, dict):
            # pydantic has made an empty `BaseModel` of it, which is of no use to anyone.
            return self._read_undeclared(plain, shape)
        elif "class" in shape and has_fields(type(value)) and not providers.is_model(type(value)):
            _check_class(self._name, shape["class"].partition("[")[0], value, declared, plain, self._is_exact)

        if "keys" in shape:
            value = self._restore_keys(value, declared, plain, shape["keys"])
        if has_fields(type(value)):
            reader = self if self._is_exact else _Reader(self._name, self._hints, is_exact=True)
            reader._restore_fields(value, cls, plain, shape)
        elif "items" in shape:
            return self._restore_items(value, declared, plain, shape)
        elif "zone" in shape and (isinstance(value, time) or (isinstance(value, datetime) and value.tzinfo)):
            return self._restore_zone(value, shape["zone"])
        return value

    def _read_undeclared(self, plain: object, shape: Shape) -> Any:
        cls = select_member(self._hints, shape.get("class", "list"))
        return read_as(Any, self._name, plain) if cls is None else self.read(cls, plain, shape)

    def _read_member(self, value: Any, cls: object, plain: object, shape: Shape) -> Any:
        """Reads a value again, because pydantic has chosen another member of a union."""
        try:
            return self._validate(cls, plain, shape)
        except (InvalidInput, TypeError):
            # Acting on a debit as though it were a credit would be worse than failing.
            if has_fields(get_class(cls)):
                raise
            return value

    def _restore_fields(self, value: Any, cls: object, plain: object, shape: Shape) -> None:
        stored = get_stored_fields(type(value), plain)
        # A generic dataclass's instances don't know its type arguments.
        fields = list_fields(cls if get_origin(cls) is type(value) else type(value))
        parts = shape.get("fields", {})
        raw, undeclared = shape.get("raw", []), shape.get("undeclared", [])
        written, label = shape.get("class", "").partition("[")[0], get_label(type(value))
        if written != label:
            undeclared = []

        for name in {*raw, *undeclared, *parts} & fields.keys() & stored.keys():
            field, part = getattr(value, name, None), parts.get(name, {})
            if name in raw:
                validated, field = field, self._read_raw(field, fields[name], stored[name], part)
                # It has probably been renamed. But it may be another class, whose validator has yet to run.
                if written != label and list_changes(validated, field, name):
                    warn_once(f"`{label}.{name}` keeps the value that {written} stored, instead of converting it again")
            if name in undeclared:
                field = self._read_undeclared(stored[name], part)
            else:
                field = self._restore(field, fields[name], stored[name], part)
            # This skips `validate_assignment` and `frozen`.
            object.__setattr__(value, name, field)

        if (given := getattr(value, "model_fields_set", None)) is not None:
            given.update(undeclared)
            given.difference_update(shape.get("unset", ()))

    def _read_raw(self, validated: object, declared: Members, plain: object, shape: Shape) -> object:
        if plain is None and not shape:
            return None
        try:
            return self._validate(join_members(declared), plain, shape)
        except (InvalidInput, TypeError):
            # A deploy may have changed the field's type, and then its validator knows best.
            return validated

    def _restore_items(self, value: Any, declared: Members, plain: object, shape: Shape) -> Any:
        pairs = pair_items(value, plain)
        if not pairs:
            return value

        items = []
        has_keyed_types = any(isinstance(cls, type) or get_class(cls) is tuple for cls in declared)
        types = list_item_types(declared, 0, None)
        for position, part in enumerate(list_item_shapes(shape, len(pairs))):
            key, item, stored = pairs[position]
            if part and has_keyed_types:
                types = list_item_types(declared, position, key)
            items.append(self._restore(item, types, stored, part) if part else item)
        return replace_items(value, items)

    def _restore_keys(self, value: Any, declared: Members, plain: object, shape: Shape) -> Any:
        pairs, types = pair_keys(value, plain), list_key_types(lambda: declared)
        parts = zip(pairs, list_item_shapes(shape, len(pairs)), strict=True)
        keys = [self._restore(key, types, stored, part) for (key, stored), part in parts]
        if not keys:
            return value
        if not isinstance(value, dict):
            return type(value)(keys)

        items = dict(zip(keys, value.values(), strict=True))
        value.clear()
        value.update(items)
        return value

    def _restore_zone(self, value: datetime | time, zone: str) -> datetime | time:
        try:
            if isinstance(value, time):
                return value.replace(tzinfo=ZoneInfo(zone))
            return value.astimezone(ZoneInfo(zone))
        except (LookupError, ValueError, OverflowError):
            warn_once(f"the time zone {zone!r} comes back as a fixed offset; run `pip install tzdata`")
            return value


def _check_class(name: str, written: str, value: Any, declared: Members, plain: object, is_compared: bool) -> None:
    """A reader may have its own class for the JSON, so another name is only suspect in a union, or for a subclass.

    `is_compared` says that the writer reads this part back, and deals with any subclass that it finds there.
    """
    cls: Any = type(value)
    label, fields, stored = get_label(cls), list_fields(cls), get_stored_fields(cls, plain)
    classes = [other for other in declared if has_fields(get_class(other))]

    if written == label:
        if _list_rivals(value, tuple(other for other in classes if get_label(other) == written), plain):
            _refuse(name, f"has a {written}, which fits several classes of that name", _TAG_ADVICE)
    elif _has_subclass(cls, written):
        lost = sorted(stored.keys() - fields.keys() - (getattr(value, "model_extra", None) or {}).keys())
        if lost or not is_compared:
            without = f" without `{'`, `'.join(lost)}`" if lost else ""
            problem = f"has a {written}, which would come back as a {label}{without}"
            _refuse(name, problem, f"add it to the type, as in `{label} | {written}`")
    elif len(classes) > 1:
        # A tag identifies a class even after it has been renamed.
        origins: set[object] = {get_origin(member) for field in fields.keys() & stored for member in fields[field]}
        if Literal not in origins or _list_rivals(value, declared, plain):
            _refuse(name, f"has a {written}, which isn't in the union that it's read as", "add that class to the union")


def _find_guesses(value: object, declared: Members, plain: object, shape: Shape) -> Iterator[str]:
    """Looks for objects that were stored without a class, although their JSON fits several classes of a union."""
    cls: Any = type(value)
    if (has_fields(cls) and "class" in shape) or is_pure_json(value) or providers.is_model(cls):
        return
    if not has_fields(cls):
        pairs = pair_items(value, plain)
        for position, part in enumerate(list_item_shapes(shape, len(pairs))):
            key, item, stored = pairs[position]
            # Looking up the types is slow, and most items have a class.
            if "class" not in part:
                yield from _find_guesses(item, list_item_types(declared, position, key), stored, part)
        return

    if rivals := _list_rivals(value, declared, plain):
        yield " as well as ".join([get_label(cls), *rivals])
    fields, stored = list_fields(cls), get_stored_fields(cls, plain)
    for name in fields.keys() & stored.keys():
        yield from _find_guesses(getattr(value, name, None), fields[name], stored[name], {})


def _list_rivals(value: object, declared: Members, plain: object) -> list[str]:
    """Returns the other classes that an object's JSON fits just as well."""
    cls: Any = type(value)
    names = list_fields(cls).keys() & get_stored_fields(cls, plain).keys()
    others = [other for other in declared if has_fields(get_class(other)) and not isinstance(value, get_class(other))]
    # A class that would ignore some of these fields is a worse fit, and pydantic knows that.
    return [get_label(other) for other in others if names <= list_fields(other).keys() and _fits(other, plain)]


def _refuse(name: str, problem: str, advice: str) -> NoReturn:
    allowed = "a class that its reader can identify"
    raise InvalidInput(f"{name} {problem}; {advice}", field=name, given="another class", allowed=allowed)


def _fits(cls: object, plain: object) -> bool:
    try:
        read_as(cls, "its JSON", plain)
    except (InvalidInput, TypeError):
        return False
    return True


def _has_subclass(cls: type, label: str) -> bool:
    subclasses: list[type] = cls.__subclasses__()
    return any(get_label(subclass) == label or _has_subclass(subclass, label) for subclass in subclasses)


def _needs_reading(value: object, cls: object, declared: Members) -> bool:
    # Without a union there was nothing to choose, and a validator may have a reason to return another class.
    if value is not None and sum(member is not type(None) for member in declared) < 2:
        return False
    # A generic model's class includes its type arguments, but the SDKs leave those to the caller.
    if isinstance(cls, type) and has_fields(cls) and not providers.is_model(cls):
        return type(value) is not cls
    return get_class(type(value)) is not get_class(cls)


def _drop_unset(plain: Any, shape: Shape) -> object:
    if "items" in shape and isinstance(plain, list):
        return list(map(_drop_unset, plain, list_item_shapes(shape, len(plain))))
    if "items" in shape and isinstance(plain, dict):
        return dict(zip(plain, map(_drop_unset, plain.values(), list_item_shapes(shape, len(plain))), strict=True))

    parts = shape.get("fields", {})
    if "root" in parts and not (isinstance(plain, dict) and "root" in plain):
        return _drop_unset(plain, parts["root"])
    if isinstance(plain, dict):
        dropped = {*shape.get("unset", ()), *shape.get("undeclared", ())}
        return {name: _drop_unset(plain[name], parts.get(name, {})) for name in plain if name not in dropped}
    return plain
