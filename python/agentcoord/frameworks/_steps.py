"""Turns an agent's calls into a task's steps and approvals, and keeps a changed agent from repeating them.

A finished run returns its saved result at once, or each turn of a chat would run all the earlier ones again. A
framework's result can't always be rebuilt, so the run tries that as it finishes, and saves whether it came back whole.
A run whose hooks have made calls of their own doesn't count, since the handler's later calls may depend on those.

Any other replay runs today's agent against yesterday's replies, so a deploy can send it down another path. If the run
was over, the adapter then gives the handler its saved result or error. If it wasn't, the task fails before the agent
acts.
"""

from __future__ import annotations

import shlex
from collections.abc import Awaitable, Callable, Generator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from functools import partial
from typing import Any, NoReturn, TypeVar

from .. import _json, _native
from .._async.steps import run_step
from .._awaiting import resolve, run
from .._bridge import parse
from .._bridge.parse import Duration
from .._workflow.failures.causes import find_causes, mark
from .._workflow.failures.severity import unwrap
from .._workflow.identities.description import describe_by_name
from .._workflow.identities.values import Encoder
from .._workflow.steps import StepCall, call_watchers
from .._workflow.unawaited import get_calls
from ..aio import Task
from ..errors import Denied, Fatal, LeaseLost, SessionEnded, Snooze
from ._names import END, ERROR, Names, is_milestone, is_reply, switch_streaming
from ._trail import Trail

Function = Callable[[], Awaitable[object]]
Record = dict[str, Any]
# What the framework calls the program's state for its tools, and that state.
Watched = tuple[str, object]
T = TypeVar("T")

# The runs whose steps enclose the current code.
_enclosing: ContextVar[tuple[AgentSteps, ...]] = ContextVar("agentcoord agent runs", default=())


class Diverged(Exception):
    """Stops the replay of a run that's over, which would otherwise act or take another course."""


class RunFailed(Exception):
    """Wraps a run's error in the task's history."""


class AgentSteps:
    """The steps of one run of an agent. Call `load` first, and `finish` or `recover` last."""

    def __init__(self, task: Task, name: str, approval_expires_in: Duration | None, stream: bool = False) -> None:
        if not isinstance(task, Task):
            given = f"{type(task).__module__}.{type(task).__name__}"
            raise Fatal(f"a durable agent needs an agentcoord.aio.Task, but got {given}; use an asyncio worker")

        self.emit = task.emit if parse.flag("stream", stream) else None
        """Takes the model's text, if the run streams it."""
        self._task = task
        self._prefix = parse.text("name", name) + "/"
        self._approval_expires_in = approval_expires_in
        self._names = Names()
        self._trail: Trail | None = None
        # The latest reply, until the run acts on it.
        self._unused_reply: str | None = None
        # The latest reply that may have text in the stream.
        self._shown_reply: str | None = None
        self._record: Record | None = None
        self._has_other_calls = False
        # The steps during which the program's state has changed.
        self._changes: list[str] = []
        self.has_used_reply = True
        """Whether the run has acted since it last asked the model. If not, another attempt could get a better reply."""

    async def load(self) -> Trail:
        if self._trail is None:
            saved, failed = await run(self._task._task.list_earlier_calls(self._prefix))
            start = len(self._prefix)
            # Anything with another slash belongs to a run whose name merely starts with this one's.
            own = {name[start:]: ids for name, ids in saved if "/" not in name[start:]}
            self._trail = self._trail or Trail(own, (name[start:] for name in failed if "/" not in name[start:]))
            if self._trail.is_over:
                self._task._task.pass_over(self._prefix)
        return self._trail

    async def skip(self, rebuild: Callable[[Record], T]) -> T | None:
        """Returns the result of a finished run, or `None` if the run has to be replayed."""
        trail = await self.load()
        record = self._peek_record()
        if not record.get("is_whole"):
            return None
        try:
            result = rebuild(record)
        except (LookupError, ValueError):
            # A deploy has changed the output's type, the agents or the framework.
            return None

        skipped = {*trail.saved, *trail.failed} - {END, *record.get("changes", ())}
        self._task._task.skip_calls([self._prefix + name for name in skipped])
        # Concurrent runs have to finish in the same order as before.
        await self.read_record()
        return result

    @contextmanager
    def watch_calls(self) -> Generator[None, None, None]:
        """Surrounds the run, to find out whether its hooks make any steps or waits."""

        def notice(name: str) -> None:
            self._has_other_calls |= self not in _enclosing.get() and not name.startswith(self._prefix)

        outer = call_watchers.get()
        call_watchers.set((*outer, notice))
        try:
            yield
        finally:
            call_watchers.set(outer)

    async def save_reply(self, function: Function, *, is_streamed: bool = False) -> Any:
        """Runs a step that asks the model, and returns JSON."""
        if self in _enclosing.get():
            return await function()

        self._unused_reply = None
        self.has_used_reply = False
        name = await self._find_reply("model-stream" if is_streamed else "model")
        trail = await self.load()
        # This can't wait until the end, because the caller of a streamed run reads it before then.
        if trail.is_over and name in trail.saved and trail.find_missed(name):
            raise Diverged("the agent has changed")

        try:
            reply = await self._run_step(name, function)
        finally:
            self._shown_reply = name
        self._unused_reply = name
        return reply

    async def withdraw_reply(self) -> None:
        """Resets the latest reply's text. A replay mustn't call this, or readers would discard a later reply too."""
        if self.emit is not None and self._shown_reply is not None:
            self._task._task.withdraw_values(self._prefix + self._shown_reply)
            self._shown_reply = None

    async def _find_reply(self, label: str) -> str:
        trail = await self.load()
        while True:
            name = self._names.take(label, None)
            # A deploy may have turned streaming on or off.
            if not trail.has(name) and trail.is_ahead(switch_streaming(name)):
                name = switch_streaming(name)
            # If the handler has caught the rejection, it has to get that again.
            was_caught = ERROR in trail.failed and trail.count_replies_ahead() == 1
            if f"{name}-rejected" not in trail.saved or was_caught:
                return name
            await self._run_step(name, _do_nothing)
            await self._run_step(f"{name}-rejected", _do_nothing)

    async def save(
        self,
        label: str,
        function: Function,
        call_id: str | None,
        *,
        is_optional: bool = False,
        watched: Watched | None = None,
    ) -> Any:
        """Runs any other step that returns JSON. `call_id` identifies the tool call that it belongs to, if any.

        A run that's over gets `None` for an optional step that it hadn't made. If the function changes the `watched`
        value, a replay that would skip it stops.
        """
        if self in _enclosing.get():
            # A replay skips the enclosing step, so counting this call would shift the names of later ones.
            return await function()

        name = self._names.take(label, call_id)
        trail = await self.load()
        if is_optional and trail.is_over and not trail.has(name):
            return None
        if is_milestone(name):
            self._unused_reply = None
            self.has_used_reply = True
            await self._pass_approval(name, self._names.peek(f"approve-{label}", call_id))
        return await self._run_step(name, function, watched)

    async def _run_step(self, name: str, function: Function, watched: Watched | None = None) -> Any:
        trail = await self._begin(name, may_act=is_milestone(name))
        outer = _enclosing.get()
        _enclosing.set((*outer, self))
        try:
            # A step whose failure can't be rebuilt would run again.
            return await self._step(name, _diverge if trail.is_over else function, watched)
        finally:
            _enclosing.set(outer)

    async def _step(self, name: str, function: Callable[[], object], watched: Watched | None = None) -> Any:
        state = self._task._run
        if watched is None:
            description = describe_by_name(state, function)
        else:
            # Only the described package's objects are watched, and the program may be an installed package too.
            description = describe_by_name(state, type(watched[1]))
            description.watch(*watched)
            function = partial(self._notice_change, name, function, watched[1])

        try:
            return await run_step(state, StepCall(self._prefix + name, function), description)
        except BaseException:
            get_calls(state.task).record_error()
            raise

    async def _notice_change(self, name: str, function: Callable[[], object], value: object) -> object:
        before = Encoder().write(value)
        result = await resolve(function())
        if Encoder().write(value) != before:
            self._changes.append(name)
        return result

    async def ask_approval(self, tool: str, arguments: object, call_id: str | None) -> str | None:
        """Asks people to approve a tool call. Returns `None` if they do, or else a denial for the model to read."""
        name = self._names.take(f"approve-{tool}", call_id)
        self._unused_reply = None
        self.has_used_reply = True
        trail = await self.load()
        if not trail.has(name) and trail.is_ahead(self._names.peek(tool, call_id)):
            # It ran before a deploy made it need approval.
            return None

        await self._begin(name, may_act=True)
        try:
            expires_in = self._approval_expires_in
            await self._task.approval(self._prefix + name, f"Call {tool}", payload=arguments, expires_in=expires_in)
        except Denied as denied:
            return f"This call wasn't approved: {denied.note or denied.status}"
        return None

    async def _begin(self, name: str, *, may_act: bool) -> Trail:
        """Lets a call through if it's a replay, or if it follows on from everything that the run has done."""
        trail = await self.load()
        trail.reach(name)
        if trail.has(name):
            return trail
        if trail.is_over:
            raise Diverged("the agent has changed")

        if may_act and (missed := trail.find_missed() if is_reply(name) else trail.find_missed_by_tool()):
            self._stop(f"would continue with `{name}` as if `{missed}` hadn't happened", missed)
        return trail

    async def _pass_approval(self, name: str, approval: str) -> None:
        """Applies people's decision to a tool call, even if a deploy has since removed the need to ask."""
        trail = await self.load()
        if approval not in trail.saved:
            return

        trail.reach(approval)
        if not trail.has(name) and not trail.is_over:
            request = await run(_native.Approvals(self._task._session).get(trail.saved[approval][0]))
            if request.status != "approved":
                self._stop(f"would call `{name}`, although its request is {request.status}", approval)

    def _stop(self, problem: str, step: str) -> NoReturn:
        self._task._task.halt_fatally(
            f"the agent of run `{self._prefix[:-1]}` has changed, and {problem}. Restore the tool or setting until the "
            "run has finished. To repeat that call and everything after it instead, run "
            f"`agentcoord tasks retry {self._task.id} --from-step {shlex.quote(self._prefix + step)}`"
        )

    async def finish(self, describe: Callable[[], Record], is_whole: Callable[[Record], bool]) -> None:
        """Saves what's needed to rebuild the run's result. Raises `Diverged` if a replay has ended in another way."""
        trail = await self.load()
        missed = trail.find_missed()
        if trail.is_finished and not missed:
            await self.read_record()
        elif trail.is_over:
            raise Diverged("the agent has changed")
        elif missed:
            self._stop(f"would finish as if `{missed}` hadn't happened", missed)
        else:
            check = None if self._has_other_calls else is_whole
            await self._step(END, lambda: _describe_if_possible(describe, check, self._changes))

    async def read_record(self) -> Record:
        """Returns what `finish` has saved, which is empty if the result couldn't be stored."""
        if self._record is None:
            await self._replay_changes()
            self._record = await self._run_step(END, _diverge)
        return self._record or {}

    async def _replay_changes(self) -> None:
        """Replays the tool calls that may have changed the program's state, which stops the task if they did."""
        trail = await self.load()
        for name in self._peek_record().get("changes", ()):
            if name in trail.saved and trail.is_ahead(name):
                await self._run_step(name, _diverge)

    def _peek_record(self) -> Record:
        return _json.decode(self._task._task.peek_result(self._prefix + END)) or {}

    async def recover(self, error: BaseException, *, is_rejection: bool, is_limit: bool) -> Record:
        """Returns the saved result, if only the replay of a finished run has failed. Otherwise, raises the run's error.

        `is_rejection` says that the framework has rejected a reply, and `is_limit` that it has enforced a limit.
        """
        if isinstance(unwrap(error), LeaseLost | SessionEnded | Snooze) or not isinstance(error, Exception):
            raise error

        trail = await self.load()
        if trail.is_finished:
            return await self._fall_back(trail, error)

        # Another error may be a passing one, as from a hook.
        if (is_rejection or is_limit) and not trail.is_over and (missed := trail.find_missed()):
            self._stop(f"now raises {type(error).__name__} before it gets to `{missed}`", missed)
        # If only a replay rejects a reply, the agent has changed, and a new one could repeat what the old one led to.
        reply = self._unused_reply
        if is_rejection and reply and (trail.has(f"{reply}-rejected") or not trail.has(reply)):
            await self._run_step(f"{reply}-rejected", self.withdraw_reply)
        raise await self._record_error(trail, error)

    async def _fall_back(self, trail: Trail, error: Exception) -> Record:
        if not (record := await self.read_record()):
            self._stop("can't replay the run, whose result couldn't be stored", next(iter(trail.saved)))
        # This leaves out the run's name, or a long chat would get a warning for every turn.
        reason = str(error) if isinstance(error, Diverged) else f"replaying it raised {type(error).__name__}"
        self.warn(f"a finished run of an agent has returned its saved result, because {reason}")
        return record

    async def _record_error(self, trail: Trail, error: Exception) -> BaseException:
        """Fails a step, which is forgotten if the error escapes, and replayed if the handler carries on.

        Returns the error that has ended the run, in this replay or the first time.
        """

        def fail() -> None:
            raise RunFailed(type(error).__name__) from error

        try:
            await self._step(ERROR, fail)
        except RunFailed as failed:
            # Unlike a rebuilt error, this one has all its attributes.
            first = error if failed.args == (type(error).__name__,) else failed.__cause__
            if first is None or isinstance(first, Diverged):
                self._stop("can't replay the error that ended the run", next(iter(trail.saved), ERROR))
            mark(first, *find_causes(first), *find_causes(failed))
            return first
        return error

    def warn(self, warning: str) -> None:
        self._task._task.warn(warning)


def _describe_if_possible(
    describe: Callable[[], Record], is_whole: Callable[[Record], bool] | None, changes: list[str]
) -> Any:
    record: Record = {}
    # The run has succeeded, and can still be replayed without this.
    with suppress(Exception):
        text = _json.encode("the result", {**describe(), "is_whole": False, "changes": changes}) or ""
        _native.Step.check_size(text)
        record = _json.decode(text)
        record["is_whole"] = is_whole is not None and is_whole(record)
    return record


async def _do_nothing() -> None:
    pass


async def _diverge() -> NoReturn:
    raise Diverged("one of its failures can't be rebuilt")
