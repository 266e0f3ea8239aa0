"""How asyncio runs the calls of the native module; `_waiting` is the same for ordinary code."""

from __future__ import annotations

import asyncio
import functools
import inspect
import itertools
import sys
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Generator
from contextlib import AbstractAsyncContextManager, contextmanager, nullcontext, suppress
from types import CoroutineType, TracebackType
from typing import TYPE_CHECKING, Any, ParamSpec, TypeVar, cast
from weakref import WeakKeyDictionary

from ._bridge.calls import log_warnings
from ._bridge.dispatcher import start
from ._locks.decorator import lock_around_async
from ._native import Call, Step
from ._native import Task as NativeTask
from ._workflow.alarms import time_out
from ._workflow.branches import REACTION_ITERATIONS, Branches
from ._workflow.run import Postponed, Run
from ._workflow.steps import Handling, find_handling, keep_handling
from ._workflow.threads import keep_thread, thread_steps
from ._workflow.unawaited import Request, WatchedCalls, get_calls, require_unhanded
from .errors import Denied, Suspended

if TYPE_CHECKING:
    from ._async.events import EventStream
    from .records import Event, EventGap

P = ParamSpec("P")
T = TypeVar("T")
F = TypeVar("F", bound="Callable[..., Coroutine[Any, Any, Any]]")
M = TypeVar("M", bound="AbstractAsyncContextManager[Any, Any]")

lock_around = lock_around_async

_lanes = itertools.count(1)
_tasks: WeakKeyDictionary[asyncio.Task[Any], int] = WeakKeyDictionary()

# Enough for a new task to begin the approval that it has been given, or for a cancelled one to end it.
_HANDOVER_ITERATIONS = 3
# How many seconds a handler has to end in once its run is over, in a worker and in a test's replay.
_UNWINDING_TIME = 5
_TEST_UNWINDING_TIME = 0.5
# The methods that ask people, and all those that wait.
_REQUESTS = ("approval", "ask")
_WAITS = (*_REQUESTS, "receive", "receive_as", "sleep", "subtasks")
# For each handler, a future that's done once it has reacted to its latest outcome.
_reactions: WeakKeyDictionary[object, asyncio.Future[None]] = WeakKeyDictionary()
# For each handler, a lock for each event loop that uses it.
_lines: WeakKeyDictionary[object, dict[asyncio.AbstractEventLoop, asyncio.Lock]] = WeakKeyDictionary()


async def run(call: Call[T]) -> T:
    """Awaits a call, in any event loop. When the task is cancelled, the call ends."""
    try:
        await start(call)
        log_warnings()
    except BaseException:
        call.cancel()
        raise
    return call.take()


async def run_in_turn(step: Step, call: Call[T]) -> T:
    """Awaits a part of a step or a wait that a replay may hold back, until the calls before it have been made.

    The replay gives up on those after a while. Time doesn't count towards that while the event loop is blocked.
    """
    loop = asyncio.get_running_loop()
    next_pulse: asyncio.Handle | None = None

    def pulse() -> None:
        nonlocal next_pulse
        if interval := step.record_pulse():
            next_pulse = loop.call_later(interval, pulse)

    pulse()
    try:
        return await run(call)
    finally:
        if next_pulse is not None:
            next_pulse.cancel()


async def run_wait(state: Run, step: Step, call: Call[T]) -> T:
    """Awaits a wait, and keeps its outcome back until the handler has reacted to the one before."""
    branches = state.branches
    try:
        # A wait could otherwise win a race before the event loop had started its rivals.
        for _ in range(_HANDOVER_ITERATIONS):
            await asyncio.sleep(0)

        is_watched = branches is not None and branches.loop is asyncio.get_running_loop()
        with branches.waiting(step) if branches is not None and is_watched else nullcontext():
            outcome = await run_in_turn(step, call)
    except BaseException as error:
        has_ended_run = isinstance(error, Suspended) or state.has_returned or state.task.is_halted
        if has_ended_run and (branch := asyncio.current_task()):
            branch.add_done_callback(_ignore_exception)
        raise
    await hand_over(state, step)
    return outcome


def _ignore_exception(branch: asyncio.Task[Any]) -> None:
    """Each of a run's waits gets the exception that ends it, and asyncio would log those that nobody retrieves."""
    if not branch.cancelled():
        branch.exception()


async def let_rivals_open(state: Run) -> None:
    """Holds a branch's step back in a replay until its siblings have begun, since a saved wait may have beaten it."""
    if state.branches is not None and state.task.is_replaying:
        branch = asyncio.current_task()
        if branch is not None and branch.get_coro() is not state.coroutine:
            for _ in range(_HANDOVER_ITERATIONS):
                await asyncio.sleep(0)


async def let_handler_react(state: Run) -> None:
    """Holds a new step back if a wait has just ended, since the handler may be about to cancel the step.

    Fails the task if one of the caller's approvals was denied, and the caller hasn't checked its result.
    """
    reaction = _reactions.get(state) if state.has_waits else None
    if reaction is not None and not reaction.done() and reaction.get_loop() is asyncio.get_running_loop():
        await asyncio.wait([reaction])

    for request, branch in state.branches.denials if state.branches else ():
        # asyncio clears this once the exception has been retrieved.
        if request.creator is asyncio.current_task() and getattr(branch, "_log_traceback", False):
            state.task.halt_fatally(
                f"the handler has gone on without looking at the approval `{request.name}`, which was denied; await its "
                "asyncio task, or call `result()` on that, before the next step"
            )


async def resolve(result: object) -> object:
    """Returns what a step's function has produced, which has to be awaited if the function is asynchronous."""
    return await keep_thread(result) if inspect.isawaitable(result) else result


async def call_within(name: str, seconds: float, function: Callable[[], Awaitable[T]]) -> T:
    """Cancels a step's function if it takes too long, and waits until it has stopped."""
    deadline = time.monotonic() + seconds
    try:
        return await asyncio.wait_for(function(), seconds)
    except asyncio.TimeoutError:
        # The function may have a timeout of its own. An event loop's timers can be slightly early.
        if time.monotonic() < deadline - 0.02:
            raise
    raise time_out(name, seconds)


@contextmanager
def watch_handler(state: Run) -> Generator[None, None, None]:
    """Reports on a handler's branches, and cancels it if it outlasts its run, as when AutoGen swallows `Suspended`."""
    loop, handler = asyncio.get_running_loop(), asyncio.current_task()
    timers: list[asyncio.TimerHandle] = []
    is_stuck = False

    def cancel_later(has_steps: bool) -> None:
        delay = _TEST_UNWINDING_TIME if state.only_replays or has_steps else _UNWINDING_TIME
        timers[:] = [loop.call_later(delay, cancel, has_steps)]

    def cancel(had_steps: bool) -> None:
        nonlocal is_stuck
        # Its time to unwind only begins once its steps have been saved.
        has_steps = state.task.has_running_steps
        if not has_steps and not had_steps and handler is not None:
            is_stuck = handler.cancel()
        cancel_later(has_steps)

    def start_timer() -> None:
        if state.on_end is not None and not timers:
            cancel_later(state.task.has_running_steps)

    def notice() -> None:
        loop.call_soon_threadsafe(start_timer)

    state.on_end, state.coroutine = notice, handler and handler.get_coro()
    state.branches = Branches(state)
    try:
        yield
    except asyncio.CancelledError:
        if not is_stuck:
            raise
        raise Postponed() from None
    finally:
        state.branches.close()
        state.on_end = state.coroutine = state.branches = handler = None
        for timer in timers:
            timer.cancel()


async def pause(seconds: float) -> None:
    await asyncio.sleep(seconds)


async def hand_over(handler: object, step: Step) -> None:
    """Keeps a step's outcome back until the handler has reacted to the one before, perhaps by cancelling this step.

    Otherwise, two steps could end in the same iteration of the event loop, which a replay wouldn't repeat.
    """
    if not step.is_concurrent:
        return

    loop = asyncio.get_running_loop()
    earlier = _reactions.get(handler)
    _reactions[handler] = reaction = loop.create_future()
    try:
        if earlier is not None and not earlier.done() and earlier.get_loop() is loop:
            await earlier
        # Reporting progress is part of that reaction.
        async with in_order(handler):
            pass
    finally:
        _finish_after(REACTION_ITERATIONS, reaction)


def _finish_after(iterations: int, future: asyncio.Future[None]) -> None:
    if iterations:
        # This means that the loop has been closed, so nobody is waiting.
        with suppress(RuntimeError):
            future.get_loop().call_soon(_finish_after, iterations - 1, future)
    elif not future.done():
        future.set_result(None)


def in_order(handler: object) -> AbstractAsyncContextManager[object]:
    """Surrounds a progress report, which no later report or outcome may overtake."""
    return _lines.setdefault(handler, {}).setdefault(asyncio.get_running_loop(), asyncio.Lock())


def lane() -> str:
    """Names the task that asks for a lock: a deadlock is a circle of tasks, not of whole sessions."""
    # A task's `id` won't do, because a lock can outlive its task, whose `id` is then reused.
    task, number = asyncio.current_task(), next(_lanes)
    return f"task-{number if task is None else _tasks.setdefault(task, number)}"


class _CoroutineWrapper(Coroutine[Any, Any, T]):
    def __init__(self, work: Coroutine[Any, Any, T]) -> None:
        self._work = work

    def __await__(self) -> Generator[Any, Any, T]:
        # As a generator, this keeps the wrapper alive while it's being awaited.
        return (yield from self._work.__await__())

    def send(self, value: Any) -> Any:
        return self._work.send(value)

    def throw(self, *error: Any) -> Any:
        return self._work.throw(*error)

    def close(self) -> None:
        self._work.close()


class _WatchedCall(_CoroutineWrapper[T]):
    """A coroutine that's recorded if it's discarded, or used as a condition, before it has started."""

    def __init__(self, work: Coroutine[Any, Any, T], calls: WatchedCalls, kind: str, name: str) -> None:
        self._work = work
        self._calls = calls
        self._kind = kind
        self._name = name
        self._errors = calls.errors

    # Frameworks ask `inspect` whether a result has to be awaited, and AnyIO asks whether it has started.
    if not TYPE_CHECKING:
        __class__ = property(lambda _self: CoroutineType)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._work, name)

    def __bool__(self) -> bool:
        self._record_if_unstarted()
        return True

    def __del__(self) -> None:
        self._record_if_unstarted()

    def close(self) -> None:
        self._calls.unawaited.pop(self._name, None)
        self._work.close()

    def _record_if_unstarted(self) -> None:
        # Cancelling or closing it changes its state too.
        if inspect.getcoroutinestate(self._work) != inspect.CORO_CREATED:
            return
        # After an error, a handler may well give up on the work that it had prepared.
        if self._kind in _REQUESTS or self._errors == self._calls.errors:
            self._calls.unawaited[self._name] = self._kind


def must_be_awaited(method: F) -> F:
    """Makes a task fail before its next call if its handler forgets to await the method.

    This also tells the call which exception was being handled when it was made, even if another asyncio task runs it.
    """
    kind = method.__name__
    name_index = 1 if kind in ("step_as", "receive_as") else 0

    async def call(
        work: Callable[[], Awaitable[object]],
        calls: WatchedCalls,
        request: Request | None,
        handling: Handling | None,
        branches: Branches | None,
    ) -> object:
        # The task's exception will refer to this frame, so keeping the task itself would make a cycle.
        runner, threads = id(asyncio.current_task()), thread_steps.get()
        if request is not None:
            request.is_handed_over = asyncio.current_task() is not request.creator
        try:
            with nullcontext() if handling is None else keep_handling(handling):
                return await work()
        except BaseException as error:
            if isinstance(error, Denied) and branches is not None and request is not None:
                branches.record_denial(request, calls)
            calls.record_error()
            raise
        finally:
            if kind in _WAITS:
                calls.record_ending(request, runner)
            if threads is not None:
                threads.end_step(runner)

    def begin(self: Any, /, *args: object, **kwargs: object) -> Coroutine[Any, Any, Any]:
        name = str(args[name_index] if len(args) > name_index else kwargs.get("name"))
        calls = get_calls(self._task)
        request = calls.add_request(name, _find_current_task()) if kind in _REQUESTS else None

        bound = functools.partial(method, self, *args, **kwargs)
        work = call(bound, calls, request, find_handling(self._run), self._run.branches)
        # Python's own warning shows this.
        cast(Any, work).__qualname__ = method.__qualname__
        return _WatchedCall(work, calls, kind, name)

    return _wrap_async(method, begin)


def _find_current_task() -> object:
    # A thread may make a call for an event loop to run.
    with suppress(RuntimeError):
        return asyncio.current_task()
    return None


async def require_decided(task: NativeTask) -> None:
    """Fails the task if the caller has handed an approval to another asyncio task, and hasn't waited for it."""
    if get_calls(task).requests:
        for _ in range(_HANDOVER_ITERATIONS):
            await asyncio.sleep(0)
        require_unhanded(task, asyncio.current_task())


def _wrap_async(method: F, wrapper: Callable[..., Coroutine[Any, Any, Any]]) -> F:
    functools.update_wrapper(wrapper, method)
    # Mocks and frameworks ask whether a method is asynchronous.
    if sys.version_info >= (3, 12):
        inspect.markcoroutinefunction(wrapper)
    else:
        vars(wrapper)["_is_coroutine"] = vars(asyncio.coroutines)["_is_coroutine"]
    return cast(F, wrapper)


class Pending(_CoroutineWrapper[M]):
    """A coroutine that can also be entered with `async with`."""

    async def __aenter__(self) -> M:
        self._result = await self._work
        return self._result

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self._result.__aexit__(kind, error, trace)

    async def __aiter__(self: Pending[EventStream]) -> AsyncIterator[Event | EventGap]:
        """Lets `async for` iterate over `coord.events()` without `await`."""
        async with self as stream:
            async for item in stream:
                yield item


def pending(function: Callable[P, Coroutine[Any, Any, M]]) -> Callable[P, Pending[M]]:
    """Lets `async with` enter the result of a coroutine function without `await`."""

    @functools.wraps(function)
    def begin(*args: P.args, **kwargs: P.kwargs) -> Pending[M]:
        return Pending(function(*args, **kwargs))

    return begin
