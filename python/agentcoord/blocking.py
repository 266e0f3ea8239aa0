# Generated from aio.py by `cargo xtask docs`. Don't edit it.
"""The client for ordinary code. `agentcoord.aio` has the same methods for asyncio."""

from __future__ import annotations

import functools
import json
import math
import os
from collections.abc import Callable, Iterable
from contextlib import suppress
from datetime import datetime
from types import TracebackType
from typing import Any, Literal, ParamSpec, TypeVar

from . import _native
from ._sync.events import EventStream
from ._sync.semaphore import Permit, Semaphore
from ._sync.views import AgentRegistry, ApprovalWorkflow, AuditLog, Board, TaskQueue
from ._waiting import Tool, check, lane, run
from ._endings import from_exception
from ._native import Ending, Message
from ._new_task import NewTask, encode
from ._session import Path, absolute, as_json, keep, named, no_variable, state_home, variable, words
from ._thread_pool import Handler, Pool, StopEvent, check_arguments
from ._unused import WarnsIfUnused
from .errors import AgentCoordError, Denied, Fatal, InvalidInput, Snooze, TaskFailed
from .records import LockInfo, TaskOutcome, Worked

__all__ = [
    "AgentRegistry",
    "Approval",
    "ApprovalWorkflow",
    "AuditLog",
    "Board",
    "CoordinationClient",
    "EventStream",
    "Fatal",
    "FileLock",
    "Lock",
    "Message",
    "NewTask",
    "Permit",
    "Semaphore",
    "Snooze",
    "Task",
    "TaskFailed",
    "TaskOutcome",
    "TaskQueue",
]

P = ParamSpec("P")
T = TypeVar("T")


class CoordinationClient:
    """An agent's session in a workspace.

    All threads in a process can share one session. It ends when the `with` block exits, you call
    `close`, or the process exits. Its locks are then released, and its tasks return to the queue.
    """

    def __init__(self, session: _native.Session) -> None:
        self._session = session
        self.name = session.name
        """The agent's name. If the name you asked for was taken, it has a number appended."""
        self.agents = AgentRegistry(session)
        self.tasks = TaskQueue(session)
        self.board = Board(session)
        self.approvals = ApprovalWorkflow(session)
        self.audit = AuditLog(session)

    @classmethod
    def session(
        cls,
        name: str,
        role: str = "agent",
        working_on: str | None = None,
        *,
        redis_url: str | None = None,
        backend: Literal["auto", "sqlite", "redis", "fallback", "files"] | None = None,
        namespace: str | None = None,
        directory: Path = ".",
        state_dir: Path | None = None,
        capabilities: Iterable[str] = (),
        use_settings: bool | None = None,
        approvers: Path | None = None,
        revoked_approvers: Path | None = None,
    ) -> CoordinationClient:
        """Opens a session.

        Without Redis, the agents on this machine share a SQLite database. `redis_url`, `backend`, `namespace` and
        `state_dir` default to the environment variables that the `agentcoord` command reads, such as
        `AGENTCOORD_REDIS_URL`.

        With `use_settings=True`, the session also follows the approved settings in `.agentcoord/config.toml` and your
        own settings file, as the command and the hooks do. Explicit arguments take precedence.

        `approvers` is an SSH allowed signers file. With it, `Approval.wait` only counts votes that are signed by those
        keys, except for any in `revoked_approvers`.
        """
        # The settings include these variables, so they're only read here for a session that doesn't use them.
        default = no_variable if use_settings else variable
        state = state_dir or default("AGENTCOORD_STATE_DIR")
        call = _native.open(
            name=name,
            role=role,
            working_on=working_on,
            capabilities=words(capabilities),
            redis_url=redis_url or default("AGENTCOORD_REDIS_URL"),
            backend=backend or default("AGENTCOORD_BACKEND"),
            namespace=namespace or default("AGENTCOORD_NAMESPACE"),
            directory=os.fspath(directory),
            state_dir=None if state is None else os.fspath(state),
            state_home=state_home(),
            use_settings=use_settings,
            approvers=absolute(approvers),
            revoked_approvers=absolute(revoked_approvers),
        )
        return cls(keep(run(call)))

    def close(self) -> None:
        """Closes the session, and waits until that's done. Does nothing in a forked process."""
        call = self._session.close()
        if call:
            run(call)

    def __enter__(self) -> CoordinationClient:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def working_on(self, what: str) -> None:
        """Tells other agents what this one is working on."""
        run(self._session.working_on(what))

    def busy_for(self, seconds: float) -> None:
        """Announces a long job, so that the agent isn't reported as stuck while it makes no progress."""
        run(self._session.busy_for(seconds))

    def lock_file(
        self, *paths: Path, intent: str | None = None, wait: float = 0, ttl: float | None = None, shared: bool = False
    ) -> Lock:
        """Locks one or more files. Either all of them are locked, or none are.

        A directory such as `src/` covers everything in it, and a pattern such as `*.py` covers every matching file.
        `wait` is how many seconds to wait for other agents (`math.inf` for no limit), and `ttl` is how long until the
        lock expires. `shared` locks don't conflict with each other.

        Raises `LockHeld` if there's a conflicting lock, even one held by this session, and `Deadlock` if waiting would
        block forever.
        """
        return _lock(self._session, None, paths, intent, wait, ttl, shared)

    def locks(
        self, *paths: str, intent: str | None = None, wait: float = 0
    ) -> Callable[[Tool[P, T]], Tool[P, T]]:
        """Returns a decorator for an agent's tools, which keeps the files locked while the function runs.

        `{name}` in a path is replaced with the function's `name` argument.
        """

        def decorate(tool: Tool[P, T]) -> Tool[P, T]:
            check(tool)
            fill = named(paths, tool)

            @functools.wraps(tool)
            def locked(*args: P.args, **kwargs: P.kwargs) -> T:
                with self.lock_file(*fill(*args, **kwargs), intent=intent, wait=wait):
                    return tool(*args, **kwargs)

            return locked

        return decorate

    def list_locks(self) -> list[LockInfo]:
        """Lists the locks that are held in the workspace, by path."""
        return run(_native.list_locks(self._session))

    def semaphore(self, name: str, permits: int) -> Semaphore:
        """Returns the semaphore called `name`, which lets up to `permits` holders (1 to 64) work at once.

        There's nothing to create or delete. If callers disagree about the number of permits, the largest applies.
        """
        return Semaphore(self._session, name, permits)

    def create_task(
        self,
        title: str,
        *,
        description: str | None = None,
        tags: str | Iterable[str] = (),
        priority: int = 3,
        payload: object = None,
        depends_on: str | Iterable[str] = (),
        key: str | None = None,
        touches: str | Iterable[str] = (),
        requires: str | Iterable[str] = (),
        max_attempts: int = 3,
        backoff: float | None = None,
        lease: float | None = None,
        delay: float | None = None,
        not_before: datetime | None = None,
    ) -> str:
        """Creates a task and returns its ID. Priority 5 is claimed first, and 1 last.

        `payload` can be any JSON-serializable value. The task waits until the tasks in `depends_on` have completed.
        Repeating a call with the same `key` doesn't create a second task. `touches` lists the paths that the work will
        change, so that agents can prefer tasks whose paths are free. `NewTask` describes the other options.
        """
        task = NewTask(
            title,
            description=description,
            tags=tags,
            priority=priority,
            payload=payload,
            depends_on=depends_on,
            key=key,
            touches=touches,
            requires=requires,
            max_attempts=max_attempts,
            backoff=backoff,
            lease=lease,
            delay=delay,
            not_before=not_before,
        )
        [task_id] = self.create_tasks([task])
        return task_id

    def create_tasks(self, tasks: Iterable[NewTask | str]) -> list[str]:
        """Creates any number of tasks, and returns their IDs in the same order. A string is taken as a title.

        Large batches are written in chunks of up to 100 tasks. Give the tasks keys if you need to repeat a call that
        failed halfway.
        """
        batch = [tasks] if isinstance(tasks, str) else tasks
        return run(self._session.create_tasks([encode(task) for task in batch]))

    def edit_task(
        self,
        task_id: str,
        *,
        title: str | None = None,
        description: str | None = None,
        tags: str | Iterable[str] | None = None,
        priority: int | None = None,
    ) -> None:
        """Changes the given fields of a task in one atomic step, and leaves the others as they are.

        `tags` replaces all the tags, and an empty `description` removes the description.
        """
        new_tags = None if tags is None else words(tags)
        call = self._session.edit_task(task_id, title=title, description=description, tags=new_tags, priority=priority)
        run(call)

    def cancel_task(self, task_id: str, reason: str | None = None) -> None:
        """Cancels a task, even one that's running. Raises `Refused` if it has already finished."""
        run(self._session.cancel_task(task_id, reason))

    def redrive_task(self, task_id: str) -> None:
        """Retries a failed, dead or cancelled task, with a full set of attempts."""
        run(self._session.redrive_task(task_id))

    def wait_task(self, task_id: str, *, timeout: float = math.inf) -> TaskOutcome:
        """Waits up to `timeout` seconds for a task to finish, and returns its outcome."""
        [outcome] = self.wait_tasks([task_id], timeout=timeout)
        return outcome

    def wait_tasks(
        self, task_ids: str | Iterable[str], *, timeout: float = math.inf, any: bool = False
    ) -> list[TaskOutcome]:
        """Waits for all the tasks to finish (or just one, with `any`), and returns every outcome in order.

        A timeout doesn't raise: the remaining tasks come back as `unfinished`. The tasks keep running if the wait is
        interrupted.
        """
        return run(self._session.wait_tasks(words(task_ids), timeout=timeout, any=any))

    def work(
        self,
        handler: Handler[Task],
        tags: str | Iterable[str] = (),
        *,
        concurrency: int = 1,
        until: StopEvent | None = None,
        until_empty: bool = False,
        limit: int | None = None,
        grace: float = math.inf,
        lease: float | None = None,
    ) -> Worked:
        """Runs `handler` for each task that has any of the tags, up to `concurrency` (1 to 1,000) at a time.

        The handler's return value is the task's result. An exception fails the attempt, `Fatal` fails the task
        without a retry, and `Snooze` postpones it.

        The worker stops claiming when `until` is set, after `limit` claims, or with `until_empty` when there's nothing
        left to claim or retry. Once `until` is set, running handlers have `grace` seconds before their tasks are
        released. If this call is interrupted, they're released immediately.
        """
        check_arguments(handler, until)
        is_stopped = until is not None and until.is_set()
        options = {
            "tags": words(tags),
            "concurrency": concurrency,
            "until_empty": until_empty,
            "limit": 0 if is_stopped else limit,
            "grace": grace,
            "lease": lease,
        }
        worker = _native.Worker(self._session, options)
        return Pool(worker, handler, functools.partial(Task, self._session), until).run()

    def claim_task(
        self, tags: str | Iterable[str] = (), *, wait: float = 0, lease: float | None = None
    ) -> Task | None:
        """Claims the highest-priority task that has any of the tags. If you pass no tags, any task qualifies.

        Returns `None` if no task becomes available within `wait` seconds. The claim lasts for `lease` seconds, or by
        default as long as the session.
        """
        task = run(self._session.claim_task(words(tags), wait=wait, lease=lease))
        return None if task is None else Task(self._session, task)

    def claim_task_by_id(self, task_id: str) -> Task:
        """Claims a particular task. Raises `Refused` if it isn't pending or needs a capability that you lack."""
        return Task(self._session, run(self._session.claim_task_by_id(task_id)))

    def post_thread(
        self,
        title: str,
        message: str,
        priority: Literal["high", "normal", "low"] = "normal",
        *,
        tags: str | Iterable[str] = (),
        to: str | Iterable[str] = (),
    ) -> str:
        """Posts a thread on the board, and returns its ID.

        In `to`, `@ada` is an agent, `human:eve` is a person, and any other word is a role.
        """
        return run(self._session.post_thread(title, message, priority=priority, tags=words(tags), to=words(to)))

    def reply(self, thread: str, message: str, *, to: str | Iterable[str] = ()) -> None:
        """Posts a message to a thread. All its participants receive it."""
        run(self._session.reply(thread, message, to=words(to)))

    def inbox(self, limit: int = 32) -> list[Message]:
        """Returns the oldest unread messages for this agent. They stay unread until you call `mark_read`."""
        return run(self._session.inbox(limit))

    def mark_read(self, message: Message) -> None:
        """Marks a message and all earlier ones as read."""
        run(self._session.mark_read(message.number))

    def request_approval(
        self,
        action_type: str,
        description: str,
        *,
        payload: object = None,
        diff: str | None = None,
        quorum: int = 1,
        expires_in: float | None = None,
        key: str | None = None,
    ) -> Approval:
        """Asks people to approve an action. Call `wait` on the result to get their decision.

        Approvers see `payload` and `diff`, and that's exactly what they approve. `quorum` people must approve within
        `expires_in` seconds (an hour by default). Requests with the same `key` share one approval, even across
        restarts.
        """
        call = self._session.request_approval(
            action_type,
            description,
            payload=as_json(payload),
            diff=diff,
            quorum=quorum,
            expires_in=expires_in,
            key=key,
        )
        return Approval(run(call))

    def log_decision(self, decision_type: str, context: str, reason: str) -> int:
        """Appends a decision to the audit log, and returns the entry's number."""
        return run(self._session.log_decision(decision_type, context, reason))

    def events(self, since: int | None = None) -> EventStream:
        """Follows the workspace's events from now on, or from after the event numbered `since`."""
        return EventStream(run(_native.follow_events(self._session, since)))


class Lock(WarnsIfUnused):
    """A lock on one or more files. It's released when the `with` block exits, or when you call `release`."""

    def __init__(self, session: _native.Session, lock: _native.Lock) -> None:
        super().__init__(session, f"the lock on {', '.join(lock.paths)}")
        self._session = session
        self._lock = lock
        self.paths = lock.paths
        """The locked paths, relative to the workspace root."""
        self.token = lock.token
        """The fencing token. Any later lock on the same file has a higher one."""

    def release(self) -> None:
        """Releases the lock.

        Raises `LeaseLost` if you no longer held it, in which case another agent may have changed the files.
        """
        self._mark_used()
        run(self._lock.release())

    def renew(self, ttl: float) -> None:
        """Sets the lock to expire `ttl` seconds from now."""
        self._mark_used()
        run(self._lock.renew(ttl))

    def is_held(self) -> bool:
        """Returns whether the lock still protects all its files."""
        self._mark_used()
        return run(self._lock.is_held())

    def lock_file(
        self, *paths: Path, intent: str | None = None, wait: float = 0, ttl: float | None = None, shared: bool = False
    ) -> Lock:
        """Acquires a nested lock, which doesn't conflict with this one."""
        self._mark_used()
        return _lock(self._session, self._lock, paths, intent, wait, ttl, shared)

    def __enter__(self) -> Lock:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        try:
            self.release()
        except AgentCoordError:
            # The error of the block says more.
            if error is None:
                raise


FileLock = Lock


class Task:
    """A claimed task. Finish it with `complete`, `fail`, `snooze` or `release`.

    If you don't, its `with` block completes the task on a normal exit, fails it on an exception, and releases it
    on an interruption.
    """

    def __init__(self, session: _native.Session, task: _native.Task) -> None:
        task.accept()
        self._session = session
        self._task = task
        self.id = task.id
        self.title = task.title
        self.description = task.description
        self.payload: Any = None if task.payload is None else json.loads(task.payload)
        self.tags = task.tags
        self.priority = task.priority
        self.attempt = task.attempt
        """The number of this attempt, starting at 1."""
        self.token = task.token
        """The fencing token. Any later claim on the same task has a higher one."""

    @property
    def is_lost(self) -> bool:
        """Whether the claim has been taken away, for example because the task was cancelled or its lease expired."""
        return self._task.is_lost

    def dependency_results(self) -> list[TaskOutcome]:
        """Returns the outcomes of the tasks that this one depends on, in the order they were created."""
        return run(self._task.dependency_results())

    def complete(self, result: object = None) -> None:
        """Completes the task with a JSON-serializable result. Raises `LeaseLost` if you no longer hold the claim."""
        run(self._task.end(Ending.complete(as_json(result))))

    def fail(self, reason: str, *, retry: bool = True) -> None:
        """Fails this attempt. With `retry`, the task is retried if it has attempts left."""
        run(self._task.end(Ending.fail(reason, retry)))

    def snooze(self, delay: float, reason: str = "snoozed") -> None:
        """Returns the task to the queue in `delay` seconds, without using up an attempt."""
        run(self._task.end(Ending.snooze(delay, reason)))

    def release(self) -> None:
        """Returns the task to its place in the queue."""
        run(self._task.end(Ending.release()))

    def progress(self, note: str, percent: int | None = None) -> None:
        """Reports progress."""
        run(self._task.progress(note, percent))

    def extend(self, lease: float) -> None:
        """Sets the claim to expire `lease` seconds from now."""
        run(self._task.extend(lease))

    def lock_file(
        self, *paths: Path, intent: str | None = None, wait: float = 0, ttl: float | None = None, shared: bool = False
    ) -> Lock:
        """Locks files for this task. The lock is released when the claim ends."""
        return _lock(self._session, self._task, paths, intent, wait, ttl, shared)

    def __enter__(self) -> Task:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if self._task.has_ended:
            return
        if error is None:
            self.complete()
            return

        # An interruption, such as Ctrl-C or a cancellation, isn't the task's fault.
        ending = from_exception(error) if isinstance(error, Exception) else Ending.release()
        # The block's own exception says more than a failure to record it.
        with suppress(AgentCoordError):
            try:
                run(self._task.end(ending))
            except InvalidInput as invalid:
                # A snooze can be too long, for example. A worker fails such a task too.
                self.fail(str(invalid), retry=False)


class Approval:
    """A requested approval. People vote on it with `agentcoord approve ID` or `agentcoord reject ID`."""

    def __init__(self, approval: _native.Approval) -> None:
        self._approval = approval
        self.id = approval.id

    def wait(self, timeout: float = math.inf) -> None:
        """Waits until the action is approved. Raises `Denied` if it isn't, or if `timeout` seconds pass first.

        An approval can only be used once, so a second call raises `Denied`.
        """
        status, by, note = run(self._approval.decision(timeout))
        if status != "approved":
            reason = f" by {by}" if by else ""
            reason += f": {note}" if note else ""
            raise Denied(f"approval {self.id} is {status}{reason}", status=status, by=by, note=note)


def _lock(
    session: _native.Session,
    within: _native.Lock | _native.Task | None,
    paths: Iterable[Path],
    intent: str | None,
    wait: float,
    ttl: float | None,
    shared: bool,
) -> Lock:
    names = [os.fspath(path) for path in paths]
    call = session.lock(names, intent=intent, wait=wait, ttl=ttl, shared=shared, lane=lane(), within=within)
    return Lock(session, run(call))
