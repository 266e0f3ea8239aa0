"""Works out which type a call returns, without making it."""

from __future__ import annotations

import functools
import sys
from collections.abc import Awaitable, Coroutine, Sequence
from types import UnionType
from typing import Any, TypeVar, Union, get_args, get_origin

from ..._typed.annotations import evaluate_annotation
from ..._typed.classes import has_fields


def find_return_type(function: Any, arguments: Sequence[object]) -> object:
    """Returns `Any` if the function doesn't declare a type, or if that type can't be resolved at run time."""
    if isinstance(function, functools.partial):
        return find_return_type(function.func, [*function.args, *function.keywords.values(), *arguments])
    # Importing asyncio just to ask would slow down blocking programs.
    if arguments and function is getattr(sys.modules.get("asyncio"), "to_thread", None):
        return find_return_type(arguments[0], arguments[1:])
    if _is_type(function):
        return function

    try:
        declared = evaluate_annotation(function, "return")
        if get_origin(declared) in (Awaitable, Coroutine):
            declared = get_args(declared)[-1]
        return _fill_in_type_variable(declared, arguments)
    except Exception:
        # An annotation can be any expression, and its names may only be imported for type checkers.
        return Any


def list_members(cls: object) -> tuple[object, ...]:
    """Returns the members of a union, or else the type itself."""
    return get_args(cls) if get_origin(cls) in (Union, UnionType) else (cls,)


def list_type_arguments(arguments: Sequence[object]) -> tuple[object, ...]:
    """Returns the types among a call's arguments and their parts, as in Gemini's `config={"response_schema": City}`."""
    parts = list(arguments)
    for argument in arguments:
        if isinstance(argument, dict):
            parts += argument.values()
        elif has_fields(type(argument)):
            parts += getattr(argument, "__dict__", {}).values()
    return tuple(filter(_is_type, parts))


def _is_type(value: object) -> bool:
    return isinstance(value, type) or get_origin(value) is not None


def _fill_in_type_variable(declared: Any, arguments: Sequence[object]) -> object:
    """Handles functions like `ask(prompt, format: type[T]) -> Reply[T]`, if exactly one argument is a type."""
    types = list(filter(_is_type, arguments))
    if isinstance(declared, TypeVar):
        return types[0] if len(types) == 1 else Any
    if len(types) != 1:
        return declared

    # OpenAI's `responses.parse` only has the variable in its overloads, and `Any` in its implementation.
    generic = getattr(declared, "__pydantic_generic_metadata__", {})
    if generic.get("args") == (Any,):
        return generic["origin"][types[0]]

    variables = generic.get("parameters", getattr(declared, "__parameters__", ()))
    return declared[types[0]] if len(variables) == 1 else declared
