"""Saves what has changed in an agent's `deps` or `context` by the end of each step, and restores that in a replay.

A *record* of the changes is a step inside that step, where earlier releases never look. It only counts if the step
around it has been saved too, or has a failure to replay.
"""

from __future__ import annotations

import shlex
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any, NoReturn
from weakref import WeakKeyDictionary

from .. import _json, _native
from .._workflow.steps import is_failure
from ..aio import Task
from ._edits import Edit, apply_edit, take_edits
from ._names import CHANGES, END, is_milestone
from ._snapshots import Watcher
from ._trail import Trail

# The number of each task's latest record. A run can't count its own, since a handler may try it again under its name.
_counts: WeakKeyDictionary[_native.Task, int] = WeakKeyDictionary()


class Changes:
    def __init__(self, task: Task, prefix: str) -> None:
        self._task = task
        self._prefix = prefix
        self._watcher = Watcher()
        self._trail = Trail({}, ())
        _counts.setdefault(task._task, 0)
        # The last record of each step, in the order in which they were saved, and the ones that are yet to be restored.
        self._records: dict[str, dict[str, Any]] = {}
        self._pending: list[str] = []
        # The steps that have started and aren't saved, each with the others that may share its changes.
        self._running: dict[str, set[str]] = {}
        self._unsaved: list[Edit] = []
        self.needs_hooks = False
        """Whether a hook has made a change that only running it again can restore."""

    def watch(self, deps: object, trail: Trail) -> None:
        self._watcher.watch(deps, self._task._task)
        self._trail = trail

        names = [(int(match[1]), match[0]) for match in map(CHANGES.fullmatch, trail.saved) if match]
        for number, name in sorted(names):
            record = _json.decode(self._task._task.peek_result(self._prefix + name))
            _counts[self._task._task] = max(number, _counts[self._task._task])
            self._records.pop(record["step"], None)
            self._records[record["step"]] = record
        self._pending = list(filter(trail.has, self._records))

    async def run_step(self, name: str, function: Callable[[], Awaitable[object]]) -> Any:
        # If the step could see these arguments, it would take two runs' calls for one call that has been reordered.
        watched = partial(self._call, name, function)

        async def call() -> object:
            return await watched()

        try:
            result = await self._task.step(self._prefix + name, call)
            self._running.pop(name, None)
            return result
        finally:
            if name in self._pending or name == END:
                self.restore_through(name)

    async def _call(self, name: str, function: Callable[[], Awaitable[object]]) -> object:
        if is_milestone(name):
            # It has to see the changes of every saved call, even one whose replay is running beside it.
            self.restore_through(END)
        if not self._running:
            self._unsaved += self._take_hook_edits()
        self._running[name] = set()

        try:
            result = await function()
        except Exception as error:
            if not is_failure(error):
                raise
            failure = error
        else:
            await self._save(name)
            return result

        # Inside `except`, this would count as a step that reacts to the error.
        await self._save(name)
        raise failure

    def _take_hook_edits(self) -> list[Edit]:
        edits = take_edits(self._watcher)
        if any(action in ("client", "lost") for action, _, _ in edits):
            self.needs_hooks = True
            return []
        return edits

    async def _save(self, name: str) -> None:
        edits = [edit for edit in take_edits(self._watcher) if edit[0] != "client"]
        if edits:
            # There's no telling which of several concurrent calls has made a change.
            for other in filter(is_milestone, self._running.keys() - {name}):
                self._running[name].add(other)
                self._running[other].add(name)

        edits, self._unsaved = self._unsaved + edits, []
        # An empty record replaces the one from an attempt that didn't count.
        if not (edits or self._running[name] or name in self._records):
            return

        record = {"step": name, "beside": sorted(self._running[name]), "edits": edits}
        try:
            _native.Step.check_size(_json.encode("the changes", record) or "")
        except Exception:
            record["edits"] = [["lost", [], None]]
        _counts[self._task._task] += 1
        await self._task.step(f"{self._prefix}changes-{_counts[self._task._task]}", record.copy)

    def restore_through(self, name: str) -> None:
        """Restores the records up to that of this step, or all of them if it has none."""
        count = self._pending.index(name) + 1 if name in self._pending else len(self._pending)
        # If this fails, they stay pending, so that a concurrent call stops too.
        self.restore(*self._pending[:count])
        del self._pending[:count]

    def restore(self, *steps: str) -> None:
        records = [self._records[step] for step in steps if step in self._records]
        if not records:
            return

        # The records include the hooks' other changes.
        self._take_hook_edits()
        for record in records:
            for other in record["beside"]:
                if not self._trail.has(other):
                    self._stop(record, [], f"`{other}` was still running, and might make the same change again")
            for action, path, argument in record["edits"]:
                try:
                    apply_edit(self._watcher, action, path, argument)
                except Exception as error:
                    self._stop(record, path, str(error))
        self._watcher.refresh()

    def _stop(self, record: dict[str, Any], path: list[Any], reason: str) -> NoReturn:
        place = f"`{path[0]}` in " if path and isinstance(path[0], str) else ""
        step = self._prefix + record["step"]
        self._task._task.halt_fatally(
            f"a replay can't restore what `{step}` changed in {place}the agent's deps or context: {reason}. To repeat "
            f"that call and everything after it, run `agentcoord tasks retry {self._task.id} --from-step "
            f"{shlex.quote(step)}`"
        )
