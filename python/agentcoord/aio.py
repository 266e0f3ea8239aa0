"""The client for asyncio. `agentcoord.CoordinationClient` has the same methods for ordinary code."""

from __future__ import annotations

import functools
import math
import sys
from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from types import TracebackType
from typing import TYPE_CHECKING, Any, Literal, ParamSpec, TypeVar, cast

from . import _json, _native
from ._async.chunks import TaskStream
from ._async.events import EventStream
from ._async.limiter import Limiter, Reservation
from ._async.routing import Definitions, Routes, build_routes, surround
from ._async.semaphore import Permit, Semaphore
from ._async.steps import as_run
from ._async.views import AgentRegistry, ApprovalWorkflow, AuditLog, Board, TaskQueue
from ._async.workflow import WorkflowMethods
from ._awaiting import in_order, lane, lock_around, pending, require_decided, run
from ._bridge import parse
from ._bridge.calls import call_site
from ._bridge.current_task import adopted
from ._bridge.parse import Duration, Path, Paths, Priority, Timeout, Words
from ._calling.builder import TaskBuilder, TaskHandle
from ._calling.sessions import lend_session, lend_to_tests, open_temporary, stop_lending, test_sessions
from ._definition import Definition, define
from ._locks.held import Held
from ._native import Ending, Message
from ._new_task import NewTask, encode, require_same_classes
from ._session import absolute, create_temporary, delete_temporary, name_crash
from ._step import step
from ._worker import sigterm as _sigterm
from ._worker.around import check_around
from ._worker.asyncio_pool import (
    CANCELS_HANDLERS,
    IS_ASYNC,
    Around,
    Handler,
    Pool,
    StopEvent,
    check_arguments,
    wait_forever,
)
from ._worker.web_frameworks import list_setups
from ._worker.endings import after_block, after_fail, after_snooze
from ._worker.exits import fail_exiting_handlers
from ._workflow.run import Run, current_run
from ._workflow.steps import find_enclosing_step
from ._workflow.telemetry import is_collecting_spans, report_sending, report_worker
from ._workflow.unawaited import require_awaited
from .errors import AgentCoordError, Denied, Fatal, InvalidInput, NoMessage, Snooze, TaskFailed, TaskLost
from .records import LockInfo, Schedule, TaskInfo, TaskOutcome, Worked

if TYPE_CHECKING:
    from typing_extensions import TypeForm

__all__ = [
    "AgentRegistry",
    "Approval",
    "ApprovalWorkflow",
    "AuditLog",
    "Board",
    "CoordinationClient",
    "Definition",
    "Denied",
    "EventStream",
    "Fatal",
    "FileLock",
    "Limiter",
    "Lock",
    "Message",
    "NewTask",
    "NoMessage",
    "Permit",
    "Reservation",
    "Semaphore",
    "Snooze",
    "Task",
    "TaskBuilder",
    "TaskFailed",
    "TaskHandle",
    "TaskOutcome",
    "TaskQueue",
    "TaskStream",
    "TempWorkspace",
    "define",
    "step",
]

P = ParamSpec("P")
T = TypeVar("T")


class CoordinationClient:
    """An agent's session in a workspace.

    All threads and event loops in a process can share one session. The session ends when the `async with` block
    exits, when you call `close`, or when the process exits. Its locks are then released, and its tasks return to the
    queue. If the session expires, the client opens a new one.
    """

    def __init__(self, session: _native.Session) -> None:
        if isinstance(session, str):
            raise TypeError(f"to open a session, call CoordinationClient.session({session!r})")
        self._session = session
        self._has_worked = False
        self.agents: AgentRegistry = AgentRegistry(session)
        self.tasks: TaskQueue = TaskQueue(session)
        self.board: Board = Board(session)
        self.approvals: ApprovalWorkflow = ApprovalWorkflow(session)
        self.audit: AuditLog = AuditLog(session)

    @property
    def name(self) -> str:
        """The agent's name. If the name you asked for was already taken, a number is appended to it."""
        return self._session.name

    @classmethod
    @pending
    async def session(
        cls,
        name: str,
        role: str = "agent",
        working_on: str | None = None,
        *,
        redis_url: str | None = None,
        backend: Literal["auto", "sqlite", "redis", "fallback"] | None = None,
        durability: Literal["process", "power"] | None = None,
        namespace: str | None = None,
        directory: Path | None = None,
        state_dir: Path | None = None,
        capabilities: Words = (),
        use_settings: bool | None = None,
        approvers: Path | None = None,
        revoked_approvers: Path | None = None,
    ) -> CoordinationClient:
        """Opens a session.

        ```python
        async with CoordinationClient.session("reviewer") as coord:
            await coord.working_on("Reading the new pull requests")
        ```

        The session follows the same settings as the CLI and hooks. They come from environment variables, such as
        `AGENTCOORD_REDIS_URL`, from your user config file, and from `.agentcoord/config.toml` once it's approved with
        `agentcoord trust`. Explicit arguments take precedence, and `use_settings=False` ignores the two files. Without
        Redis, the agents on this machine share a SQLite database.

        With `durability="process"`, SQLite doesn't wait for the disk, so a power failure can lose acknowledged work.

        `directory` selects the workspace, and relative paths start from it. If you omit it, the current directory
        selects the workspace, and relative paths follow the current directory for as long as it's in the same worktree.

        `approvers` is the path of an SSH `allowed_signers` file. If you pass it, `Approval.wait` only counts votes that
        are signed with a key in that file. It ignores votes signed with a key in the `revoked_approvers` file.
        """
        name, role = parse.text("name", name), parse.text("role", role)
        working_on = parse.optional(parse.text, "working_on", working_on)
        words = parse.words("capabilities", capabilities)

        # This is how a view under test finds the tasks that it has enqueued.
        if test_sessions and not (redis_url or namespace or directory or state_dir):
            *_, path = test_sessions.values()
            return cls(await run(open_temporary(path, name, role, working_on, words)))

        call = _native.open(
            name=name,
            role=role,
            working_on=working_on,
            capabilities=words,
            redis_url=parse.optional(parse.text, "redis_url", redis_url) or None,
            backend=parse.optional(parse.text, "backend", backend) or None,
            durability=parse.optional(parse.text, "durability", durability) or None,
            namespace=parse.optional(parse.text, "namespace", namespace) or None,
            directory=parse.optional(parse.local_path, "directory", directory),
            state_dir=parse.optional(parse.local_path, "state_dir", state_dir) or None,
            ignores_files=parse.optional(parse.flag, "use_settings", use_settings) is False,
            approvers=absolute(parse.optional(parse.local_path, "approvers", approvers)),
            revoked_approvers=absolute(parse.optional(parse.local_path, "revoked_approvers", revoked_approvers)),
        )
        client = cls(await run(call))
        if name == "test":
            lend_to_tests(client, client._session)
        return client

    async def close(self) -> None:
        """Closes the session, and returns once it has closed. In a forked child process, this does nothing."""
        await self._close(has_finished_block=False)

    async def _close(self, *, has_finished_block: bool, error: BaseException | None = None) -> None:
        stop_lending(self)
        # The search is too slow for a session that's opened for each web request.
        if self._has_worked:
            fail_exiting_handlers()
        call = self._session.close(has_finished_block=has_finished_block, error=name_crash(error))
        if call:
            await run(call)

    async def __aenter__(self) -> CoordinationClient:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self._close(has_finished_block=error is None, error=error)

    async def working_on(self, what: str) -> None:
        """Tells other agents what this one is working on."""
        await run(self._session.working_on(parse.text("what", what)))

    async def busy_for(self, seconds: Duration) -> None:
        """Announces a job that will take this long. Meanwhile, the handler or agent isn't reported as stuck."""
        await run(self._session.busy_for(parse.seconds("seconds", seconds)))

    @pending
    async def lock_file(
        self,
        *paths: Paths,
        intent: str | None = None,
        wait: Timeout = 0,
        ttl: Duration | None = None,
        shared: bool = False,
    ) -> Lock:
        """Locks one or more files. Either all of them are locked, or none are.

        ```python
        async with coord.lock_file("src/api.py", "docs/", intent="Add /health", wait=60):
            ...  # Edit the files here.
        ```

        A directory such as `src/` covers everything in it, and a pattern such as `*.py` covers every matching file.
        `wait` is how long to wait for other agents (`None` for no limit), and `ttl` is how long the lock lasts before
        it expires. Pass `shared=True` for a read lock, which several agents can hold at once.

        Raises `LockHeld` if there's a conflicting lock, even one that this session holds. Raises `Deadlock` if waiting
        would block forever.
        """
        return await _lock(self._session, None, paths, intent, wait, ttl, shared)

    def locks(
        self, *paths: Paths, intent: str | None = None, wait: Timeout = 0
    ) -> Callable[[Callable[P, T]], Callable[P, T]]:
        """Returns a decorator that keeps the files locked while a function runs.

        Use it on functions that you expose to an LLM as tools. A path can contain placeholders for the function's
        arguments. For example, `{name}` is replaced with the argument called `name`.

        A generator holds the lock from its first item until it's exhausted or closed. A `contextmanager` function holds
        it for the whole block.
        """
        templates = [path for given in paths for path in parse.paths("paths", given)]
        lock = functools.partial(
            self.lock_file, intent=parse.optional(parse.text, "intent", intent), wait=parse.timeout("wait", wait)
        )
        return lambda tool: lock_around(tool, templates, lock)

    async def list_locks(self) -> list[LockInfo]:
        """Lists the locks that are held in the workspace, sorted by path."""
        return await run(_native.list_locks(self._session))

    def semaphore(self, name: str, permits: int) -> Semaphore:
        """Returns the semaphore with this name. `permits` is how many callers can hold it at once (1 to 64).

        ```python
        async with coord.semaphore("model", 4):
            await ask_model("Write a haiku")
        ```

        Semaphores are created and removed automatically. If callers pass different values for `permits`, the largest
        value applies.
        """
        return Semaphore(self._session, name, permits)

    def limiter(
        self,
        name: str,
        *,
        per: Duration = 60,
        requests: int | None = None,
        tokens: int | None = None,
        burst: Duration | None = None,
    ) -> Limiter:
        """Returns the rate limiter with this name, which allows `requests` calls and `tokens` tokens every `per`.

        ```python
        limiter = coord.limiter("model", per=60, requests=1000, tokens=450_000)
        await limiter.take(tokens=500)
        await ask_model("Write a haiku")
        ```

        Every process in the workspace shares it, and there's nothing to create or delete. `burst` is how much unused
        quota can be spent at once, expressed as a duration: `burst=5` allows five seconds' worth. The default is a
        sixtieth of `per`.
        """
        limiter = _native.Limiter(
            self._session,
            parse.text("name", name),
            parse.seconds("per", per),
            parse.optional(parse.integer, "requests", requests),
            parse.optional(parse.integer, "tokens", tokens),
            parse.optional(parse.seconds, "burst", burst),
        )
        return Limiter(limiter)

    async def schedule(
        self, name: str, cron: str, task: NewTask | str, *, zone: str = "UTC", skip_if_unfinished: bool = False
    ) -> Schedule:
        """Creates a copy of `task` whenever `cron` matches, in the background, until this client is closed.

        ```python
        await coord.schedule("digest", "0 9 * * 1-5", "Write the digest", zone="Europe/Paris")
        ```

        Any number of processes can run the same schedule, and each occurrence gets one task. If occurrences are missed
        because no process was running, the next process to start catches up with a single late run. The task can't have
        a key, a start time or dependencies.

        With `skip_if_unfinished=True`, a run is skipped while the last one's task is unfinished.
        """
        name, cron, zone = parse.text("name", name), parse.text("cron", cron), parse.text("zone", zone)
        skip = parse.flag("skip_if_unfinished", skip_if_unfinished)
        return await run(_native.start_schedule(self._session, name, cron, zone, encode(task), skip))

    async def unschedule(self, name: str) -> bool:
        """Stops a schedule in every process, until one of them starts it again. Returns whether it existed."""
        return await run(_native.remove_schedule(self._session, parse.text("name", name)))

    async def schedules(self) -> list[Schedule]:
        """Lists the workspace's schedules by name, each with its last and next run."""
        return await run(_native.list_schedules(self._session))

    async def create_task(
        self,
        title: str | NewTask,
        *,
        description: str | None = None,
        tags: Words = (),
        priority: Priority = 3,
        payload: object = None,
        depends_on: Words = (),
        key: str | None = None,
        touches: Paths = (),
        requires: Words = (),
        max_attempts: int | None = None,
        backoff: Duration | None = None,
        lease: Duration | None = None,
        delay: Duration | None = None,
        not_before: datetime | None = None,
        group: str | None = None,
        group_limit: int | None = None,
        replace: bool = False,
        rerun: bool | Literal["queue"] = False,
        cleanup: str | None = None,
    ) -> str:
        """Creates a task and returns its ID. Tasks with priority 5 are claimed first, and tasks with priority 1 last.

        ```python
        draft = await coord.create_task("Draft a reply", tags="draft", payload={"ticket": 42})
        await coord.create_task("Send the reply", tags="mail", depends_on=draft)
        ```

        `payload` can be JSON, a model or a dataclass. `depends_on` lists the tasks that must complete before this one
        can be claimed. Repeating a call with the same `key` doesn't create a second task. `touches` lists the paths
        that you expect the task to change. AgentCoord tries not to have two agents working on the same paths at once.
        The tasks in a `group` run one at a time and in order, unless `group_limit` lets several run at once. `NewTask`
        describes the other options.

        Instead of a title and options, you can pass a `NewTask`, such as one that a definition has built.
        """
        task = NewTask(
            "" if isinstance(title, NewTask) else title,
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
            group=group,
            group_limit=group_limit,
            replace=replace,
            rerun=rerun,
            cleanup=cleanup,
        )
        if isinstance(title, NewTask):
            if task != NewTask(""):
                raise TypeError("give the options to the NewTask, or to the definition's `new`, instead of create_task")
            task = title
        [task_id] = await self.create_tasks([task])
        return task_id

    async def create_tasks(self, tasks: Iterable[NewTask | str]) -> list[str]:
        """Creates any number of tasks, and returns their IDs in the same order. A string is treated as a title.

        Large batches are written in chunks of up to 100 tasks, so a call can fail partway through. If you give each
        task a `key`, you can repeat the call without creating duplicates.
        """
        with report_sending("create task") as trace_context:
            encoded = [encode(task, trace_context) for task in parse.several(tasks)]
            task_ids, stored = await run(self._session.create_tasks(encoded))
        require_same_classes(encoded, task_ids, stored)
        return task_ids

    async def edit_task(
        self,
        task_id: str,
        *,
        title: str | None = None,
        description: str | None = None,
        tags: Words = None,
        priority: Priority | None = None,
    ) -> None:
        """Changes the given fields of a task in one transaction, and leaves the others as they are.

        `tags` replaces all the tags, and an empty `description` removes the description.
        """
        call = self._session.edit_task(
            parse.text("task_id", task_id),
            title=parse.optional(parse.text, "title", title),
            description=parse.optional(parse.text, "description", description),
            tags=parse.optional(parse.words, "tags", tags),
            priority=parse.optional(parse.priority, "priority", priority),
        )
        await run(call)

    async def cancel_task(self, task_id: str, reason: str | None = None) -> None:
        """Cancels a task, even one that's running. Raises `Refused` if it's already completed or cancelled."""
        await run(self._session.cancel_task(parse.text("task_id", task_id), parse.optional(parse.text, "reason", reason)))

    async def cancel_tasks(
        self, *, tag: str | None = None, group: str | None = None, error: str | None = None, reason: str | None = None
    ) -> list[str]:
        """Cancels the unfinished, failed and dead tasks with a tag or in a group, and returns their IDs.

        ```python
        await coord.cancel_tasks(group="acme", reason="They have unsubscribed")
        ```

        The matching tasks are listed first, and none of them can start while they're being cancelled. `error` selects
        only the failed and dead tasks whose error contains that text, in which `*` matches anything.
        """
        tag, group = parse.optional(parse.text, "tag", tag), parse.optional(parse.text, "group", group)
        error, reason = parse.optional(parse.text, "error", error), parse.optional(parse.text, "reason", reason)
        return await run(_native.cancel_tasks(self._session, tag, group, error, reason))

    async def pause_tasks(self, *, tag: str | None = None, group: str | None = None, reason: str | None = None) -> bool:
        """Keeps tasks from starting: those with a tag, those in a group, or by default all of them.

        ```python
        await coord.pause_tasks(tag="draft", reason="The model is down")
        ```

        The pause includes tasks that are added later. Running tasks are left to finish, and paused tasks don't use up
        any attempts. Returns `False` if this pause was already in effect.
        """
        tag, group = parse.optional(parse.text, "tag", tag), parse.optional(parse.text, "group", group)
        return await run(self._session.pause_tasks(tag, group, parse.optional(parse.text, "reason", reason)))

    async def resume_tasks(self, *, tag: str | None = None, group: str | None = None) -> bool:
        """Ends the pause that had the same `tag` or `group`, and returns its tasks to the queue in their old order.

        Other pauses stay in effect. Returns `False` if there was no such pause.
        """
        tag, group = parse.optional(parse.text, "tag", tag), parse.optional(parse.text, "group", group)
        return await run(self._session.resume_tasks(tag, group))

    async def send_to_task(self, task_id: str, message: object, *, key: str | None = None, topic: str | None = None) -> bool:
        """Sends a message for the task to `receive`. It can be anything that a payload can.

        Only a `receive` with the same `topic` takes it, and each topic has its own order.

        If the task has already been sent a message with this `key`, this sends nothing and returns `False`. Raises
        `Refused` if the task has finished, or has been sent 1,000 messages.
        """
        text = _json.encode_input("message", message) or "null"
        key, topic = parse.optional(parse.text, "key", key), parse.optional(parse.text, "topic", topic)
        with report_sending("send message") as trace_context:
            letter = (text, key, topic, trace_context)
            return await run(self._session.send_to_task(parse.text("task_id", task_id), letter))

    async def retry_task(
        self, task_id: str, *, from_start: bool = False, from_step: str | None = None, resume: bool = False
    ) -> None:
        """Retries a task that failed, ran out of attempts, or was cancelled or parked. Its attempt count is reset.

        The task keeps its saved steps. If an approval was denied, the task asks for it again, and if subtasks failed,
        they're retried. `from_start=True` forgets the steps, and cancels the task's pending approval and unfinished
        subtasks. It also works on a waiting task. `from_step` does the same for the call with that name, and everything
        that was saved after it.

        If a cleanup or a later step may have undone the saved steps, this raises `Refused`, unless you pass one of
        those, or `resume=True` to build on them anyway. A task whose key has passed to a newer one is always refused.
        """
        task_id, step = parse.text("task_id", task_id), parse.optional(parse.text, "from_step", from_step)
        from_start, resume = parse.flag("from_start", from_start), parse.flag("resume", resume)
        await run(self._session.retry_task(task_id, from_start, step, resume))

    async def retry_tasks(
        self, *, tag: str | None = None, group: str | None = None, error: str | None = None
    ) -> list[str]:
        """Retries the failed, dead and parked tasks that match, oldest first. Returns their IDs.

        The arguments are the same as for `cancel_tasks`. Without `error`, it skips those that a person has rejected.
        It also skips any that `retry_task` would refuse, and logs a warning for each.
        """
        tag, group = parse.optional(parse.text, "tag", tag), parse.optional(parse.text, "group", group)
        return await run(_native.retry_tasks(self._session, tag, group, parse.optional(parse.text, "error", error)))

    async def watch_task(self, task_id: str) -> AsyncIterator[TaskInfo]:
        """Yields a task as it is now, and then after each progress note, new state or other change until it finishes."""
        watch = await run(_native.Tasks(self._session).watch(parse.text("task_id", task_id)))
        while task := await run(watch.next()):
            yield replace(task, state=_json.decode(task.state))

    def stream(self, task_id: str, *, after: str | None = None) -> TaskStream:
        """Reads what a task's steps `emit`, until the task finishes. To resume, pass a chunk's cursor as `after`.

        It also ends if the task fails, so check its outcome with `wait_task`.
        """
        task_id, after = parse.text("task_id", task_id), parse.optional(parse.text, "after", after)
        return TaskStream(_native.TaskStream(self._session, task_id, after))

    async def wait_task(self, task_id: str, *, timeout: Timeout = math.inf) -> TaskOutcome:
        """Waits for a task to finish, and returns its outcome. After `timeout`, its status is `unfinished`.

        ```python
        outcome = await coord.wait_task(task_id, timeout=60)
        if outcome.is_completed:
            print(outcome.result())
        ```
        """
        [outcome] = await self.wait_tasks([parse.text("task_id", task_id)], timeout=timeout)
        return outcome

    async def wait_tasks(
        self, task_ids: Words, *, timeout: Timeout = math.inf, any: bool = False
    ) -> list[TaskOutcome]:
        """Waits for all the tasks to finish, and returns their outcomes in the same order as `task_ids`.

        With `any=True`, it returns as soon as one task finishes. A timeout doesn't raise an exception. Instead, tasks
        that haven't finished have the status `unfinished`. If the wait is interrupted, the tasks keep running.
        """
        call = self._session.wait_tasks(
            parse.words("task_ids", task_ids, limit=1_000_000),
            timeout=parse.timeout("timeout", timeout),
            any=parse.flag("any", any),
        )
        return await run(call)

    async def work(
        self,
        handler: Handler[Task] | Definitions,
        tags: Words = (),
        *,
        concurrency: int = 1,
        until: StopEvent | None = None,
        until_empty: bool = False,
        until_done: bool = False,
        limit: int | None = None,
        grace: Timeout = math.inf,
        lease: Duration | None = None,
        around: Around[Task] | None = None,
    ) -> Worked:
        """Claims tasks and calls your handler for each one. If you pass `tags`, a task must have at least one of them.

        ```python
        async def draft(task: Task) -> str:
            return await ask_model(task.title)

        await coord.work(draft, "draft", concurrency=4, until_empty=True)
        ```

        Instead of a handler and tags, you can pass a list of definitions. The worker then runs their tasks and cleanups,
        and starts their schedules.

        `concurrency` is how many handlers can run at once (1 to 1,000). The handler's return value is the task's
        result. If the handler raises `Fatal`, the task fails without a retry. If it raises `Snooze`, the task is
        postponed. Any other exception counts as a failed attempt, and so does `sys.exit`.

        `lease` is how long each claim lasts unless the handler calls `task.extend`. A lease that expires counts as a
        crash, so to limit a handler's time, give its definition a `timeout` instead.

        `around` takes a task and returns a context manager, which surrounds each run and each cleanup in the handler's
        own thread or asyncio task. When a workflow stops to wait, the context manager exits normally. It can't suppress
        the handler's exceptions, and if it raises one itself, the attempt fails. In `agentcoord.aio`, it can also be
        asynchronous.

        `limit` is the maximum number of tasks to claim. With `until_empty=True`, the worker stops when none of its
        tasks is running or waiting, and there's nothing left to claim or retry. `until_done=True` also waits for the
        tasks that other workers are running, and for any delayed or blocked task that this worker could still run.

        To stop the worker yourself, pass a `threading.Event` as `until` (an `asyncio.Event` in `agentcoord.aio`). When
        you set the event, the worker stops claiming tasks. Running steps finish, and each task returns to the queue at
        its next new step or wait, or after `grace` seconds. If this call is interrupted, they all return immediately.

        On the main thread, SIGTERM stops the worker in the same way, and allows 20 seconds unless `grace` is finite.
        The process then exits. If a server or your program handles the signal, its handler runs too, and this call
        returns instead. In that case, passing `until` leaves stopping the worker to you.

        If the worker stops with an error, it logs that as well as raising it.
        """
        with report_worker():
            routes = build_routes(handler, parse.words("tags", tags))
            check_arguments(routes.handler, until)
            check_around(around, is_async=IS_ASYNC)
            handle = surround(self._wrap_handler(as_run(routes.handler)), around)
            handle = functools.reduce(surround, list_setups(is_async=IS_ASYNC), handle)
            self._has_worked = True
            is_stopped = until is not None and until.is_set()
            options = {
                "tags": routes.tags,
                "timeouts": routes.timeouts,
                "is_tracing": is_collecting_spans(),
                "concurrency": parse.integer("concurrency", concurrency),
                "until_empty": parse.flag("until_empty", until_empty),
                "until_done": parse.flag("until_done", until_done),
                "limit": 0 if is_stopped else parse.optional(parse.integer, "limit", limit),
                "grace": parse.timeout("grace", grace),
                "lease": parse.optional(parse.seconds, "lease", lease),
            }
            await self._start_schedules(routes)

        try:
            start = functools.partial(_native.Worker, self._session, options)
            with report_worker(), _sigterm.protect(start, has_until=until is not None) as worker:
                return await Pool(worker, handle, functools.partial(self._prepare_run, routes), until).run()
        finally:
            if _sigterm.is_terminating():
                await wait_forever()

    def _wrap_handler(self, handler: Handler[Task]) -> Handler[Task]:
        """A `WorkflowTest` replaces this."""
        return handler

    async def _start_schedules(self, routes: Routes) -> None:
        for each in routes.definitions:
            # A test mustn't depend on the time of day.
            if each._schedule is not None and self._session not in test_sessions:
                await self.schedule(each.name, each._schedule, each.new(), zone=each._zone, skip_if_unfinished=True)

    def _prepare_run(self, routes: Routes, task: _native.Task) -> Task:
        if task.arguments is not None and not routes.definitions:
            message = "the task has further arguments, which only a definition's handler can take"
            raise InvalidInput(message, field="arguments", given="some", allowed="none")
        lend_session(task, self._session)
        return Task(self, task)

    async def claim_task(
        self, tags: Words = (), *, wait: Timeout = 0, lease: Duration | None = None
    ) -> Task | None:
        """Claims the highest-priority task that has any of the tags. Without tags, it skips definitions' tasks.

        ```python
        if task := await coord.claim_task("draft", wait=30):
            await task.complete(await ask_model(task.title))
        ```

        `wait` is how long to wait for a task. Returns `None` if no task becomes available in that time. `lease` is how
        long the claim lasts. By default, it lasts as long as the session.
        """
        call = self._session.claim_task(
            parse.words("tags", tags),
            wait=parse.timeout("wait", wait),
            lease=parse.optional(parse.seconds, "lease", lease),
        )
        task = await run(call)
        return None if task is None else Task(self, task)

    async def claim_task_by_id(self, task_id: str) -> Task:
        """Claims a particular task.

        Raises `Refused` if the task isn't pending, or if it requires a capability that this session doesn't have.
        """
        return Task(self, await run(self._session.claim_task_by_id(parse.text("task_id", task_id))))

    async def post_thread(
        self,
        title: str,
        message: str,
        priority: Literal["high", "normal", "low"] = "normal",
        *,
        tags: Words = (),
        to: Words = (),
    ) -> str:
        """Posts a thread on the board, and returns its ID.

        ```python
        await coord.post_thread("Which time zone?", "The ticket doesn't say.", to="@human")
        ```

        `to` lists the recipients, such as `agent:ada`, `role:reviewer` or `human:eve`. A plain name, such as `ada` or
        `@ada`, means the agent with that name. If there's no such agent, it means the role with that name.
        `@human` reaches any person.
        """
        call = self._session.post_thread(
            parse.text("title", title),
            parse.text("message", message),
            priority=parse.text("priority", priority),
            tags=parse.words("tags", tags),
            to=parse.words("to", to),
        )
        return await run(call)

    async def reply(self, thread: str, message: str, *, to: Words = ()) -> None:
        """Posts a message to a thread. The thread's other participants all receive the message."""
        call = self._session.reply(parse.text("thread", thread), parse.text("message", message), to=parse.words("to", to))
        await run(call)

    async def inbox(self, limit: int | None = 32) -> list[Message]:
        """Returns the oldest unread messages for this agent. They stay unread until you call `mark_read`.

        ```python
        for message in await coord.inbox():
            await coord.reply(message.thread, f"Thanks, {message.author}")
            await coord.mark_read(message)
        ```
        """
        return await run(self._session.inbox(sys.maxsize if limit is None else parse.integer("limit", limit)))

    async def mark_read(self, message: Message) -> None:
        """Marks a message and all earlier ones as read."""
        await run(self._session.mark_read(parse.instance(Message, "message", message)))

    async def request_approval(
        self,
        action_type: str,
        description: str,
        *,
        payload: object = None,
        diff: str | None = None,
        quorum: int = 1,
        expires_in: Duration | None = None,
        key: str | None = None,
    ) -> Approval:
        """Asks people to approve an action. Call `wait` on the result to get their decision.

        ```python
        approval = await coord.request_approval("deploy", "Deploy v2.0", expires_in=600)
        print(f"To approve it, run: agentcoord approve {approval.id}")
        ```

        Approvers are shown `payload` and `diff`, and a vote is only valid for that exact payload and diff. `quorum` is
        the number of people who must approve. `expires_in` is how long they have to decide (an hour by
        default). If you repeat a request with the same `key`, even after a restart, you get the existing approval.
        """
        call = self._session.request_approval(
            parse.text("action_type", action_type),
            parse.text("description", description),
            payload=_json.encode_input("payload", payload, has_shape=False),
            diff=parse.optional(parse.text, "diff", diff),
            quorum=parse.integer("quorum", quorum),
            expires_in=parse.optional(parse.seconds, "expires_in", expires_in),
            key=parse.optional(parse.text, "key", key),
        )
        return Approval(await run(call))

    async def log_decision(self, decision_type: str, context: str, reason: str) -> int:
        """Appends a decision to the audit log, and returns the entry's number.

        ```python
        await coord.log_decision("deploy", "Backend v2.0", "All tests pass")
        ```
        """
        call = self._session.log_decision(
            parse.text("decision_type", decision_type), parse.text("context", context), parse.text("reason", reason)
        )
        return await run(call)

    @pending
    async def events(self, since: int | None = None) -> EventStream:
        """Returns a stream of the workspace's new events. To resume after an event, set `since` to its number."""
        call = _native.follow_events(self._session, parse.optional(parse.integer, "since", since))
        return EventStream(await run(call))


class TempWorkspace:
    """An empty workspace in a temporary directory, for tests. It uses SQLite, and ignores all settings.

    The directory is deleted when the process exits, or at the end of the block if you use it as a context manager.
    """

    def __init__(self) -> None:
        self.path: str = create_temporary()
        """The directory, which relative lock paths start from."""

    @pending
    async def session(self, name: str, role: str = "agent", *, capabilities: Words = ()) -> CoordinationClient:
        """Opens a session in this workspace. Call it again to add another agent.

        ```python
        async with TempWorkspace().session("test") as coord:
            assert await coord.claim_task() is None
        ```
        """
        words = parse.words("capabilities", capabilities)
        call = open_temporary(self.path, parse.text("name", name), parse.text("role", role), None, words)
        client = CoordinationClient(await run(call))
        lend_to_tests(client, client._session)
        return client

    def __enter__(self) -> TempWorkspace:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        delete_temporary(self.path)


class Lock(Held):
    """A lock on one or more files. It's released when the `async with` block exits, or when you call `release`."""

    def __init__(self, session: _native.Session, lock: _native.Lock, task: _native.Task | None) -> None:
        super().__init__(task or session, lock, f"the lock on {', '.join(lock.paths)}")
        self._session = session
        self._lock = lock
        self.paths: list[str] = lock.paths
        """The locked paths, relative to the workspace root."""
        self.token: int = lock.token
        """The lock's fencing token. Any later lock on the same file has a higher token."""

    async def release(self) -> None:
        """Releases the lock.

        Raises `LeaseLost` if you had already lost the lock. In that case, another agent may have changed the files.
        """
        self._mark_released()
        await run(self._lock.release())

    async def renew(self, ttl: Duration) -> None:
        """Renews the lock. `ttl` is the time from now until it expires."""
        await run(self._lock.renew(parse.seconds("ttl", ttl)))

    async def is_held(self) -> bool:
        """Returns whether the lock still protects all its files."""
        return await run(self._lock.is_held())

    @pending
    async def lock_file(
        self,
        *paths: Paths,
        intent: str | None = None,
        wait: Timeout = 0,
        ttl: Duration | None = None,
        shared: bool = False,
    ) -> Lock:
        """Acquires a nested lock, which doesn't conflict with this lock even if they cover the same files."""
        return await _lock(self._session, self._lock, paths, intent, wait, ttl, shared)

    async def __aenter__(self) -> Lock:
        self._mark_entered(", ".join(self.paths), "lock_file")
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        try:
            await self.release()
        except (AgentCoordError, TaskLost):
            # The error of the block says more.
            if error is None:
                raise


FileLock = Lock


class Task(WorkflowMethods):
    """A claimed task. Finish it with `complete`, `fail`, `snooze` or `release`.

    You can also use the task as a context manager, which finishes it automatically. A normal exit completes the task,
    an error fails the attempt, and an interruption (such as Ctrl-C) releases the task.
    """

    def __init__(self, client: CoordinationClient, task: _native.Task) -> None:
        self._session = client._session
        self._task = task
        self._run = Run(task)
        self.client: CoordinationClient = client
        """The client that claimed the task, for creating other tasks or getting a limiter."""
        self.id: str = task.handler_id
        """It gains a digit whenever the task is retried from the start after its work may have been undone."""
        self.parent_id: str | None = task.parent_id
        """The ID of the task that this is a subtask of, or `None`."""
        self.title: str = task.title
        self.description: str | None = task.description
        self.payload: Any = _json.decode(task.payload)
        self.arguments: dict[str, Any] = _json.decode(task.arguments) or {}
        """The arguments that its definition takes after the payload."""
        self.tags: list[str] = task.tags
        self.group: str | None = task.group
        """The group that the task was created in, or `None`."""
        self.priority: int = task.priority
        self.attempt: int = task.attempt
        """The number of this attempt, starting at 1."""
        self.token: int = task.token
        """The claim's fencing token. Any later claim on the same task has a higher token."""
        task.accept()

    @property
    def is_lost(self) -> bool:
        """Whether the claim has been taken away, for example because the task was cancelled or its lease expired."""
        return self._task.is_lost

    def payload_as(self, cls: TypeForm[T], /) -> T:
        """Returns the payload as `cls`, which can be any type that pydantic supports. Raises `Fatal` if it doesn't fit."""
        try:
            return cast(T, _json.decode_as(cls, "the payload", self._task.payload))
        except InvalidInput as error:
            raise Fatal(f"{error}; make the type accept it and retry the task, or create a new one") from None

    async def dependency_results(self) -> list[TaskOutcome]:
        """Returns the outcomes of the tasks that this one depends on, in the order of `depends_on`."""
        return await run(self._task.dependency_results())

    async def complete(self, result: object = None) -> None:
        """Completes the task with an optional result. Raises `LeaseLost` if you no longer hold the claim."""
        await require_decided(self._task)
        require_awaited(self._task)
        await run(self._task.end(Ending.complete(_json.encode("result", result))))

    async def fail(self, reason: str | BaseException, *, retry: bool = True) -> None:
        """Marks this attempt as failed. The task is retried if it has attempts left, unless you pass `retry=False`."""
        await run(self._task.end(after_fail(reason, parse.flag("retry", retry))))

    async def snooze(self, delay: Duration, reason: str = "snoozed") -> None:
        """Postpones the task without using up an attempt. `delay` is how long to postpone it for."""
        await run(self._task.end(after_snooze(parse.time_left("delay", delay), parse.reason(reason))))

    async def release(self) -> None:
        """Gives up the claim, and puts the task back in its original place in the queue."""
        await run(self._task.end(Ending.release()))

    async def progress(self, note: str, percent: float | None = None) -> None:
        """Reports progress on the task, with a note and an optional percentage.

        It lasts through waits and retries, and a replay doesn't repeat old reports.
        """
        note, rounded = parse.text("note", note), parse.optional(parse.percent, "percent", percent)
        await self._report(self._task.progress(note, rounded, find_enclosing_step(self._task) is not None))

    async def set_state(self, state: object) -> None:
        """Replaces the task's state, which `tasks.get` and `watch_task` return, for a page or another program to show.

        It can be anything that a payload can, up to 64 KiB of JSON. It lasts through waits, retries and deploys, and a
        replay doesn't move it backwards.
        """
        text = _json.encode_input("state", state, has_shape=False) or "null"
        await self._report(self._task.set_state(text, find_enclosing_step(self._task) is not None))

    async def _report(self, call: _native.Call[None]) -> None:
        with adopted(self._task):
            async with in_order(self._run):
                await run(call)

    async def extend(self, lease: Duration) -> None:
        """Extends the claim. `lease` is the time from now until it expires."""
        with adopted(self._task):
            await run(self._task.extend(parse.seconds("lease", lease)))

    @pending
    async def lock_file(
        self,
        *paths: Paths,
        intent: str | None = None,
        wait: Timeout = 0,
        ttl: Duration | None = None,
        shared: bool = False,
    ) -> Lock:
        """Locks files for this task. The lock is released when the claim ends."""
        return await _lock(self._session, self._task, paths, intent, wait, ttl, shared)

    async def __aenter__(self) -> Task:
        self._task.enter()
        self._outer_run = current_run.get()
        current_run.set(self._run)
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        current_run.set(self._outer_run)
        self._task.leave()
        if self._task.has_ended:
            return
        if error is None:
            await self.complete()
            return

        ending = after_block(error)
        # The block's own exception says more than a failure to record it.
        with suppress(AgentCoordError, TaskLost):
            try:
                await run(self._task.end(ending))
            except InvalidInput as invalid:
                # A snooze can be too long, for example. A worker fails such a task too.
                await self.fail(str(invalid), retry=False)


class Approval:
    """A request for approval. People vote on it with `agentcoord approve ID` or `agentcoord reject ID`."""

    def __init__(self, approval: _native.Approval) -> None:
        self._approval = approval
        self.id: str = approval.id

    async def cancel(self) -> None:
        """Cancels the request. Raises `Refused` if it has already been decided."""
        await run(self._approval.cancel())

    async def wait(self, timeout: Timeout = math.inf) -> None:
        """Waits for a decision, and returns normally if the action is approved.

        `timeout` is the maximum wait. Raises `Denied` if the action isn't approved, or if the wait times
        out. An approval can only be used once, so a second call also raises `Denied`. An interrupted call
        doesn't count, so you can call this again to keep waiting. In a blocking handler that has lost its task, it raises
        `LeaseLost` and leaves the approval for the next attempt.
        """
        status, by, note = await run(self._approval.decision(parse.timeout("timeout", timeout), CANCELS_HANDLERS))
        if status != "approved":
            reason = f" by {by}" if by else ""
            reason += f": {note}" if note else ""
            raise Denied(f"approval {self.id} is {status}{reason}", status=status, by=by, note=note)


async def _lock(
    session: _native.Session,
    within: _native.Lock | _native.Task | None,
    paths: Iterable[Paths],
    intent: str | None,
    wait: Timeout,
    ttl: Duration | None,
    shared: bool,
) -> Lock:
    task = within if isinstance(within, _native.Task) else None
    call = session.lock(
        [path for given in paths for path in parse.paths("paths", given)],
        intent=parse.optional(parse.text, "intent", intent),
        wait=parse.timeout("wait", wait),
        ttl=parse.optional(parse.seconds, "ttl", ttl),
        shared=parse.flag("shared", shared),
        lane=lane(),
        call_site=call_site(),
        within_lock=within if isinstance(within, _native.Lock) else None,
        within_task=task,
    )
    return Lock(session, await run(call), task)
