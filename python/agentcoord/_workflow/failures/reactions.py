"""Works out which failures a step reacts to, when it comes after the `except` block that has caught them.

That's all those that the handler has seen, unless the step is in a later round of the failed call's loop.
"""

from __future__ import annotations

import sys
from contextlib import suppress
from dataclasses import dataclass, field
from types import CodeType, FrameType
from typing import Any, NamedTuple
from weakref import WeakSet

from ..stack import list_statements
from .causes import find_causes

# Each frame's function and line, from the outside in.
Stack = tuple[tuple[CodeType, int], ...]


@dataclass(frozen=True)
class _Loop:
    callers: Stack
    code: CodeType
    lines: range

    def contains(self, stack: Stack) -> bool:
        depth = len(self.callers)
        is_here = len(stack) > depth and stack[depth][0] is self.code and stack[depth][1] in self.lines
        return is_here and stack[:depth] == self.callers


class Position(NamedTuple):
    """Where the handler is when one of its branches makes a step."""

    frames: list[FrameType]
    """Those of its main branch. There are none if that's in another thread."""
    is_main: bool
    """Whether the main branch is making the step itself."""


@dataclass
class _Site:
    """The failures that came while the main branch was in one place."""

    older_tasks: WeakSet[object]
    """The asyncio tasks that existed by then, which can't have been started in order to react."""
    ids: list[str] = field(default_factory=list)
    loops: set[_Loop] = field(default_factory=set)
    """The loops that have begun another round since."""


class Failures:
    """The failures of a run's steps that no step has reacted to yet."""

    def __init__(self) -> None:
        # By the main branch's stack, and whether the failure was its own.
        self._sites: dict[tuple[Stack, bool], _Site] = {}

    def __bool__(self) -> bool:
        return bool(self._sites)

    def add(self, call: str, position: Position) -> None:
        key = (_to_stack(position.frames), position.is_main)
        site = self._sites.get(key) or self._sites.setdefault(key, _Site(WeakSet(_ask_asyncio("all_tasks") or ())))
        site.ids.append(call)
        site.loops = set()

    def list_reacted(self, position: Position) -> list[str]:
        """Returns the IDs of the failures that a step would react to."""
        stack = _to_stack(position.frames)
        branch = None if position.is_main else _ask_asyncio("current_task")
        reacted = []

        for (failed, was_main), site in list(self._sites.items()):
            if not stack or branch in site.older_tasks or _is_later_round(failed, site, stack):
                continue
            # The handler may not have heard of another branch's failure yet.
            if was_main or (not position.is_main and _is_handling(stack)):
                reacted += site.ids
            else:
                reacted += set(site.ids).intersection(_list_held(position.frames))
        return reacted

    def remove(self, calls: list[str]) -> None:
        reacted = set(calls)
        for key, site in list(self._sites.items()):
            site.ids = [call for call in site.ids if call not in reacted]
            if not site.ids:
                self._sites.pop(key, None)


def _ask_asyncio(function: str) -> Any:
    """Returns `None` outside an event loop. Importing asyncio just to ask would slow down blocking programs."""
    with suppress(KeyError, RuntimeError):
        return getattr(sys.modules["asyncio"], function)()
    return None


def _is_handling(stack: Stack) -> bool:
    parts = (part for code, line in stack for _, part in list_statements(code, line) or ())
    return any(part in ("handlers", "finalbody") for part in parts)


def _to_stack(frames: list[FrameType]) -> Stack:
    return tuple((frame.f_code, frame.f_lineno) for frame in reversed(frames))


def _is_later_round(failed: Stack, site: _Site, stack: Stack) -> bool:
    """Also records the loop that has come round, if the step shows that."""
    if any(loop.contains(stack) for loop in site.loops):
        return True

    # Only a loop can bring the handler back to the same line, or to an earlier one.
    first_difference = next(((old, new) for old, new in zip(failed, stack, strict=False) if old != new), None)
    if first_difference is not None:
        (old_code, old_line), (new_code, new_line) = first_difference
        if old_code is new_code and new_line > old_line:
            return False

    if loop := next((loop for loop in _list_loops(failed) if loop.contains(stack)), None):
        site.loops.add(loop)
    return loop is not None or failed == stack


def _list_loops(stack: Stack) -> list[_Loop]:
    """Lists the loops that a call is in, from the inside out."""
    loops = []
    for depth, (code, line) in enumerate(stack):
        if code.co_name in ("<listcomp>", "<setcomp>", "<dictcomp>", "<genexpr>"):
            loops.append(_Loop(stack[:depth], code, range(1 << 31)))

        for node, part in list_statements(code, line) or ():
            kinds = {type(node).__name__, type(getattr(node, "value", None)).__name__}
            # Since Python 3.12, a comprehension has no frame of its own.
            if kinds & {"For", "AsyncFor", "While", "ListComp", "SetComp", "DictComp"} and part != "orelse":
                loops.append(_Loop(stack[:depth], code, range(vars(node)["lineno"], vars(node)["end_lineno"] + 1)))
    return loops[::-1]


def _list_held(frames: list[FrameType]) -> list[str]:
    """Lists the causes of the exceptions in the handler's variables, such as the results of a `gather`."""
    values = [value for frame in frames for value in frame.f_locals.values()]
    values += [item for value in values if type(value) in (list, tuple) for item in value]
    values += [item for value in values if type(value) is dict for item in value.values()]
    return [cause for value in values if issubclass(type(value), BaseException) for cause in find_causes(value)]
