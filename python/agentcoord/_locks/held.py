"""What locks and permits share: they outlive an object that's thrown away, and can't be entered after their release."""

from __future__ import annotations

from .. import _native
from .._bridge.current_task import find_running_task
from ..errors import LeaseLost


class Held:
    """The base of objects that hold something.

    If the object is thrown away without having been entered or released, the task or the session takes over.
    """

    _unscoped: tuple[_native.Task | _native.Session, _native.Lock | _native.Permit] | None = None

    def __init__(
        self, owner: _native.Task | _native.Session, handle: _native.Lock | _native.Permit, description: str
    ) -> None:
        if isinstance(owner, _native.Session):
            owner = find_running_task() or owner
        self._unscoped = (owner, handle)
        self._description = description
        self._is_released = False

    def _mark_released(self) -> None:
        self._unscoped = None
        self._is_released = True

    def _mark_entered(self, name: str, method: str) -> None:
        self._unscoped = None
        if self._is_released:
            message = f"{self._description} has been released, and can't be reused; call {method}() for each block"
            raise LeaseLost(message, noun="lock", id=name, owner=None)

    def __del__(self) -> None:
        if self._unscoped is not None:
            owner, handle = self._unscoped
            owner.keep(handle)
