"""Finds the program's own data in an agent's `deps` or `context`, and notices when that changes."""

from __future__ import annotations

import sys
import traceback
import weakref
from collections import deque
from functools import cached_property, lru_cache
from operator import is_
from types import MemberDescriptorType, SimpleNamespace
from typing import Any, NamedTuple

from .._typed.classes import SEQUENCES, has_fields
from .._typed.plain import SCALARS

Path = tuple[Any, ...]

_CONTAINERS = (dict, set, SimpleNamespace, *SEQUENCES)
_BASE_MODULES = {"abc", "builtins", "collections", "types", "typing"}

# For each place that runs an agent, the objects in its latest deps, with the first run of a handler that had each.
_owners: dict[object, dict[int, tuple[object, weakref.ref[object]]]] = {}


class Seen(NamedTuple):
    value: Any
    path: Path
    members: dict[Any, Any]


class Watcher:
    """Create this in the handler, whose stack says which of the installed packages are the program's own."""

    def __init__(self) -> None:
        stack = traceback.walk_stack(sys._getframe())
        callers = [(frame.f_code, str(frame.f_globals.get("__name__")).partition(".")[0]) for frame, _ in stack]
        self._caller = next((code for code, package in callers if package != "agentcoord"), None)
        self._packages = frozenset(package for _, package in callers)
        self.root: object = None
        self.snapshot: dict[int, Seen] = {}
        self.shared: set[int] = set()
        """The objects that outlive a run of the handler. Restoring those would undo the work of other tasks."""

    def watch(self, root: object, task: object) -> None:
        site = self._caller, type(root)
        others = {key: entry for key, entry in _owners.get(site, {}).items() if entry[1]() is not task}
        self.root, self.shared = root, set(others)
        self.shared = self.refresh()

        own = {key: (seen.value, weakref.ref(task)) for key, seen in self.snapshot.items()}
        _owners[site] = own | {key: others[key] for key in self.shared}

    def refresh(self) -> set[int]:
        """Takes a new snapshot, and returns the shared objects that it leaves out."""
        self.snapshot, skipped = {}, set()
        pending: deque[tuple[object, Path]] = deque([(self.root, ())])
        while pending:
            value, path = pending.popleft()
            if id(value) in self.shared:
                skipped.add(id(value))
            elif id(value) not in self.snapshot and self._is_data(value):
                members = self.read_members(value)
                self.snapshot[id(value)] = Seen(value, path, members)
                pending += [(member, (*path, key)) for key, member in members.items() if type(member) not in SCALARS]
        return skipped

    def find_changed(self) -> set[int]:
        def has_changed(seen: Seen) -> bool:
            now = self.read_members(seen.value)
            return list(now) != list(seen.members) or not all(map(is_, now.values(), seen.members.values()))

        return {key for key, seen in self.snapshot.items() if has_changed(seen)}

    def is_client(self, value: object) -> bool:
        """Recognizes a client, a connection or a lock. In the program's own class, `close` could mean anything."""
        cls: Any = type(value)
        methods = ("__exit__",) if _is_own(cls, self._packages) else ("close", "dispose", "release")
        return any(hasattr(cls, method) for method in ("__aexit__", *methods))

    def _is_data(self, value: object) -> bool:
        cls: Any = type(value)
        if cls in _CONTAINERS:
            return True
        # This leaves out an ORM's model, for example, which loads its attributes as they're read.
        is_plain = all(_is_own(base, self._packages) or base.__module__ in _BASE_MODULES for base in cls.__mro__)
        is_plain &= _is_own(cls, self._packages) or issubclass(cls, _CONTAINERS)
        return (has_fields(cls) or is_plain) and (value is self.root or not self.is_client(value))

    def read_members(self, value: Any) -> dict[Any, Any]:
        if isinstance(value, dict):
            return dict(value)
        if isinstance(value, set):
            return dict.fromkeys(value)
        if isinstance(value, SEQUENCES):
            return dict(enumerate(list(value)))

        cls: Any = type(value)
        slots = {
            name: getattr(value, name) for name in list_descriptors(cls, MemberDescriptorType) if hasattr(value, name)
        }
        members = getattr(value, "__dict__", {}) | slots
        caches = ["__dict__", *list_descriptors(cls, cached_property)]
        if not _is_own(cls, self._packages):
            caches += [name for name in members if name.startswith("_")]
        return {name: member for name, member in members.items() if name not in caches}


@lru_cache(maxsize=1024)
def _is_own(cls: type, packages: frozenset[str]) -> bool:
    package = cls.__module__.partition(".")[0]
    is_installed = "-packages" in str(getattr(sys.modules.get(cls.__module__), "__file__", ""))
    return package not in {"agentcoord", *sys.stdlib_module_names} and (package in packages or not is_installed)


@lru_cache(maxsize=1024)
def list_descriptors(cls: type, kind: type) -> list[str]:
    return [name for base in cls.__mro__ for name, attribute in vars(base).items() if isinstance(attribute, kind)]
