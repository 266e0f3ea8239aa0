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

    All threads in a process can share one session. The session ends when the `with` block
    exits, when you call `close`, or when the process exits. Its locks are then released, and its tasks return to the
    queue.
    """

    def __init__(self, session: _native.Session) -> None:
        self._session = session
        self.name = session.name
        """The agent's name. If the name you asked for was already taken, a number is appended to it."""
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

        Without Redis, the agents on this machine share a SQLite database. If you omit `redis_url`, `backend`,
        `namespace` or `state_dir`, it's read from the corresponding environment variable, such as
        `AGENTCOORD_REDIS_URL`. The `agentcoord` command uses the same variables.

        With `use_settings=True`, the session uses the same settings as the CLI and hooks. These settings come from your
        user config file, and from `.agentcoord/config.toml` once it's approved with `agentcoord trust`. Explicit
        arguments take precedence.

        `approvers` is the path of an SSH `allowed_signers` file. If you pass it, `Approval.wait` only counts votes that
        are signed with a key in that file. It ignores votes signed with a key in the `revoked_approvers` file.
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
        """Closes the session, and returns once it has closed. Does nothing in a forked process."""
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
        """Announces a job that will take this many seconds. The agent won't be reported as stuck during that time."""
        run(self._session.busy_for(seconds))

    def lock_file(
        self, *paths: Path, intent: str | None = None, wait: float = 0, ttl: float | None = None, shared: bool = False
    ) -> Lock:
        """Locks one or more files. Either all of them are locked, or none are.

        A directory such as `src/` covers everything in it, and a pattern such as `*.py` covers every matching file.
        `wait` is how many seconds to wait for other agents (`math.inf` for no limit), and `ttl` is the number of
        seconds until the lock expires. Pass `shared=True` for a read lock, which several agents can hold at once.

        Raises `LockHeld` if there's a conflicting lock, even one that this session holds. Raises `Deadlock` if waiting
        would block forever.
        """
        return _lock(self._session, None, paths, intent, wait, ttl, shared)

    def locks(
        self, *paths: str, intent: str | None = None, wait: float = 0
    ) -> Callable[[Tool[P, T]], Tool[P, T]]:
        """Returns a decorator that keeps the files locked while a function runs.

        Use it on functions that you expose to an LLM as tools. A path can contain placeholders for the function's
        arguments. For example, `{name}` is replaced with the argument called `name`.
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
        """Lists the locks that are held in the workspace, sorted by path."""
        return run(_native.list_locks(self._session))

    def semaphore(self, name: str, permits: int) -> Semaphore:
        """Returns the semaphore with this name. `permits` is how many callers can hold it at once (1 to 64).

        Semaphores are created and removed automatically. If callers pass different values for `permits`, the largest
        value applies.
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
        """Creates a task and returns its ID. Tasks with priority 5 are claimed first, and tasks with priority 1 last.

        `payload` can be any JSON-serializable value. `depends_on` lists the tasks that must complete before this one
        can be claimed. Repeating a call with the same `key` doesn't create a second task. `touches` lists the paths
        that you expect the task to change. AgentCoord tries not to have two agents working on the same paths at once.
        `NewTask` describes the other options.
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
        """Creates any number of tasks, and returns their IDs in the same order. A string is treated as a title.

        Large batches are written in chunks of up to 100 tasks, so a call can fail partway through. If you give each
        task a `key`, you can repeat the call without creating duplicates.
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
        """Cancels a task, even one that's running. Raises `Refused` if it's already completed or cancelled."""
        run(self._session.cancel_task(task_id, reason))

    def redrive_task(self, task_id: str) -> None:
        """Retries a task that failed, ran out of attempts or was cancelled. Its attempt count is reset."""
        run(self._session.redrive_task(task_id))

    def wait_task(self, task_id: str, *, timeout: float = math.inf) -> TaskOutcome:
        """Waits for a task to finish, and returns its outcome. `timeout` is the maximum wait, in seconds."""
        [outcome] = self.wait_tasks([task_id], timeout=timeout)
        return outcome

    def wait_tasks(
        self, task_ids: str | Iterable[str], *, timeout: float = math.inf, any: bool = False
    ) -> list[TaskOutcome]:
        """Waits for all the tasks to finish, and returns their outcomes in the same order as `task_ids`.

        With `any=True`, it returns as soon as one task finishes. A timeout doesn't raise an exception. Instead, tasks
        that haven't finished have the status `unfinished`. If the wait is interrupted, the tasks keep running.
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
        """Claims tasks and calls your handler for each one. If you pass `tags`, a task must have at least one of them.

        `concurrency` is how many handlers can run at once (1 to 1,000). The handler's return value is the task's
        result. If the handler raises `Fatal`, the task fails without a retry. If it raises `Snooze`, the task is
        postponed. Any other exception counts as a failed attempt.

        `limit` is the maximum number of tasks to claim. With `until_empty=True`, the worker stops when there's nothing
        left to claim or retry. To stop the worker yourself, pass a `threading.Event` as `until` (an `asyncio.Event` in
        `agentcoord.aio`). When you set the event, the worker stops claiming tasks. Running handlers then get `grace`
        seconds to finish before their tasks are released. If this call is interrupted, the tasks are released
        immediately.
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

        `wait` is how many seconds to wait for a task. Returns `None` if no task becomes available in that time. `lease`
        is how many seconds the claim lasts. By default, it lasts as long as the session.
        """
        task = run(self._session.claim_task(words(tags), wait=wait, lease=lease))
        return None if task is None else Task(self._session, task)

    def claim_task_by_id(self, task_id: str) -> Task:
        """Claims a particular task.

        Raises `Refused` if the task isn't pending, or if it requires a capability that this session doesn't have.
        """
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

        `to` lists the recipients, such as `agent:ada`, `role:reviewer` or `human:eve`. A plain name, such as `ada` or
        `@ada`, means the agent with that name. If there's no such agent, it means the role with that name.
        """
        return run(self._session.post_thread(title, message, priority=priority, tags=words(tags), to=words(to)))

    def reply(self, thread: str, message: str, *, to: str | Iterable[str] = ()) -> None:
        """Posts a message to a thread. The thread's other participants all receive the message."""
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

        Approvers are shown `payload` and `diff`, and a vote is only valid for that exact payload and diff. `quorum` is
        the number of people who must approve. `expires_in` is how many seconds they have to decide (an hour by
        default). If you repeat a request with the same `key`, even after a restart, you get the existing approval.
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
        """Returns a stream of the workspace's new events. To resume after an event, set `since` to its number."""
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
        """The lock's fencing token. Any later lock on the same file has a higher token."""

    def release(self) -> None:
        """Releases the lock.

        Raises `LeaseLost` if you had already lost the lock. In that case, another agent may have changed the files.
        """
        self._mark_used()
        run(self._lock.release())

    def renew(self, ttl: float) -> None:
        """Renews the lock. `ttl` is the number of seconds from now until it expires."""
        self._mark_used()
        run(self._lock.renew(ttl))

    def is_held(self) -> bool:
        """Returns whether the lock still protects all its files."""
        self._mark_used()
        return run(self._lock.is_held())

    def lock_file(
        self, *paths: Path, intent: str | None = None, wait: float = 0, ttl: float | None = None, shared: bool = False
    ) -> Lock:
        """Acquires a nested lock, which doesn't conflict with this lock even if they cover the same files."""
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

    You can also use the task as a context manager, which finishes it automatically. A normal exit completes the task,
    an error fails the attempt, and an interruption (such as Ctrl-C) releases the task.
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
        """The claim's fencing token. Any later claim on the same task has a higher token."""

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
        """Marks this attempt as failed. The task is retried if it has attempts left, unless you pass `retry=False`."""
        run(self._task.end(Ending.fail(reason, retry)))

    def snooze(self, delay: float, reason: str = "snoozed") -> None:
        """Postpones the task without using up an attempt. `delay` is how many seconds to postpone it for."""
        run(self._task.end(Ending.snooze(delay, reason)))

    def release(self) -> None:
        """Gives up the claim, and puts the task back in its original place in the queue."""
        run(self._task.end(Ending.release()))

    def progress(self, note: str, percent: int | None = None) -> None:
        """Reports progress on the task, with a note and an optional percentage."""
        run(self._task.progress(note, percent))

    def extend(self, lease: float) -> None:
        """Extends the claim. `lease` is the number of seconds from now until it expires."""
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
    """A request for approval. People vote on it with `agentcoord approve ID` or `agentcoord reject ID`."""

    def __init__(self, approval: _native.Approval) -> None:
        self._approval = approval
        self.id = approval.id

    def wait(self, timeout: float = math.inf) -> None:
        """Waits for a decision, and returns normally if the action is approved.

        `timeout` is the maximum wait, in seconds. Raises `Denied` if the action isn't approved, or if the wait times
        out. An approval can only be used once, so a second call also raises `Denied`.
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
