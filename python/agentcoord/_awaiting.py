"""How asyncio runs the calls of the native module; `_waiting` is the same for ordinary code."""

from __future__ import annotations

import asyncio
import functools
import inspect
from collections.abc import AsyncIterator, Callable, Coroutine, Generator
from contextlib import AbstractAsyncContextManager
from types import TracebackType
from typing import TYPE_CHECKING, Any, Generic, ParamSpec, TypeVar

from ._native import Call

if TYPE_CHECKING:
    from ._async.events import EventStream
    from .records import Event, EventGap

P = ParamSpec("P")
T = TypeVar("T")
M = TypeVar("M", bound="AbstractAsyncContextManager[Any, Any]")

Tool = Callable[P, Coroutine[Any, Any, T]]


async def run(call: Call[T]) -> T:
    """Awaits a call, in any event loop. When the task is cancelled, the call ends."""
    loop = asyncio.get_running_loop()
    settled: asyncio.Future[None] = loop.create_future()
    # A lock or claim that nobody receives is released when it's dropped. The future can't carry it, because the
    # traceback of a cancellation keeps the future alive.
    results: list[Any] = []

    def settle(result: T | None, error: BaseException | None) -> None:
        if settled.cancelled():
            return
        if error is None:
            results.append(result)
            settled.set_result(None)
        else:
            settled.set_exception(error)

    def done(result: T | None, error: BaseException | None) -> None:
        if not loop.is_closed():
            loop.call_soon_threadsafe(settle, result, error)

    call.start(done)
    try:
        await settled
    except asyncio.CancelledError:
        call.cancel()
        results.clear()
        raise

    value: T = results.pop()
    return value


def lane() -> str:
    """Names the task that asks for a lock: a deadlock is a circle of tasks, not of whole sessions."""
    return f"task-{id(asyncio.current_task())}"


def check(tool: Callable[P, object]) -> None:
    """Refuses a function that is no coroutine function, because it cannot wait for a lock."""
    if not inspect.iscoroutinefunction(tool):
        raise TypeError(f"{tool.__name__} isn't an `async def` function; use agentcoord.CoordinationClient for it")


class Pending(Generic[M]):
    """An operation that begins when it is awaited, or entered with `async with`."""

    def __init__(self, work: Coroutine[Any, Any, M]) -> None:
        self._work = work

    def __await__(self) -> Generator[Any, Any, M]:
        return self._work.__await__()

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
