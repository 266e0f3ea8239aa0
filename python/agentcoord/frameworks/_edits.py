"""Describes the changes to an agent's `deps` or `context` as JSON, and makes them again.

An edit has an action, a path and an argument. It says how that place ends up, so making it twice does no harm.

| Action | Meaning |
|---|---|
| `set`, `delete` | The member gets a stored value, or goes away. |
| `copy` | It becomes a copy of itself, which further edits change. That way, its other members aren't stored. |
| `link` | It becomes the object that's at another path. |
| `trim` | The list ends here. |
| `client`, `lost` | It has become a client, or something else that can't be stored. |
"""

from __future__ import annotations

import copy
import sys
from collections.abc import Iterator
from contextlib import suppress
from functools import cached_property
from typing import Any

from .._native import Credentials
from .._typed.changes import list_changes
from .._typed.classes import SEQUENCES
from .._workflow.failures.credentials import names_credential
from ._outputs import describe_output, read_output_exactly
from ._snapshots import Path, Watcher, list_descriptors

Edit = list[Any]

_MISSING = object()


def take_edits(watcher: Watcher) -> list[Edit]:
    """Returns the changes since the watcher's last snapshot, and takes another."""
    changed = watcher.find_changed()
    return _Comparison(watcher).list_edits(changed) if changed else []


class _Comparison:
    def __init__(self, watcher: Watcher) -> None:
        self._watcher = watcher
        self._earlier = watcher.snapshot
        self._places = {key: seen.path for key, seen in self._earlier.items()}
        watcher.refresh()

        members = (member for seen in watcher.snapshot.values() for member in seen.members.items())
        texts = [(name, text) for name, text in members if type(name) is type(text) is str and (name + text).isascii()]
        self._credentials = Credentials.find([name for name, _ in texts], [text for _, text in texts])

    def list_edits(self, changed: set[int]) -> list[Edit]:
        edits: list[Edit] = []
        for value, path, _ in [seen for key, seen in self._watcher.snapshot.items() if key in changed]:
            try:
                edits += self._compare_members(self._earlier[id(value)].members, value, path)
            except Exception:
                # A key can't be stored, for example. That only matters if there's a replay.
                edits.append(self._edit("lost", ()))
        return edits

    def _compare_members(self, before: dict[Any, Any], value: object, path: Path) -> Iterator[Edit]:
        after = self._watcher.snapshot[id(value)].members
        kept = [key for key in before if key in after]
        if isinstance(value, dict) and kept != list(after)[: len(kept)]:
            # Only adding the keys again puts them in their new order.
            kept = []

        same = {key: before[key] for key in kept}
        if not isinstance(value, SEQUENCES):
            yield from (self._edit("delete", (*path, key)) for key in before if key not in same)
        for key, member in after.items():
            yield from self._compare(same.get(key, _MISSING), member, (*path, key))
        if isinstance(value, SEQUENCES):
            yield self._edit("trim", (*path, len(after)))

    def _compare(self, old: object, new: Any, path: Path) -> Iterator[Edit]:
        is_watched = id(new) in self._watcher.snapshot and not isinstance(new, tuple)
        if old is new or (not is_watched and type(old) is type(new) and (old == new) is True):
            return

        if is_watched:
            source = self._places.get(id(new), path)
            if source != path and _find(self._watcher.root, source) is new:
                yield self._edit("link", path, list(map(self._dump, source)))
                return
            self._places[id(new)] = path

        if is_watched and type(old) is type(new):
            yield self._edit("copy", path)
            before = self._earlier[id(old)].members if id(old) in self._earlier else self._watcher.read_members(old)
            yield from self._compare_members(before, new, path)
        elif self._watcher.is_client(new):
            yield self._edit("client", path)
        elif (stored := self._try_dumping(path[-1], new)) is not _MISSING:
            yield self._edit("set", path, stored)
        elif is_watched and type(new) in (dict, list, set):
            # Each item is then read as its own class.
            yield self._edit("set", path, self._dump(type(new)()))
            yield from self._compare_members({}, new, path)
        else:
            yield self._edit("lost", path)

    def _edit(self, action: str, path: Path, argument: object = None) -> Edit:
        return [action, list(map(self._dump, path)), argument]

    def _try_dumping(self, key: object, value: object) -> object:
        if isinstance(value, str | bytes) and value and names_credential(key):
            return _MISSING
        # The caller has other ways to describe the change.
        with suppress(Exception):
            return self._dump(value)
        return _MISSING

    def _dump(self, value: object) -> object:
        """Raises an error unless the value is sure to come back as it is, and has no known credential in it."""
        stored = describe_output(value)
        if self._credentials.redact(stored["json"]) != stored["json"] or list_changes(value, _load(stored), "value"):
            raise ValueError("the value can't be stored")
        return value if stored["is_plain"] and not isinstance(value, dict | list) else stored


def _load(stored: Any) -> Any:
    if not isinstance(stored, dict):
        return stored
    cls = getattr(sys.modules.get(stored["module"]), stored["class"], None)
    return read_output_exactly(stored, [cls] if isinstance(cls, type) else [])


def _find(value: Any, path: Path) -> Any:
    for key in path:
        if isinstance(value, dict):
            value = value.get(key, _MISSING)
        elif isinstance(value, SEQUENCES):
            value = value[key] if key in range(len(value)) else _MISSING
        else:
            value = getattr(value, str(key), _MISSING)
    return value


def apply_edit(watcher: Watcher, action: str, stored_path: list[Any], argument: Any) -> None:
    """Raises an error if the edit can't be made."""
    path = tuple(map(_load, stored_path))
    if any(id(_find(watcher.root, path[:end])) in watcher.shared for end in range(len(path) or 1)):
        return
    if action == "lost":
        raise ValueError("it's a credential, it's too large, or it wouldn't come back from JSON as it was")

    holder, key = _find(watcher.root, path[:-1]), path[-1]
    if action == "trim":
        while len(holder) > key:
            holder.pop()
    elif action == "delete":
        _delete(holder, key)
    elif action == "set":
        _put(holder, key, _load(argument))
    else:
        value = _find(watcher.root, path if action == "copy" else tuple(map(_load, argument)))
        if value is _MISSING:
            raise LookupError("the object that it came from has gone")
        _put(holder, key, _copy(value) if action == "copy" else value)


def _copy(value: object) -> object:
    cls: Any = type(value)
    clone = copy.copy(value)
    for name in list_descriptors(cls, cached_property):
        vars(clone).pop(name, None)
    return clone


def _put(holder: Any, key: Any, value: object) -> None:
    if isinstance(holder, set):
        holder.add(key)
    elif isinstance(holder, dict) or (isinstance(key, int) and key != len(holder)):
        holder[key] = value
    elif isinstance(key, int):
        holder.append(value)
    else:
        # This skips `validate_assignment` and `frozen`.
        object.__setattr__(holder, key, value)


def _delete(holder: Any, key: Any) -> None:
    if isinstance(holder, set):
        holder.discard(key)
    elif isinstance(holder, dict):
        holder.pop(key, None)
    elif hasattr(holder, key):
        object.__delattr__(holder, key)
