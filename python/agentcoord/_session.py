"""What both clients share: settings of a session, its end with the process, and forms of arguments."""

from __future__ import annotations

import atexit
import json
import os
from collections.abc import Callable, Iterable
from inspect import signature
from weakref import WeakSet

from . import _native

Path = str | os.PathLike[str]

_sessions: WeakSet[_native.Session] = WeakSet()


def variable(*names: str) -> str | None:
    """Returns the first of some variables of the environment that is set and not empty."""
    return next((value for name in names if (value := os.environ.get(name))), None)


def no_variable(*names: str) -> str | None:
    """Stands in for `variable` when the native module reads the environment itself."""
    return None


def state_home() -> str | None:
    """Returns the parent of the state directories of workspaces without git, as the command does."""
    home = os.environ.get("USERPROFILE" if os.name == "nt" else "HOME", "")
    places = (os.environ.get("XDG_STATE_HOME", ""), os.path.join(home, ".local/state") if home else "")
    return next((place for place in places if os.path.isabs(place)), None)


def keep(session: _native.Session) -> _native.Session:
    """Remembers a session, to end it with the process."""
    _sessions.add(session)
    return session


@atexit.register
def _end() -> None:
    for session in list(_sessions):
        try:
            call = session.close()
            if call:
                call.wait()
        except Exception:  # The store is away; the session ends by its time to live.
            pass
    _native.end()


def words(given: str | Iterable[str]) -> list[str]:
    """Returns one word or several as a list."""
    return [given] if isinstance(given, str) else list(given)


def absolute(path: Path | None) -> str | None:
    """Returns a path that stays valid if the program changes its directory."""
    return None if path is None else os.path.abspath(path)


def as_json(value: object) -> str | None:
    """Returns a value as JSON text; none stays none."""
    return None if value is None else json.dumps(value)


def named(paths: Iterable[str], tool: Callable[..., object]) -> Callable[..., list[str]]:
    """Returns a function that fills the arguments of a call into paths such as `{path}`."""
    parameters = signature(tool)

    def fill(*args: object, **kwargs: object) -> list[str]:
        call = parameters.bind(*args, **kwargs)
        call.apply_defaults()
        return [path.format_map(call.arguments) for path in paths]

    return fill
