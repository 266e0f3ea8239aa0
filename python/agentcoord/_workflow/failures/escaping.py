"""Reads from the source whether the exception that's being handled is sure to end the handler."""

from __future__ import annotations

import ast
import builtins
from types import CodeType, FrameType
from typing import Any

from ..stack import list_frames, list_statements, spans


def will_escape(error: BaseException, entry: CodeType | None) -> bool:
    """Returns whether the caller is in a `finally`, or an `except` that raises again, and nothing outside catches.

    If there's no telling, it returns `False`.
    """
    frames, is_complete = list_frames(entry)
    # An exception's traceback starts at the frame that's handling it.
    trace = error.__traceback__
    if not is_complete or trace is None or trace.tb_frame not in frames:
        return False

    for frame in frames[frames.index(trace.tb_frame) :]:
        statements = list_statements(frame.f_code, frame.f_lineno)
        if statements is not None and frame is trace.tb_frame:
            statements = _leave_handling_block(statements, trace.tb_lineno)
        if statements is None or any(_may_stop(node, part, error, frame) for node, part in statements):
            return False
    return True


def _leave_handling_block(statements: list[tuple[Any, str]], raised_at: int) -> list[tuple[Any, str]] | None:
    """Returns the statements that an exception has yet to get out of, or `None` if it may end where it's handled."""
    for depth, (node, part) in reversed(list(enumerate(statements))):
        if part == "handlers" and spans(node.body, raised_at):
            return statements[: depth + 1] if _raises_again(statements[depth + 1][0]) else None
        if part == "finalbody" and node.lineno <= raised_at < node.finalbody[0].lineno:
            return None if _has_jump(node.finalbody) else statements[:depth]
    return None


def _may_stop(node: Any, part: str, error: BaseException, frame: FrameType) -> bool:
    if isinstance(node, ast.With | ast.AsyncWith):
        return part == "body" and any("suppress(" in ast.unparse(item) for item in node.items)
    if not hasattr(node, "finalbody"):
        return False
    if part != "finalbody" and _has_jump(node.finalbody):
        return True

    for clause in node.handlers if part == "body" else ():
        caught = BaseException if clause.type is None else _look_up(clause.type, frame)
        if caught is None or not isinstance(node, ast.Try):
            return True
        if isinstance(error, caught):
            return not _raises_again(clause)
    return False


def _raises_again(clause: ast.ExceptHandler) -> bool:
    *others, last = clause.body
    if not isinstance(last, ast.Raise) or _has_jump(others):
        return False
    return last.exc is None or (isinstance(last.exc, ast.Name) and last.exc.id == clause.name)


def _has_jump(block: list[ast.stmt]) -> bool:
    """Returns whether a block may be left in a way that replaces the exception."""
    nodes = (node for statement in block for node in ast.walk(statement))
    return any(isinstance(node, ast.Return | ast.Break | ast.Continue | ast.Raise) for node in nodes)


def _look_up(expression: ast.expr, frame: FrameType) -> Any:
    """Returns the class or the tuple of classes that an `except` names, or `None`, without running any of its code."""

    def read(node: ast.expr) -> Any:
        if isinstance(node, ast.Tuple):
            return tuple(map(read, node.elts))
        if isinstance(node, ast.Attribute):
            return getattr(read(node.value), node.attr, None)
        scopes = (frame.f_locals, frame.f_globals, vars(builtins))
        return next((scope[node.id] for scope in scopes if isinstance(node, ast.Name) and node.id in scope), None)

    def is_class(value: object) -> bool:
        return all(map(is_class, value)) if isinstance(value, tuple) else isinstance(value, type)

    found = read(expression)
    return found if is_class(found) else None
