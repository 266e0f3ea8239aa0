"""Reads signatures and annotations. No other module does, because reading one can evaluate it.

An annotation may name a class that's defined later, or only imported for type checkers. Since Python 3.14, that needs
no quotes. So each one is evaluated alone, and only once its type is needed.
"""

from __future__ import annotations

import functools
import inspect
import sys
from collections.abc import Callable
from contextlib import suppress
from types import SimpleNamespace
from typing import Any, get_type_hints

if sys.version_info >= (3, 14):
    from annotationlib import Format, get_annotations

    _get_annotations = functools.partial(get_annotations, format=Format.FORWARDREF)
    _get_signature = functools.partial(inspect.signature, annotation_format=Format.FORWARDREF)
else:
    _get_annotations = inspect.get_annotations
    _get_signature = inspect.signature


def read_signature(function: Callable[..., object]) -> inspect.Signature:
    """Returns a function's parameters, even if their types don't exist at run time."""
    return _get_signature(function)


def accepts(function: Callable[..., object], arguments: list[str]) -> bool:
    """Returns whether a function can be called with this many positional arguments."""
    try:
        read_signature(function).bind(*arguments)
    except TypeError:
        return False
    return True


def unwrap_partial(function: Any) -> Any:
    """Returns what a `functools.partial` calls, or else the function itself."""
    return unwrap_partial(function.func) if isinstance(function, functools.partial) else function


def evaluate_annotation(function: Any, name: str) -> object:
    """Returns the type of a parameter, or of the result if `name` is `"return"`. Without an annotation, it's `Any`."""
    function = unwrap_partial(function)
    owner = getattr(function, "__self__", function)
    function = unwrap_partial(inspect.unwrap(function))
    if not inspect.isroutine(function):
        function = inspect.unwrap(function.__call__)

    annotations = _get_annotations(function)
    if name not in annotations:
        return Any

    # If the function creates an instance of a local class, that class is in its closure.
    names = {variable.__name__: variable for variable in getattr(function, "__type_params__", ())}
    names.update(inspect.getclosurevars(function).nonlocals)

    # The other annotations are left out, so it doesn't matter whether they can be resolved.
    only_one = SimpleNamespace(__annotations__={name: annotations[name]})
    declared = get_type_hints(only_one, getattr(function, "__globals__", {}), names, include_extras=True)[name]
    if repr(declared) in ("typing.Self", "typing_extensions.Self"):
        return owner if isinstance(owner, type) else type(owner)
    return declared


def read_hints(owner: object) -> dict[str, Any]:
    """Returns the types of a class's fields, or nothing if they can't be resolved."""
    # An annotation can be any expression, and may name a local class.
    with suppress(Exception):
        # In Python 3.10, `Required` and `NotRequired` come from this package, and only it can see through them.
        if sys.version_info < (3, 11) and (extensions := sys.modules.get("typing_extensions")):
            return dict(extensions.get_type_hints(owner))
        return get_type_hints(owner)
    return {}
