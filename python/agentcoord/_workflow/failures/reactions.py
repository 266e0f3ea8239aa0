"""Works out which failures a step reacts to, when it comes after the `except` block that has caught them.

That's all those that the handler has seen, unless the step is in a later round of the failed call's loop.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from types import CodeType, FrameType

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


@dataclass
class _Site:
    """The failures from one place in the handler's main branch."""

    ids: list[str] = field(default_factory=list)
    was_alone: bool = True
    """Whether no other branch had a call open."""
    loops: set[_Loop] = field(default_factory=set)
    """The loops that have begun another round since."""


class Failures:
    """The failures of a run's steps that no step has reacted to yet."""

    def __init__(self) -> None:
        self._sites: dict[Stack, _Site] = {}
        self._in_other_branches: set[str] = set()

    def __bool__(self) -> bool:
        return bool(self._sites or self._in_other_branches)

    def add(self, call: str, frames: list[FrameType] | None, *, was_alone: bool) -> None:
        """`frames` are the main branch's, or `None` in any other."""
        if frames is None:
            self._in_other_branches.add(call)
        else:
            site = self._sites.setdefault(_to_stack(frames), _Site())
            site.ids.append(call)
            site.was_alone &= was_alone
            site.loops.clear()

    def list_reacted(self, frames: list[FrameType] | None) -> list[str]:
        """Returns the IDs of the failures that a step from here would react to."""
        if frames is None:
            # The handler may have started this branch in order to react.
            return [call for site in self._sites.values() if site.was_alone and not site.loops for call in site.ids]

        stack = _to_stack(frames)
        sites = [site for failed, site in self._sites.items() if not _is_later_round(failed, site, stack)]
        held = self._in_other_branches and self._in_other_branches.intersection(_list_held(frames))
        return [*held, *(call for site in sites for call in site.ids)]

    def remove(self, calls: list[str]) -> None:
        self._in_other_branches.difference_update(reacted := set(calls))
        for stack, site in list(self._sites.items()):
            site.ids = [call for call in site.ids if call not in reacted]
            if not site.ids:
                del self._sites[stack]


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
