"""Stores a shape as whitespace after its value's JSON, with a space or a tab for each bit.

Every JSON parser skips that, so other languages and earlier releases read the same value as before. And since the two
are one text, whatever stores, copies or deletes the value does the same to its shape, without knowing about shapes.
So pass a user's JSON on as text, and don't trim it.
"""

from __future__ import annotations

import json
import zlib
from typing import Any

# `json::strip_shape` in agentcoord-core looks for the same mark. Another format would need another one.
_MARK = "\t \t\t  \t "

_TO_WHITESPACE = str.maketrans("01", " \t")
_TO_BITS = str.maketrans(" \t", "01")

# Raw deflate has no header. Its dictionary is part of the format, so it can never change.
_RAW = -zlib.MAX_WBITS
_DICTIONARY = b'"value":"zone":"],"raw":["}],"order":[0,1,{"items":[{"class":"","unset":["","fields":{"":{"class":"'

_MAX_SHAPE_BYTES = 64 << 20


def encode_trailer(shape: dict[str, Any]) -> str:
    compressor = zlib.compressobj(wbits=_RAW, zdict=_DICTIONARY)
    data = compressor.compress(json.dumps(shape, separators=(",", ":"), default=str).encode()) + compressor.flush()
    return _MARK + f"{int.from_bytes(data, 'big'):0{len(data) * 8}b}".translate(_TO_WHITESPACE)


def replace_shape(text: str, shape: dict[str, Any]) -> str:
    return text.rstrip(" \t") + encode_trailer(shape)


def find_shape(text: str) -> dict[str, Any] | None:
    """Returns the shape at the end of a JSON text, if it has one."""
    trailer = text[len(text.rstrip(" \t")) :]
    if not trailer.startswith(_MARK):
        return None

    bits = trailer.removeprefix(_MARK).translate(_TO_BITS)
    try:
        data = int(bits, 2).to_bytes(len(bits) // 8, "big")
        shape = json.loads(zlib.decompressobj(_RAW, _DICTIONARY).decompress(data, _MAX_SHAPE_BYTES))
    except (ValueError, OverflowError, zlib.error):
        # It's only whitespace after all.
        return None
    return shape if isinstance(shape, dict) else None
