"""Takes apart and rebuilds numpy's arrays and scalars, without importing numpy until one is read."""

from __future__ import annotations

from importlib import import_module
from typing import Any

# Booleans, signed and unsigned integers, floats and strings.
_JSON_KINDS = "biufU"


def is_numpy(cls: Any) -> bool:
    return bool(cls.__module__ == "numpy" and hasattr(cls, "tolist"))


def convert(array: Any) -> object:
    is_long_double = array.dtype.char == "g"
    if array.dtype.kind not in _JSON_KINDS or is_long_double:
        raise TypeError(f"numpy's {array.dtype.name} isn't JSON serializable; convert it to numbers or strings")
    return array.tolist()


def describe(array: Any) -> dict[str, Any]:
    shape = {"class": type(array).__name__, "dtype": array.dtype.str}
    return shape if array.size else {**shape, "dimensions": list(array.shape)}


def rebuild(plain: object, shape: dict[str, Any]) -> object:
    try:
        array = import_module("numpy").array(plain, dtype=shape["dtype"])
    except ImportError:
        raise TypeError(f"reading a {shape['class']} needs numpy; run `pip install numpy`") from None
    return array.reshape(shape.get("dimensions", array.shape)) if shape["class"] == "ndarray" else array[()]
