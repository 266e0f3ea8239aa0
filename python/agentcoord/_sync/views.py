# Generated from _async/views.py by `cargo xtask docs`. Don't edit it.
"""Read-only views of a workspace's components. Each call returns a snapshot."""

from __future__ import annotations

import builtins
from collections.abc import Iterable

from .. import _native
from .._waiting import run
from .._session import words
from ..records import (
    AgentInfo,
    ApprovalDetail,
    ApprovalInfo,
    ApprovalStatus,
    AuditEntry,
    AuditReport,
    HungAgent,
    TaskDetail,
    TaskInfo,
    TaskStatus,
    ThreadInfo,
    ThreadMessage,
    ThreadStatus,
)


class AgentRegistry:
    """The workspace's agents, available as `coord.agents`."""

    def __init__(self, session: _native.Session) -> None:
        self._agents = _native.Agents(session)

    def list(self, *, include_gone: bool = False) -> builtins.list[AgentInfo]:
        """Lists the agents by name. With `include_gone`, that includes those whose sessions have ended."""
        return run(self._agents.list(include_gone))

    def get(self, name: str) -> AgentInfo:
        """Returns the agent with this name or ID, or raises `NotFound`."""
        return run(self._agents.get(name))

    def hung(self, threshold: float = 300) -> builtins.list[HungAgent]:
        """Lists the agents that have sent no heartbeat, or held work without progress, for `threshold` seconds."""
        return run(self._agents.hung(threshold))


class TaskQueue:
    """The workspace's tasks, available as `coord.tasks`."""

    def __init__(self, session: _native.Session) -> None:
        self._tasks = _native.Tasks(session)

    def list(
        self,
        *,
        status: TaskStatus | Iterable[TaskStatus] = (),
        tags: str | Iterable[str] = (),
        claimed_by: str | None = None,
        text: str | None = None,
        limit: int | None = None,
    ) -> builtins.list[TaskInfo]:
        """Lists the tasks that match all the filters, grouped by status and in the order they'd be claimed.

        A task matches if it has any of the statuses and any of the tags. `text` is matched against the title.
        """
        return run(self._tasks.list(words(status), words(tags), claimed_by, text, limit))

    def get(self, task_id: str) -> TaskDetail:
        """Returns a task with its payload, result and failed attempts, or raises `NotFound`."""
        return run(self._tasks.get(task_id))


class Board:
    """The workspace's message board, available as `coord.board`."""

    def __init__(self, session: _native.Session) -> None:
        self._board = _native.Board(session)

    def list(
        self,
        *,
        status: ThreadStatus | Iterable[ThreadStatus] = (),
        tag: str | None = None,
        limit: int | None = None,
    ) -> builtins.list[ThreadInfo]:
        """Lists threads by priority, newest first. Resolved threads are left out unless `status` asks for them."""
        return run(self._board.list(words(status), tag, limit))

    def search(self, text: str, *, limit: int | None = None) -> builtins.list[ThreadInfo]:
        """Lists the threads that have `text` in their title, tags or messages, including resolved ones."""
        return run(self._board.search(text, limit))

    def get(self, thread: str) -> ThreadInfo:
        """Returns the thread with this ID, or raises `NotFound`."""
        return run(self._board.get(thread))

    def messages(self, thread: str, *, after: int = 0, limit: int | None = None) -> builtins.list[ThreadMessage]:
        """Returns a thread's messages, oldest first, skipping the first `after`."""
        return run(self._board.messages(thread, after, limit))


class ApprovalWorkflow:
    """The workspace's approvals, available as `coord.approvals`.

    This shows what's stored without verifying signatures. Use `Approval.wait` to decide whether to act.
    """

    def __init__(self, session: _native.Session) -> None:
        self._approvals = _native.Approvals(session)

    def list(self, *, status: ApprovalStatus | None = None) -> builtins.list[ApprovalInfo]:
        """Lists the approvals, oldest first."""
        return run(self._approvals.list(status))

    def get(self, approval_id: str) -> ApprovalDetail:
        """Returns an approval with its payload and diff, or raises `NotFound`."""
        return run(self._approvals.get(approval_id))


class AuditLog:
    """The workspace's audit log, available as `coord.audit`."""

    def __init__(self, session: _native.Session) -> None:
        self._audit = _native.Audit(session)

    def read(self, *, after: int = 0, limit: int | None = None) -> list[AuditEntry]:
        """Returns the entries that follow number `after`, oldest first."""
        return run(self._audit.read(after, limit))

    def verify(self) -> AuditReport:
        """Checks that no sealed entry has been changed or removed, and seals the newer ones."""
        return run(self._audit.verify())
