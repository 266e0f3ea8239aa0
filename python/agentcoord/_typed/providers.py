"""Takes apart and rebuilds the responses of Anthropic's and OpenAI's SDKs, without importing either.

These are pydantic models, but the SDKs don't validate them, since a server may omit fields or add new kinds of content.
Validating them here would refuse answers that have been paid for.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import Any

_PACKAGES = ("anthropic", "openai")

# The fields in which `parse` puts an instance of the caller's own class.
_OUTPUT_FIELDS = {"parsed", "parsed_output"}

# This is public, despite its name.
_REQUEST_ID = "_request_id"


def is_from_sdk(item: object) -> bool:
    return str(getattr(item, "__module__", "")).partition(".")[0] in _PACKAGES


def is_model(cls: object) -> bool:
    return isinstance(cls, type) and is_from_sdk(cls) and hasattr(cls, "model_fields")


def is_page(cls: type) -> bool:
    return is_model(cls) and hasattr(cls, "has_next_page")


def will_stream(function: object, kwargs: Mapping[str, object]) -> bool:
    return kwargs.get("stream") is True and is_from_sdk(function)


def get_fields(model: Any) -> dict[str, object]:
    """Returns only the fields that were set, because the APIs refuse some nulls when a message is sent back."""
    declared = type(model).model_fields.items()
    fields = {field.alias or name: getattr(model, name) for name, field in declared if name in model.model_fields_set}
    fields.update(model.model_extra or {})
    if hasattr(model, _REQUEST_ID):
        fields[_REQUEST_ID] = getattr(model, _REQUEST_ID)
    return fields


def can_rebuild(cls: Any, plain: object) -> bool:
    return is_model(cls) and isinstance(plain, dict) and not plain.keys().isdisjoint(cls.model_fields)


def rebuild(cls: Any, fields: Any, read_output: Callable[[object, object], object]) -> object:
    """Builds a response as its SDK does. `read_output` converts structured output to the type argument of `cls`."""
    generic = cls.__pydantic_generic_metadata__
    model = (generic["origin"] or cls).model_construct(**{key: fields[key] for key in fields if key != _REQUEST_ID})
    if _REQUEST_ID in fields:
        setattr(model, _REQUEST_ID, fields[_REQUEST_ID])

    if generic["args"]:
        for part in _find_models(model):
            for name in _OUTPUT_FIELDS & part.model_fields_set:
                if (output := getattr(part, name)) is not None:
                    setattr(part, name, read_output(generic["args"][0], output))
    return model


def list_outputs(models: list[Any]) -> list[object]:
    """Returns the structured output in these responses."""
    return [getattr(part, name) for part in _find_models(models) for name in _OUTPUT_FIELDS & part.model_fields_set]


def _find_models(value: object) -> Iterator[Any]:
    if isinstance(value, list):
        for item in value:
            yield from _find_models(item)
    elif is_model(type(value)):
        yield from _find_models(list(vars(value).values()))
        yield value
