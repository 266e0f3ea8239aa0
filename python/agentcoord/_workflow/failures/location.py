"""Finds the line of a program that an exception comes from."""

from __future__ import annotations

import os
import traceback

_PACKAGE = os.path.dirname(os.path.dirname(os.path.dirname(__file__))) + os.sep
_STANDARD_LIBRARY = os.path.dirname(traceback.__file__) + os.sep


def locate(error: BaseException) -> str | None:
    """Returns the innermost line of the program itself, rather than of a library, as in `billing.py:42`."""
    lines = [(frame.f_code.co_filename, line) for frame, line in traceback.walk_tb(error.__traceback__)]
    lines = [(path, line) for path, line in lines if not path.startswith(_PACKAGE)]
    if not lines:
        return None

    # A program may be installed like a library, in which case it's recognized by its handler's folder.
    program = os.path.dirname(lines[0][0])
    own = [(path, line) for path, line in lines if os.path.dirname(path) == program or not _is_library(path)]
    path, line = own[-1]
    return f"{path}:{line}"


def _is_library(path: str) -> bool:
    return path.startswith((_STANDARD_LIBRARY, "<")) or "site-packages" in path or "dist-packages" in path
