"""Limiting how many holders use something at once, across processes and hosts."""

from __future__ import annotations

import math
import threading
from types import TracebackType

from .. import _native
from .._awaiting import lane, pending, run
from .._bridge import parse
from .._bridge.parse import Timeout
from .._locks.held import Held
from .._worker.asyncio_pool import CANCELS_HANDLERS
from ..errors import AgentCoordError, LockHeld, TaskLost


class Permit(Held):
    """A semaphore permit. It's released when the `async with` block exits, or when you call `release`."""

    slot: int
    """The permit's number, starting at 1. No other holder has the same number, so you can use it to pick a port or a
    database.
    """

    def __init__(self, session: _native.Session, permit: _native.Permit, name: str) -> None:
        super().__init__(session, permit, f"the permit for {name}")
        self._permit = permit
        self._name = name
        self.slot = permit.slot

    async def release(self) -> None:
        """Releases the permit. Raises `LeaseLost` if it had already been revoked."""
        self._mark_released()
        await run(self._permit.release())

    async def is_held(self) -> bool:
        """Returns whether you still have the permit."""
        return await run(self._permit.is_held())

    async def __aenter__(self) -> Permit:
        self._mark_entered(self._name, "acquire")
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        try:
            await self.release()
        except (AgentCoordError, TaskLost):
            # The block's own exception says more.
            if error is None:
                raise


class Semaphore:
    """Limits how many callers in the workspace can use something at once.

    `async with semaphore:` waits in line for a permit, and holds the permit until the block exits.
    You can use the same `Semaphore` object from multiple threads and event loops.
    """

    name: str
    permits: int

    def __init__(self, session: _native.Session, name: str, permits: int) -> None:
        self._session = session
        self._entered: list[tuple[str, Permit]] = []
        self._entered_lock = threading.Lock()
        self.name: str = parse.text("name", name)
        self.permits: int = parse.integer("permits", permits)

    @pending
    async def acquire(self, *, wait: Timeout = math.inf, intent: str | None = None) -> Permit:
        """Waits in line for a permit. `wait` is the time limit. Raises `LockHeld` if time runs out.

        In a worker's handler, this raises `LeaseLost` if the task is cancelled or lost.
        """
        call = self._session.acquire_permit(
            self.name,
            self.permits,
            wait=parse.timeout("wait", wait),
            intent=parse.optional(parse.text, "intent", intent),
            cancels_handlers=CANCELS_HANDLERS,
        )
        try:
            permit = await run(call)
        except LockHeld as held:
            message = f"all permits for {self.name} are in use; try again later, or pass a longer wait"
            raise LockHeld(message, **vars(held)) from None
        return Permit(self._session, permit, self.name)

    async def __aenter__(self) -> Permit:
        permit = await self.acquire()
        with self._entered_lock:
            self._entered.append((lane(), permit))
        return permit

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        with self._entered_lock:
            own = [index for index, (holder, _) in enumerate(self._entered) if holder == lane()]
            # A generator can leave the block from somewhere else. Releasing any permit then keeps the count right.
            _, permit = self._entered.pop(own[-1] if own else 0)
        await permit.__aexit__(kind, error, trace)
