"""How asyncio runs the calls of the native module; `_waiting` is the same for ordinary code."""

from __future__ import annotations

import asyncio
import functools
import inspect
import itertools
from collections.abc import AsyncIterator, Callable, Coroutine, Generator
from contextlib import AbstractAsyncContextManager, suppress
from types import TracebackType
from typing import TYPE_CHECKING, Any, ParamSpec, TypeVar
from weakref import WeakKeyDictionary

from ._bridge.calls import log_warnings
from ._bridge.dispatcher import start
from ._locks.decorator import lock_around_async
from ._native import Call, Step

if TYPE_CHECKING:
    from ._async.events import EventStream
    from .records import Event, EventGap

P = ParamSpec("P")
T = TypeVar("T")
M = TypeVar("M", bound="AbstractAsyncContextManager[Any, Any]")

lock_around = lock_around_async

_lanes = itertools.count(1)
_tasks: WeakKeyDictionary[asyncio.Task[Any], int] = WeakKeyDictionary()

# Enough for a task's end to reach whatever is waiting for it, through a `wait_for` and a `gather` or two.
_REACTION_ITERATIONS = 8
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


async def resolve(result: object) -> object:
    """Returns what a step's function has produced, which has to be awaited if the function is asynchronous."""
    return await result if inspect.isawaitable(result) else result


async def hand_over(handler: object, step: Step) -> None:
    """Keeps a step's outcome back until the handler has reacted to the one before, perhaps by cancelling this step.

    Otherwise, two steps could end in the same iteration of the event loop, which a replay wouldn't repeat.
    """
    if not step.has_rivals:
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
        _finish_after(_REACTION_ITERATIONS, reaction)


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


class Pending(Coroutine[Any, Any, M]):
    """A coroutine that can also be entered with `async with`."""

    def __init__(self, work: Coroutine[Any, Any, M]) -> None:
        self._work = work

    def __await__(self) -> Generator[Any, Any, M]:
        return self._work.__await__()

    def send(self, value: Any) -> Any:
        return self._work.send(value)

    def throw(self, *error: Any) -> Any:
        return self._work.throw(*error)

    def close(self) -> None:
        self._work.close()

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
