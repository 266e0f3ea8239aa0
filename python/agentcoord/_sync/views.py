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
    """The workspace's agents, available as `CoordinationClient.agents`."""

    def __init__(self, session: _native.Session) -> None:
        self._agents = _native.Agents(session)

    def list(self, *, include_gone: bool = False) -> builtins.list[AgentInfo]:
        """Lists the agents, sorted by name. Pass `include_gone=True` to include agents whose sessions have ended."""
        return run(self._agents.list(include_gone))

    def get(self, name: str) -> AgentInfo:
        """Returns the agent with this name or ID, or raises `NotFound`."""
        return run(self._agents.get(name))

    def hung(self, threshold: float = 300) -> builtins.list[HungAgent]:
        """Lists the agents that seem to have stopped working.

        An agent is listed if it has stopped sending heartbeats, or if it holds locks or tasks but has stopped making
        progress. In either case, at least `threshold` seconds must have passed.
        """
        return run(self._agents.hung(threshold))


class TaskQueue:
    """The workspace's tasks, available as `CoordinationClient.tasks`."""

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
        """Lists the tasks that match all the filters. The results are sorted by status, then in claim order.

        If you pass several statuses or tags, a task matches if it has any of the statuses and any of the tags. `text`
        is a string to search for in the tasks' titles.
        """
        return run(self._tasks.list(words(status), words(tags), claimed_by, text, limit))

    def get(self, task_id: str) -> TaskDetail:
        """Returns a task with its payload, result and failed attempts, or raises `NotFound`."""
        return run(self._tasks.get(task_id))


class Board:
    """The workspace's message board, available as `CoordinationClient.board`."""

    def __init__(self, session: _native.Session) -> None:
        self._board = _native.Board(session)

    def list(
        self,
        *,
        status: ThreadStatus | Iterable[ThreadStatus] = (),
        tag: str | None = None,
        limit: int | None = None,
    ) -> builtins.list[ThreadInfo]:
        """Lists threads, sorted by priority and then newest first.

        Resolved threads are only included if you ask for them in the `status` argument.
        """
        return run(self._board.list(words(status), tag, limit))

    def search(self, text: str, *, limit: int | None = None) -> builtins.list[ThreadInfo]:
        """Lists the threads whose title, tags or messages contain the given text. Resolved threads are included."""
        return run(self._board.search(text, limit))

    def get(self, thread: str) -> ThreadInfo:
        """Returns the thread with this ID, or raises `NotFound`."""
        return run(self._board.get(thread))

    def messages(self, thread: str, *, after: int = 0, limit: int | None = None) -> builtins.list[ThreadMessage]:
        """Returns a thread's messages, oldest first. `after` is the number of messages to skip."""
        return run(self._board.messages(thread, after, limit))


class ApprovalWorkflow:
    """The workspace's approvals, available as `CoordinationClient.approvals`.

    This view doesn't verify the signatures on votes. To find out whether you may go ahead, use `Approval.wait`.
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
    """The workspace's audit log, available as `CoordinationClient.audit`."""

    def __init__(self, session: _native.Session) -> None:
        self._audit = _native.Audit(session)

    def read(self, *, after: int = 0, limit: int | None = None) -> list[AuditEntry]:
        """Returns the log's entries, oldest first. To continue from an entry, set `after` to that entry's number."""
        return run(self._audit.read(after, limit))

    def verify(self) -> AuditReport:
        """Checks the log for tampering.

        Entries are *sealed* with a hash shortly after they're added. This method checks that no sealed entry has been
        changed or removed, and seals any entries that aren't sealed yet.
        """
        return run(self._audit.verify())
