"""Reads plain values as the type that the program asks for, using pydantic."""

from __future__ import annotations

import base64
import functools
import json
import traceback
from typing import TYPE_CHECKING, Any, get_origin

from ..errors import InvalidInput
from . import providers
from .encoding import BYTES_KEY
from .iterables import adapt_schema, settle
from .plain import SCALARS

if TYPE_CHECKING:
    from pydantic import TypeAdapter

_MIN_PYDANTIC = (2, 11)
_MAX_PROBLEMS = 3


def check_type(cls: object) -> None:
    """Raises `TypeError` if nothing can be read as `cls`. Call this before doing any work to get a value."""
    if not providers.is_model(cls):
        _get_adapter(cls)


def build_schema(cls: object) -> str | None:
    """Returns a type's JSON Schema, if it has one. Like `check_type`, this raises `TypeError` for an unusable type."""
    check_type(cls)
    try:
        return json.dumps(_get_adapter(cls)[0].json_schema(by_alias=False), allow_nan=False)
    except Exception:
        # It only helps people to fill in a form, and a type's own code can raise anything.
        return None


def read_as(cls: object, name: str, plain: object) -> Any:
    """Converts decoded JSON, which errors refer to as `name`. Raises `InvalidInput` if it doesn't fit."""
    if providers.can_rebuild(cls, plain):
        return providers.rebuild(cls, plain, lambda output_type, output: read_as(output_type, name, output))

    adapter, needs_settling = _get_adapter(cls)
    try:
        value = adapter.validate_python(_restore_bytes(plain), strict=False, by_alias=True, by_name=True)
        return settle(value, plain) if needs_settling else value
    except Exception as error:
        allowed = _describe_type(cls)
        message = f"{name} doesn't fit {allowed} ({_describe_problems(error)})"
        raise InvalidInput(message, field=name, given=type(plain).__name__, allowed=allowed) from None


def has_union_rule(cls: object) -> bool:
    """Returns whether a type has its own way to choose from a union: a discriminator function, or a fixed order."""

    def search(schema: object) -> bool:
        if not isinstance(schema, dict):
            return isinstance(schema, list | tuple) and any(map(search, schema))
        has_rule = callable(schema.get("discriminator")) or schema.get("mode") == "left_to_right"
        return has_rule or any(map(search, schema.values()))

    return search(_get_adapter(cls)[0].core_schema)


def _get_adapter(cls: Any) -> tuple[TypeAdapter[Any], bool]:
    try:
        hash(cls)
    except TypeError:
        return _build_adapter.__wrapped__(cls, _describe_type(cls))
    return _build_adapter(cls, _describe_type(cls))


# The description is part of the key because `A | B` equals `B | A`, but pydantic prefers the first member.
@functools.lru_cache(maxsize=256)
def _build_adapter(cls: Any, description: str) -> tuple[TypeAdapter[Any], bool]:
    """Also returns whether the values that it reads have to go through `settle`."""
    if isinstance(cls, str | dict):
        # pydantic would take these for a forward reference and a schema.
        raise TypeError(f"cls must be a type, such as a dataclass, not {type(cls).__name__}")
    if not has_pydantic():
        raise TypeError(f"reading {description} needs pydantic 2.11 or later; run `pip install --upgrade pydantic`")

    from pydantic import TypeAdapter
    from pydantic_core import SchemaValidator

    try:
        adapter: TypeAdapter[Any] = TypeAdapter(cls)
        # An undefined name in an annotation would otherwise go unnoticed until the first value.
        adapter.rebuild()
    except Exception as error:
        reason = str(error).partition("\n")[0].partition(". ")[0]
        raise TypeError(f"cls must be a type that pydantic supports, not {description} ({reason})") from None

    kinds: set[str] = set()
    schema = adapt_schema(adapter.core_schema, kinds)
    if needs_settling := not kinds.isdisjoint({"typed-dict", "generator"}):
        adapter.validator = SchemaValidator(schema)
    return adapter, needs_settling


def has_pydantic() -> bool:
    try:
        from pydantic import VERSION
    except ImportError:
        return False
    return tuple(map(int, VERSION.split(".")[:2])) >= _MIN_PYDANTIC


def _restore_bytes(plain: object) -> object:
    if isinstance(plain, list):
        return [item if type(item) in SCALARS else _restore_bytes(item) for item in plain]
    if not isinstance(plain, dict):
        return plain
    if len(plain) == 1 and BYTES_KEY in plain:
        return base64.b64decode(plain[BYTES_KEY])
    return {key: item if type(item) in SCALARS else _restore_bytes(item) for key, item in plain.items()}


def _describe_type(cls: object) -> str:
    return cls.__name__ if isinstance(cls, type) and not get_origin(cls) else repr(cls)


def _describe_problems(error: Exception) -> str:
    """Leaves out the values that pydantic would quote, because the audit log keeps a task's error forever."""
    from pydantic import ValidationError

    if not isinstance(error, ValidationError):
        return repr(error) + _name_validator(error)
    problems = [(".".join(map(str, problem["loc"])), problem["msg"]) for problem in error.errors()[:_MAX_PROBLEMS]]
    return "; ".join(f"{place}: {message}" if place else message for place, message in problems)


def _name_validator(error: Exception) -> str:
    """pydantic doesn't say which field it was reading when a validator raises an unexpected exception."""
    for frame, line in traceback.walk_tb(error.__traceback__):
        module = frame.f_globals.get("__name__", "")
        if module.partition(".")[0] not in ("agentcoord", "pydantic"):
            return f" in {frame.f_code.co_name}, at line {line} of {module}"
    return ""
