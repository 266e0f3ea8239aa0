"""What locks and permits share: they outlive an object that's thrown away, and can't be entered after their release."""

from __future__ import annotations

from .. import _native
from .._bridge.current_task import find_running_task
from ..errors import LeaseLost


class Held:
    """The base of objects that hold something.

    Garbage collection releases it, unless the object was never used. In that case the program has only called the
    method for its effect, so the task or the session takes over.
    """

    _unused: tuple[_native.Task | _native.Session, _native.Lock | _native.Permit] | None = None

    def __init__(
        self, owner: _native.Task | _native.Session, handle: _native.Lock | _native.Permit, description: str
    ) -> None:
        if isinstance(owner, _native.Session):
            owner = find_running_task() or owner
        self._unused = (owner, handle)
        self._description = description
        self._is_released = False

    def _mark_used(self) -> None:
        self._unused = None

    def _mark_released(self) -> None:
        self._mark_used()
        self._is_released = True

    def _mark_entered(self, name: str, method: str) -> None:
        self._mark_used()
        if self._is_released:
            message = f"{self._description} has been released, and can't be reused; call {method}() for each block"
            raise LeaseLost(message, noun="lock", id=name, owner=None)

    def __del__(self) -> None:
        if self._unused is not None:
            owner, handle = self._unused
            owner.keep(handle)
