"""Warns about a lock that was acquired and then thrown away, which protects nothing."""

from __future__ import annotations

import warnings

from . import _native


class WarnsIfUnused:
    """The base of objects that hold something until they're garbage collected."""

    _unused: tuple[_native.Session, str] | None = None

    def __init__(self, session: _native.Session, description: str) -> None:
        self._unused = (session, description)

    def _mark_used(self) -> None:
        self._unused = None

    def __del__(self) -> None:
        if self._unused is None:
            return

        # Keeping a lock until the session ends is fine.
        session, description = self._unused
        if session.is_open:
            # Python hides a ResourceWarning by default, and this mistake is too costly to miss.
            warnings.warn(
                f"{description} was dropped without being used, which released it; "
                "hold it in a `with` block, or keep it and call release()",
                RuntimeWarning,
                stacklevel=2,
            )
