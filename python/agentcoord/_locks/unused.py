"""Catches two uses of a lock that protect nothing: throwing it away, and entering it after its release."""

from __future__ import annotations

import warnings

from .. import _native
from ..errors import LeaseLost


class WarnsIfUnused:
    """The base of objects that hold something until they're garbage collected."""

    _unused: tuple[_native.Session, str] | None = None

    def __init__(self, session: _native.Session, description: str) -> None:
        self._unused = (session, description)
        self._description = description
        self._is_released = False

    def _mark_used(self) -> None:
        self._unused = None

    def _mark_released(self) -> None:
        self._mark_used()
        self._is_released = True

    def _require_unreleased(self, name: str, method: str) -> None:
        if self._is_released:
            message = f"{self._description} has been released, and can't be reused; call {method}() for each block"
            raise LeaseLost(message, noun="lock", id=name, owner=None)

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
