"""The client for asyncio. `agentcoord.CoordinationClient` has the same methods for ordinary code."""

from __future__ import annotations

import functools
import json
import math
import os
from collections.abc import Callable, Iterable
from types import TracebackType
from typing import Any, Literal, ParamSpec, TypeVar

from . import _native
from ._awaiting import Tool, check, lane, pending, run
from ._native import Message
from ._session import Path, as_json, keep, named, no_variable, state_home, variable, words
from .errors import AgentCoordError, Denied

__all__ = ["Approval", "CoordinationClient", "Lock", "Message", "Task"]

P = ParamSpec("P")
T = TypeVar("T")


class CoordinationClient:
    """An agent's session in a workspace.

    It may be used from all threads and event loops of its process. It ends with the `async with` block, with `close`,
    or with the process; its locks are then released, and its tasks return to the queue.
    """

    def __init__(self, session: _native.Session) -> None:
        self._session = session
        self.name = session.name
        """The agent's name: the requested one, with a number when it was taken."""

    @classmethod
    @pending
    async def session(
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
    ) -> CoordinationClient:
        """Opens a session.

        Without Redis, the agents of this host share an embedded file. `redis_url`, `backend`, `namespace` and
        `state_dir` have the defaults of the command `agentcoord`: its variables, such as `AGENTCOORD_REDIS_URL`.

        With `use_settings=True`, the session also follows the approved settings in `.agentcoord/config.toml` and your
        own settings file, as the command and the hooks do. Explicit arguments take precedence.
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
        )
        return cls(keep(await run(call)))

    async def close(self) -> None:
        """Ends the session, and waits for that. Does nothing in a forked process."""
        call = self._session.close()
        if call:
            await run(call)

    async def __aenter__(self) -> CoordinationClient:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.close()

    async def working_on(self, what: str) -> None:
        """Tells other agents what this one works on."""
        await run(self._session.working_on(what))

    @pending
    async def lock_file(
        self, *paths: Path, intent: str | None = None, wait: float = 0, ttl: float | None = None, shared: bool = False
    ) -> Lock:
        """Locks a file, or several: all or none. `src/` is a directory with everything in it, `*.py` all files that match.

        `wait` is the time in seconds to wait for other agents (`math.inf`: no limit), `ttl` the time after which the
        lock expires. Other shared locks do not conflict with a `shared` one.

        Raises `LockHeld` when another lock is in the way, also one of this session, and `Deadlock` when waiting would
        never end.
        """
        return await _lock(self._session, None, paths, intent, wait, ttl, shared)

    def locks(
        self, *paths: str, intent: str | None = None, wait: float = 0
    ) -> Callable[[Tool[P, T]], Tool[P, T]]:
        """Returns a decorator for the tools of an agent: the function runs while it holds the files.

        `{name}` in a path stands for the argument `name` of the call.
        """

        def decorate(tool: Tool[P, T]) -> Tool[P, T]:
            check(tool)
            fill = named(paths, tool)

            @functools.wraps(tool)
            async def locked(*args: P.args, **kwargs: P.kwargs) -> T:
                async with self.lock_file(*fill(*args, **kwargs), intent=intent, wait=wait):
                    return await tool(*args, **kwargs)

            return locked

        return decorate

    async def create_task(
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
    ) -> str:
        """Creates a task and returns its id. Priority 5 is claimed first, 1 last.

        `payload` is any value that JSON can represent. The task waits until the tasks in `depends_on` are completed. The
        same `key` creates one task. `touches` are the paths that the work will change: agents first claim tasks
        whose paths are free.
        """
        call = self._session.create_task(
            title,
            description=description,
            tags=words(tags),
            priority=priority,
            payload=as_json(payload),
            depends_on=words(depends_on),
            touches=words(touches),
            key=key,
        )
        return await run(call)

    async def claim_task(
        self, tags: str | Iterable[str] = (), *, wait: float = 0, lease: float | None = None
    ) -> Task | None:
        """Claims the task with the highest priority that has any of the tags; without tags, any task.

        Returns none when there is none within `wait` seconds. The claim lasts for `lease` seconds, else as long as the
        session.
        """
        task = await run(self._session.claim_task(words(tags), wait=wait, lease=lease))
        return None if task is None else Task(self._session, task)

    async def post_thread(
        self,
        title: str,
        message: str,
        priority: Literal["high", "normal", "low"] = "normal",
        *,
        tags: str | Iterable[str] = (),
        to: str | Iterable[str] = (),
    ) -> str:
        """Posts a thread on the board, and returns its id.

        In `to`, `@ada` is an agent, `human:eve` a person, and any other word a role.
        """
        return await run(self._session.post_thread(title, message, priority=priority, tags=words(tags), to=words(to)))

    async def reply(self, thread: str, message: str, *, to: str | Iterable[str] = ()) -> None:
        """Posts a message to a thread. All its participants receive it."""
        await run(self._session.reply(thread, message, to=words(to)))

    async def inbox(self, limit: int = 32) -> list[Message]:
        """Returns the oldest unread messages for this agent. They stay unread until `mark_read`."""
        return await run(self._session.inbox(limit))

    async def mark_read(self, message: Message) -> None:
        """Marks a message and all before it as read."""
        await run(self._session.mark_read(message.number))

    async def request_approval(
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
        """Asks people to approve an action. Then call `wait` on the result.

        People see `payload` and `diff`, and approve exactly these. `quorum` people must approve within `expires_in`
        seconds (default: an hour). A request with the same `key` attaches to the same approval, also after a restart.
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
        return Approval(await run(call))

    async def log_decision(self, decision_type: str, context: str, reason: str) -> int:
        """Appends a decision to the audit log, and returns its number there."""
        return await run(self._session.log_decision(decision_type, context, reason))


class Lock:
    """Locked files. They are released at the end of the `async with` block, or by `release`."""

    def __init__(self, session: _native.Session, lock: _native.Lock) -> None:
        self._session = session
        self._lock = lock
        self.paths = lock.paths
        """The files, relative to the root of the workspace."""
        self.token = lock.token
        """The fencing token: a later lock of the same file has a higher one."""

    async def release(self) -> None:
        """Releases the files. Raises `LeaseLost` when they were no longer locked: another agent may have changed them."""
        await run(self._lock.release())

    async def renew(self, ttl: float) -> None:
        """Lets the lock expire in `ttl` seconds from now."""
        await run(self._lock.renew(ttl))

    async def is_held(self) -> bool:
        """Returns whether the lock still protects all its files."""
        return await run(self._lock.is_held())

    @pending
    async def lock_file(
        self, *paths: Path, intent: str | None = None, wait: float = 0, ttl: float | None = None, shared: bool = False
    ) -> Lock:
        """Locks files below this lock, which is then not in the way."""
        return await _lock(self._session, self._lock, paths, intent, wait, ttl, shared)

    async def __aenter__(self) -> Lock:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        try:
            await self.release()
        except AgentCoordError:
            # The error of the block says more.
            if error is None:
                raise


class Task:
    """A claimed task. End it with `complete`, `fail` or `release`."""

    def __init__(self, session: _native.Session, task: _native.Task) -> None:
        self._session = session
        self._task = task
        self.id = task.id
        self.title = task.title
        self.description = task.description
        self.payload: Any = None if task.payload is None else json.loads(task.payload)
        self.tags = task.tags
        self.priority = task.priority
        self.attempt = task.attempt
        """The number of this attempt, from 1."""

    async def complete(self, result: object = None) -> None:
        """Completes the task with any value that JSON can represent. Raises `LeaseLost` when the claim was over."""
        await run(self._task.complete(as_json(result)))

    async def fail(self, reason: str, *, retry: bool = True) -> None:
        """Records that the task was not done. With `retry`, it is tried again while it has attempts left."""
        await run(self._task.fail(reason, retry))

    async def release(self) -> None:
        """Puts the task back to its place in the queue."""
        await run(self._task.release())

    async def progress(self, note: str, percent: int | None = None) -> None:
        """Reports progress."""
        await run(self._task.progress(note, percent))

    async def extend(self, lease: float) -> None:
        """Lets the claim end in `lease` seconds from now."""
        await run(self._task.extend(lease))

    @pending
    async def lock_file(
        self, *paths: Path, intent: str | None = None, wait: float = 0, ttl: float | None = None, shared: bool = False
    ) -> Lock:
        """Locks files for the work on this task; the lock ends with the claim."""
        return await _lock(self._session, self._task, paths, intent, wait, ttl, shared)


class Approval:
    """A requested approval. People answer it with `agentcoord approve ID` or `agentcoord reject ID`."""

    def __init__(self, approval: _native.Approval) -> None:
        self._approval = approval
        self.id = approval.id

    async def wait(self, timeout: float = math.inf) -> None:
        """Returns when people have approved. Raises `Denied` in all other cases, also when `timeout` seconds are over.

        An approval can be used once: the next call raises `Denied`.
        """
        status, by, note = await run(self._approval.decision(timeout))
        if status != "approved":
            reason = f" by {by}" if by else ""
            reason += f": {note}" if note else ""
            raise Denied(f"approval {self.id} is {status}{reason}", status=status, by=by, note=note)


async def _lock(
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
    return Lock(session, await run(call))
