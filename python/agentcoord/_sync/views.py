# Generated from _async/views.py by `cargo xtask docs`. Don't edit it.
"""Views of a workspace's components. Each read returns a snapshot."""

from __future__ import annotations

import builtins
from collections.abc import Iterable
from dataclasses import replace
from typing import Literal

from .. import _native
from .._waiting import run
from .._bridge import parse
from .._bridge.parse import Duration, Words
from .._json import decode, encode_input
from ..records import (
    AgentInfo,
    ApprovalDetail,
    ApprovalInfo,
    ApprovalStatus,
    AuditEntry,
    AuditReport,
    HungAgent,
    Pause,
    SavedStep,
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
        return run(self._agents.list(parse.flag("include_gone", include_gone)))

    def get(self, name: str) -> AgentInfo:
        """Returns the agent with this name or ID, or raises `NotFound`."""
        return run(self._agents.get(parse.text("name", name)))

    def hung(self, threshold: Duration = 300) -> builtins.list[HungAgent]:
        """Lists the agents that seem to have stopped working.

        An agent is listed if it has gone for `threshold` without a heartbeat, or without progress on a lock or task. If
        its session has expired, it's only listed if its process is still running on this machine.
        """
        return run(self._agents.hung(parse.seconds("threshold", threshold)))


class TaskQueue:
    """The workspace's tasks, available as `CoordinationClient.tasks`."""

    def __init__(self, session: _native.Session) -> None:
        self._tasks = _native.Tasks(session)

    def list(
        self,
        *,
        status: TaskStatus | Iterable[TaskStatus] | None = (),
        tags: Words = (),
        group: str | None = None,
        claimed_by: str | None = None,
        text: str | None = None,
        limit: int | None = None,
    ) -> builtins.list[TaskInfo]:
        """Lists the tasks that match all the filters. The results are sorted by status, then in claim order.

        If you pass several statuses or tags, a task matches if it has any of the statuses and any of the tags. `text`
        is a string to search for in the tasks' titles.
        """
        call = self._tasks.list(
            parse.words("status", status),
            parse.words("tags", tags),
            parse.optional(parse.text, "group", group),
            parse.optional(parse.text, "claimed_by", claimed_by),
            parse.optional(parse.text, "text", text),
            _limit(limit),
        )
        return run(call)

    def find(self, key: str) -> str:
        """Returns the ID of the newest task with this idempotency key. This works at least until the key expires.

        Raises `NotFound` if there's none.
        """
        return run(self._tasks.find(parse.text("key", key)))

    def get(self, task_id: str) -> TaskDetail:
        """Returns a task with its payload, result and failed attempts, or raises `NotFound`."""
        task = run(self._tasks.get(parse.text("task_id", task_id)))
        return task._decode()

    def steps(self, task_id: str) -> builtins.list[SavedStep]:
        """Returns a task's saved steps and waits, in the order they were saved."""
        steps = run(self._tasks.steps(parse.text("task_id", task_id)))
        return [replace(step, result=decode(step.result)) for step in steps]

    def pauses(self) -> builtins.list[Pause]:
        """Lists the pauses that are in effect."""
        return run(self._tasks.pauses())


class Board:
    """The workspace's message board, available as `CoordinationClient.board`."""

    def __init__(self, session: _native.Session) -> None:
        self._board = _native.Board(session)

    def list(
        self,
        *,
        status: ThreadStatus | Iterable[ThreadStatus] | None = (),
        tag: str | None = None,
        limit: int | None = None,
    ) -> builtins.list[ThreadInfo]:
        """Lists threads, sorted by priority and then newest first.

        Resolved threads are only included if you ask for them in the `status` argument.
        """
        call = self._board.list(parse.words("status", status), parse.optional(parse.text, "tag", tag), _limit(limit))
        return run(call)

    def search(self, text: str, *, limit: int | None = None) -> builtins.list[ThreadInfo]:
        """Lists the threads whose title, tags or messages contain the given text. Resolved threads are included."""
        return run(self._board.search(parse.text("text", text), _limit(limit)))

    def get(self, thread: str) -> ThreadInfo:
        """Returns the thread with this ID, or raises `NotFound`."""
        return run(self._board.get(parse.text("thread", thread)))

    def messages(self, thread: str, *, after: int = 0, limit: int | None = None) -> builtins.list[ThreadMessage]:
        """Returns a thread's messages, oldest first. `after` is the number of messages to skip."""
        call = self._board.messages(parse.text("thread", thread), parse.integer("after", after), _limit(limit))
        return run(call)


class ApprovalWorkflow:
    """The workspace's approvals, available as `CoordinationClient.approvals`.

    Reading doesn't verify the signatures on votes. To find out whether you may go ahead, use `Task.approval` or
    `Approval.wait`.
    """

    def __init__(self, session: _native.Session) -> None:
        self._approvals = _native.Approvals(session)

    def list(self, *, status: ApprovalStatus | None = None) -> builtins.list[ApprovalInfo]:
        """Lists the approvals, oldest first."""
        return run(self._approvals.list(parse.optional(parse.text, "status", status)))

    def get(self, approval_id: str) -> ApprovalDetail:
        """Returns an approval with its payload and diff, or raises `NotFound`."""
        approval = run(self._approvals.get(parse.text("approval_id", approval_id)))
        payload, schema, reply = map(decode, (approval.payload, approval.schema, approval.reply))
        return replace(approval, payload=payload, schema=schema, reply=reply)

    def vote(
        self,
        approval_id: str,
        verdict: Literal["approve", "reject"],
        *,
        by: str,
        note: str | None = None,
        signature: str | None = None,
        reply: object = None,
    ) -> ApprovalStatus:
        """Records a person's vote, writes it to the audit log, and returns the approval's new status.

        `by` is the person's name, which your application has to authenticate. A rejection needs a `note`. If approvers
        are configured, `signature` must be that person's SSH signature of `statement`. Raises `Refused` if the vote
        doesn't count, for example because the person has already voted or the request has been decided.

        `reply` answers a question from `Task.ask`. Without one, approving a question accepts its payload.
        """
        call = self._approvals.vote(
            parse.text("approval_id", approval_id),
            parse.text("verdict", verdict),
            by=parse.text("by", by),
            note=parse.optional(parse.text, "note", note),
            signature=parse.optional(parse.text, "signature", signature),
            reply=encode_input("reply", reply, has_shape=False),
        )
        return run(call)

    def statement(self, approval_id: str, verdict: Literal["approve", "reject"], *, reply: object = None) -> str:
        """Returns the text that a person signs to vote, with `ssh-keygen -Y sign -n agentcoord-approval`.

        It covers the `reply`, so pass the same one to `vote`.
        """
        text = encode_input("reply", reply, has_shape=False)
        call = self._approvals.statement(parse.text("approval_id", approval_id), parse.text("verdict", verdict), text)
        return run(call)

    def cancel(self, approval_id: str) -> None:
        """Cancels a pending request that an agent with this session's name has made.

        Raises `LeaseLost` if it's another agent's, or `Refused` if it has been decided. To withdraw a task's request,
        cancel the task.
        """
        run(self._approvals.cancel(parse.text("approval_id", approval_id)))


class AuditLog:
    """The workspace's audit log, available as `CoordinationClient.audit`."""

    def __init__(self, session: _native.Session) -> None:
        self._audit = _native.Audit(session)

    def read(self, *, after: int = 0, limit: int | None = None) -> list[AuditEntry]:
        """Returns the log's entries, oldest first. To continue from an entry, set `after` to that entry's number."""
        entries = run(self._audit.read(parse.integer("after", after), _limit(limit)))
        return [replace(entry, details=decode(entry.details)) for entry in entries]

    def verify(self) -> AuditReport:
        """Checks the log for tampering.

        Entries are *sealed* with a hash shortly after they're added. This method checks that no sealed entry has been
        changed or removed, and seals any entries that aren't sealed yet.
        """
        return run(self._audit.verify())


def _limit(limit: int | None) -> int | None:
    return parse.optional(parse.integer, "limit", limit)
