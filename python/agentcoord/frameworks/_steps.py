"""Turns an agent's calls into a task's steps and approvals, with names that are the same in every replay."""

from __future__ import annotations

import hashlib
from collections import Counter
from collections.abc import Awaitable, Callable
from contextvars import ContextVar
from typing import Any

from .._bridge import parse
from .._bridge.parse import Duration
from ..aio import Task
from ..errors import Denied, Fatal

# This leaves half of a step's name for the name of the run.
_MAX_LABEL_BYTES = 48

# The runs whose steps enclose the current code.
_enclosing: ContextVar[tuple[AgentSteps, ...]] = ContextVar("agentcoord agent runs", default=())


class AgentSteps:
    """The steps of one run of an agent. Unfinished tasks depend on their names, so those must never change."""

    def __init__(self, task: Task, name: str, approval_expires_in: Duration | None) -> None:
        if not isinstance(task, Task):
            given = f"{type(task).__module__}.{type(task).__name__}"
            raise Fatal(f"a durable agent needs an agentcoord.aio.Task, but got {given}; use an asyncio worker")

        self._task = task
        self._name = parse.text("name", name)
        self._approval_expires_in = approval_expires_in
        self._counts: Counter[str] = Counter()

    async def save(self, label: str, function: Callable[[], Awaitable[object]], call_id: str | None = None) -> Any:
        """Runs a step that returns JSON. `call_id` identifies the tool call that it belongs to, if any."""
        outer = _enclosing.get()
        if self in outer:
            # A replay skips the enclosing step, so counting this call would shift the names of later ones.
            return await function()

        _enclosing.set((*outer, self))
        try:
            return await self._task.step(self._next_name(label, call_id), function)
        finally:
            _enclosing.set(outer)

    async def ask_approval(self, tool: str, arguments: object, call_id: str | None) -> str | None:
        """Asks people to approve a tool call. Returns `None` if they do, or else a denial for the model to read."""
        name = self._next_name(f"approve-{tool}", call_id)
        try:
            await self._task.approval(name, f"Call {tool}", payload=arguments, expires_in=self._approval_expires_in)
        except Denied as denied:
            return f"This call wasn't approved: {denied.note or denied.status}"
        return None

    def _next_name(self, label: str, call_id: str | None) -> str:
        # Concurrent tool calls can start in another order in a replay, so each one is counted separately.
        short_label = label.encode()[:_MAX_LABEL_BYTES].decode(errors="ignore")
        if call_id or short_label != label:
            digest = hashlib.sha256(f"{label}/{call_id}".encode()).hexdigest()
            label = f"{short_label}-{digest[:8]}"

        self._counts[label] += 1
        return f"{self._name}/{label}-{self._counts[label]}"
