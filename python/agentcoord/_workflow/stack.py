"""Finds the handler's own frames on the stack, and the statements that they're in."""

from __future__ import annotations

import functools
import linecache
import sys
import time
from collections.abc import Iterator
from types import CodeType, FrameType
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    import ast

# These only pass calls and exceptions on.
_WRAPPER_PACKAGES = {"agentcoord", "contextlib"}
# How many seconds another thread's coroutine gets to reach its next `await`.
_SUSPENSION_TIME = 1


def list_frames(entry: CodeType | None) -> tuple[list[FrameType], bool]:
    """Lists the frames of the current branch, from the inside out. Also returns whether they lead up to `entry`."""
    frames = []
    frame: FrameType | None = sys._getframe(1)

    while frame is not None and frame.f_code is not entry:
        # Whatever has started the event loop isn't part of this asyncio task.
        if frame.f_globals.get("__name__") in ("asyncio.events", "asyncio.runners"):
            break
        if not _is_wrapper(frame):
            frames.append(frame)
        frame = frame.f_back
    return frames, frame is not None and frame.f_code is entry


def list_waiting_frames(coroutine: object, entry: CodeType | None) -> list[FrameType]:
    """Like `list_frames`, for a coroutine that's waiting."""
    # If it has only just started this thread, it's about to wait for it.
    deadline = time.monotonic() + _SUSPENSION_TIME
    while getattr(coroutine, "cr_running", False) and time.monotonic() < deadline:
        time.sleep(0.001)

    frames: list[FrameType] = []
    while frame := getattr(coroutine, "cr_frame", None) or getattr(coroutine, "gi_frame", None):
        if frame.f_code is entry:
            frames.clear()
        elif not _is_wrapper(frame):
            frames.append(frame)
        coroutine = getattr(coroutine, "cr_await", None) or getattr(coroutine, "gi_yieldfrom", None)
    return frames[::-1]


def _is_wrapper(frame: FrameType) -> bool:
    return str(frame.f_globals.get("__name__")).partition(".")[0] in _WRAPPER_PACKAGES


def list_statements(code: CodeType, line: int) -> list[tuple[ast.AST, str]] | None:
    """Lists a function's statements around a line, from the outside in, each with the part that has the line.

    An `except` clause counts as a statement inside its `try`. Returns `None` if the source isn't available.
    """
    if code.co_name in ("<lambda>", "<listcomp>", "<setcomp>", "<dictcomp>", "<genexpr>"):
        return []
    if (module := _parse(code.co_filename)) is None:
        return None

    path = list(_descend(module, line))
    for depth, (node, _) in reversed(list(enumerate(path))):
        # The file may have changed since it was imported.
        is_named_alike = hasattr(node, "decorator_list") and vars(node)["name"] == code.co_name
        if is_named_alike and _first_line(node) == code.co_firstlineno:
            return path[depth + 1 :]
    return path if code.co_name == "<module>" else None


def spans(nodes: list[ast.stmt], line: int) -> bool:
    return bool(nodes) and nodes[0].lineno <= line <= (nodes[-1].end_lineno or 0)


def _descend(node: ast.AST, line: int) -> Iterator[tuple[ast.AST, str]]:
    for part in ("body", "handlers", "orelse", "finalbody", "cases"):
        for child in getattr(node, part, ()):
            # A `case` has no position of its own.
            if spans([child] if part != "cases" else child.body, line):
                yield node, part
                yield from _descend(child, line)
                return
    yield node, ""


def _first_line(function: Any) -> int:
    return int(min(node.lineno for node in [function, *function.decorator_list]))


@functools.lru_cache(maxsize=64)
def _parse(path: str) -> ast.Module | None:
    import ast  # Importing it up front would slow down startup.

    try:
        lines = linecache.getlines(path)
        return ast.parse("".join(lines)) if lines else None
    except (SyntaxError, ValueError):
        return None
