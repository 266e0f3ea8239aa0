"""The frozen dataclasses that reads return. Times are timezone-aware, in UTC."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import TYPE_CHECKING, Any, Literal, TypeVar, cast

from ._json import decode, decode_as, split_label
from ._votes import ApprovalOutcome as ApprovalOutcome
from ._votes import ApprovalStatus as ApprovalStatus
from ._votes import Vote as Vote
from .errors import TaskFailed

if TYPE_CHECKING:
    from typing_extensions import TypeForm

T = TypeVar("T")

TaskStatus = Literal[
    "blocked", "scheduled", "pending", "claimed", "in_progress", "completed", "failed", "cancelled", "dead"
]
ThreadStatus = Literal["active", "waiting", "resolved"]
StepKind = Literal["step", "approval", "subtasks", "sleep", "receive"]


@dataclass(frozen=True)
class TaskOutcome:
    """What happened to a task that you waited for.

    A failure only raises an exception when you call `result()`, so one failed task doesn't hide the other outcomes that
    `wait_tasks` returns.
    """

    id: str
    title: str | None
    status: Literal["completed", "failed", "cancelled", "unreachable", "pruned", "unfinished"]
    """`failed` includes tasks that ran out of attempts. `unreachable` means that a dependency didn't complete, and
    `pruned` means that the task has been deleted from the history.
    """
    reason: str | None
    """If the task has no result, this explains why."""
    dependency: str | None
    """If the task is `unreachable`, the ID of the dependency that didn't complete."""
    _json: str | None = field(repr=False)

    @property
    def is_completed(self) -> bool:
        """Whether the task completed, in which case `result()` returns its result."""
        return self.status == "completed"

    @property
    def is_finished(self) -> bool:
        """Whether the task has finished, successfully or not. An `unreachable` task counts as finished."""
        return self.status != "unfinished"

    def result(self) -> Any:
        """Returns the task's result.

        Raises `TimeoutError` if the task hasn't finished yet, or `TaskFailed` if it finished unsuccessfully or its
        result exceeded 8 MiB.
        """
        return decode(self._require_json())

    def result_as(self, cls: TypeForm[T], /) -> T:
        """Like `result`, but returns any type that pydantic supports. Raises `InvalidInput` if it doesn't fit."""
        return cast(T, decode_as(cls, f"the result of task {self.id}", self._require_json()))

    def _require_json(self) -> str | None:
        if self.is_completed and self.reason is None:
            return self._json
        if not self.is_finished:
            error = TimeoutError(f"task {self.id} is {self.reason}")
            # A worker looks for this, to tell whether the error comes from one of its task's own subtasks.
            vars(error)["_unfinished_task"] = self.id
            raise error

        summary = f"task {self.id} failed" if self.status == "failed" else f"task {self.id} has no result"
        raise TaskFailed(f"{summary}: {self.reason}", id=self.id, status=self.status, reason=self.reason)


@dataclass(frozen=True)
class Chunk:
    """One item of a task's stream."""

    cursor: str
    """Pass this to `stream` as `after`, to continue from here."""
    kind: Literal["value", "reset", "gap"]
    """`reset` means that you should discard the step's values and gaps so far. `gap` means that some of its values are
    missing, so use its saved result instead.
    """
    step: str | None
    """The step that the chunk belongs to. If this is `None` for a reset or a gap, it applies to every step so far."""
    _json: str | None

    @property
    def value(self) -> Any:
        """What the step has emitted, as decoded JSON. It's `None` for a reset or a gap."""
        return decode(self._json)


@dataclass(frozen=True)
class Worked:
    """A worker's statistics, as returned by `work`."""

    completed: int
    retried: int
    """Attempts that failed and will be retried."""
    failed: int
    """Tasks that failed and won't be retried."""
    released: int
    """Tasks that were released, snoozed or left waiting."""
    lost: int
    """Tasks that the worker lost before it could record a result, for example because they were cancelled."""


@dataclass(frozen=True)
class Wait:
    """What a task is waiting for. If it has several waits open, this is the one that most needs a person."""

    step: str
    """The name that the handler gave the wait."""
    kind: Literal["approval", "subtasks", "sleep", "receive"]
    approval_id: str | None
    others: int = field(default=0, kw_only=True)
    """How many other waits are open. `tasks.steps` lists them."""


@dataclass(frozen=True)
class SavedStep:
    """A step or a wait that a task has saved."""

    name: str
    kind: StepKind
    is_finished: bool
    """`False` if this is a wait, and the handler hasn't resumed after it yet."""
    saved_at: datetime
    """When it finished or, if it hasn't, when it began."""
    result: Any
    """What the step's function returned or `receive` got, as decoded JSON. Other waits have no result."""
    approval_id: str | None
    subtask_ids: list[str]
    topic: str | None = field(default=None, kw_only=True)
    """The topic that `receive` has named."""
    is_withdrawn: bool = field(default=False, kw_only=True)
    """Whether this is a wait that the handler has cancelled, or has ended without."""

    def __post_init__(self) -> None:
        object.__setattr__(self, "result", split_label(self.result)[1])


@dataclass(frozen=True)
class TaskInfo:
    """A summary of a task."""

    id: str
    title: str
    status: TaskStatus
    """`blocked`, `scheduled`, `pending`, `claimed`, `in_progress`, `completed`, `cancelled`, `failed` if it won't be
    retried, or `dead` if it ran out of attempts."""
    priority: int
    tags: list[str]
    requires: list[str]
    touches: list[str]
    key: str | None
    attempt: int
    """How many attempts have been used."""
    max_attempts: int
    created_by: str
    created_at: datetime
    scheduled_for: datetime | None
    """When a scheduled task becomes claimable."""
    claimed_by: str | None
    """The agent that holds the task, or that finished it."""
    lease_until: datetime | None
    finished_at: datetime | None
    note: str | None
    """The latest progress note, or the reason for a snooze or a wait."""
    percent: int | None
    error: str | None
    """Why the latest attempt failed, or why the task was cancelled."""
    waiting_for: Wait | None = field(default=None, kw_only=True)
    """What the task's handler is waiting for, if anything. A waiting task has the status `scheduled`."""
    parent_id: str | None = field(default=None, kw_only=True)
    """The task that this is a subtask of."""
    group: str | None = field(default=None, kw_only=True)
    """Its group. A task that's waiting for its turn, or is paused, is `blocked`, and its `note` says which."""
    cleanup_of: str | None = field(default=None, kw_only=True)
    """The task that this one cleans up after."""
    progress: str | None = field(default=None, kw_only=True)
    """The latest progress note, even while the task is waiting."""
    state: Any = field(default=None, kw_only=True)
    """What the handler has last passed to `set_state`, as decoded JSON. `tasks.list` leaves it out."""


@dataclass(frozen=True)
class Pause:
    """A pause that's in effect. With neither a tag nor a group, it applies to every task."""

    tag: str | None
    group: str | None
    by: str
    reason: str | None
    since: datetime


@dataclass(frozen=True)
class FailedAttempt:
    """An unsuccessful attempt at a task."""

    attempt: int
    at: datetime
    agent: str | None
    reason: str
    crashed: bool
    """Whether the worker disappeared instead of reporting a failure."""


@dataclass(frozen=True)
class TaskDetail(TaskInfo):
    """A task with everything that's stored about it."""

    description: str | None
    payload: Any
    result: Any = field(repr=False)
    """Reading this raises `TaskFailed` if the result exceeded 8 MiB."""
    depends_on: list[str]
    failed_attempts: list[FailedAttempt]
    arguments: Any = field(default=None, kw_only=True)
    """The arguments that its definition takes after the payload, as a dict by name."""
    warnings: list[str] = field(default_factory=list, kw_only=True)
    """Warnings about the task's handler, with advice on how to fix them."""
    error_step: str | None = field(default=None, kw_only=True)
    """The step or wait that `error` came from."""
    error_location: str | None = field(default=None, kw_only=True)
    """The file and line that raised `error`."""
    running_step: str | None = field(default=None, kw_only=True)
    """The step that its handler was in at its worker's last heartbeat."""
    unread_messages: list[Any] = field(default_factory=list, kw_only=True)
    """The messages that it hasn't received, oldest first."""
    _result_error: str | None = field(default=None, kw_only=True, repr=False)

    def _decode(self) -> TaskDetail:
        """Returns a copy with values in place of the native module's JSON."""
        unread = [decode(message) for message in self.unread_messages]
        payload, arguments = decode(self.payload), decode(self.arguments) or {}
        result, state = decode(self.result), decode(self.state)
        task = replace(self, payload=payload, arguments=arguments, result=result, state=state, unread_messages=unread)
        if self._result_error is not None:
            del vars(task)["result"]
        return task

    # With this method, a type checker would accept any attribute.
    if not TYPE_CHECKING:

        def __getattr__(self, name: str) -> Any:
            if name != "result":
                return object.__getattribute__(self, name)
            reason = self._result_error
            raise TaskFailed(f"task {self.id} has no result: {reason}", id=self.id, status=self.status, reason=reason)


@dataclass(frozen=True)
class Schedule:
    """A schedule, with its last and next run."""

    name: str
    cron: str
    zone: str
    next_run: datetime
    """When its next task is due. If no process is running the schedule, this may be in the past."""
    last_run: datetime | None
    """When it last created a task."""
    last_task: str | None
    """That task's ID."""


@dataclass(frozen=True)
class LockInfo:
    """A lock that one agent holds on one path."""

    path: str
    holder: str
    intent: str | None
    shared: bool
    token: int
    since: datetime
    until: datetime | None
    """When the lock expires, or `None` if it lasts as long as its session."""
    waiters: list[str]
    """The agents that are waiting for this path, in order."""


@dataclass(frozen=True)
class AgentInfo:
    """An agent and its latest session."""

    id: str
    name: str
    role: str
    state: Literal["active", "idle", "waiting", "busy", "stuck", "silent", "gone"]
    working_on: str | None
    waiting_for: str | None
    busy_for: float | None
    """Seconds remaining in the agent's `busy_for()` period."""
    capabilities: list[str]
    host: str
    locks: list[str]
    claimed_tasks: int
    started_at: datetime
    last_heartbeat: datetime
    last_progress: datetime


@dataclass(frozen=True)
class HungAgent:
    """An agent that seems to have stopped working."""

    agent: AgentInfo
    verdict: Literal["silent", "stuck"]
    """A `silent` agent has stopped sending heartbeats. A `stuck` agent holds locks or tasks but makes no progress."""
    evidence: str


@dataclass(frozen=True)
class ThreadInfo:
    """A thread on the board."""

    id: str
    title: str
    status: ThreadStatus
    priority: Literal["high", "normal", "low"]
    tags: list[str]
    posted_by: str
    posted_at: datetime
    message_count: int


@dataclass(frozen=True)
class ThreadMessage:
    """A message in a thread."""

    position: int
    """Its position in the thread, starting at 1."""
    author: str
    text: str
    posted_at: datetime


@dataclass(frozen=True)
class ApprovalInfo:
    """A summary of an approval request."""

    id: str
    action_type: str
    description: str
    status: ApprovalStatus
    """`pending`, `approved`, `rejected`, `expired` or `cancelled`."""
    requested_by: str
    requested_at: datetime
    expires_at: datetime
    quorum: int
    votes: list[Vote]
    task_id: str | None = field(default=None, kw_only=True)
    """The task that asked, if the request came from `Task.approval` or `Task.ask`."""
    is_question: bool = field(default=False, kw_only=True)
    """Whether it came from `Task.ask`, and so takes a reply."""
    problem: str | None = field(default=None, kw_only=True)
    """What was wrong with the earlier reply, if it repeats a question."""


@dataclass(frozen=True)
class ApprovalDetail(ApprovalInfo):
    """An approval request, including the payload and diff that people vote on."""

    payload: Any
    diff: str | None
    schema: Any = field(default=None, kw_only=True)
    """The JSON Schema of the reply that it asks for, if that's known."""
    reply: Any = field(default=None, kw_only=True)
    """The reply that came with its approval, as decoded JSON."""


@dataclass(frozen=True)
class AuditEntry:
    """An entry in the audit log."""

    number: int
    at: datetime
    agent: str
    decision_type: str
    context: str
    reason: str
    details: Any


@dataclass(frozen=True)
class AuditReport:
    """The result of verifying the audit log."""

    is_valid: bool
    entries: int
    problem: str | None
    """If the log isn't valid, a description of the first bad entry and what's wrong with it."""


@dataclass(frozen=True)
class Change:
    """Identifies a record, such as a task or a lock, that an `Event` created, updated or deleted."""

    table: str
    """The kind of record, such as `task`, `lock`, `thread` or `approval`."""
    key: str
    """The record's key. For a task, thread or approval, this is its ID."""
    deleted: bool


@dataclass(frozen=True)
class Event:
    """One operation on the workspace, with a list of the records that it changed."""

    number: int
    """The event's position in the log. To resume after this event, call `events(since=number)`."""
    at: datetime
    verb: str
    """The operation that caused the event, such as `task/create`."""
    by: str
    """Who made the request, such as `agent:amber`, `human:eve` or `system`."""
    changes: list[Change]


@dataclass(frozen=True)
class EventGap:
    """A range of events that are missing from the log.

    If you use events to keep your own copy of the workspace's state, reload that copy when you get a gap.
    """

    reason: Literal["pruned", "lost", "ahead"]
    """Why the events are missing. `pruned` means that they were deleted to save space. `lost` means that you've
    already received them, but the backend has since lost them, along with the changes that they describe. `ahead` means
    that the event number you passed to `events` is beyond the end of the log.
    """
    first: int
    last: int
