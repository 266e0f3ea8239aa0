"""Wraps a function for `CoordinationClient.locks`, so that its files are locked whenever its body runs."""

from __future__ import annotations

import functools
import inspect
import os
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Generator, Iterable, Iterator
from contextlib import aclosing, asynccontextmanager, contextmanager
from types import AsyncGeneratorType, CoroutineType, GeneratorType
from typing import Any, ParamSpec, TypeVar, cast

from .._bridge.parse import wrong_type
from .._typed.annotations import read_signature

P = ParamSpec("P")
T = TypeVar("T")

# Takes the paths, and returns a context manager that locks them.
LockPaths = Callable[[list[str]], Any]


def lock_around(tool: Callable[P, T], paths: Iterable[str], lock_paths: LockPaths) -> Callable[P, T]:
    """Wraps a function, a generator function or a `contextmanager` function in another of the same kind."""
    lock = _lock_for_call(tool, paths, lock_paths)
    function: Any = tool

    def call(*args: Any, **kwargs: Any) -> Any:
        with lock(args, kwargs):
            result = function(*args, **kwargs)

        # A decorator can hide what kind of function this is until it's called.
        if isinstance(result, GeneratorType):
            return resume(result, args, kwargs)
        if isinstance(result, CoroutineType | AsyncGeneratorType):
            raise _asynchronous(tool)
        return result

    def resume(generator: Generator[Any, Any, Any], args: Any, kwargs: Any) -> Generator[Any, Any, Any]:
        with lock(args, kwargs):
            return (yield from generator)

    def iterate(*args: Any, **kwargs: Any) -> Generator[Any, Any, Any]:
        return (yield from resume(function(*args, **kwargs), args, kwargs))

    def enter(*args: Any, **kwargs: Any) -> Iterator[Any]:
        with lock(args, kwargs), function(*args, **kwargs) as value:
            yield value

    is_asynchronous = _is_a(inspect.iscoroutinefunction, tool) or _is_a(inspect.isasyncgenfunction, tool)
    if is_asynchronous or _is_made_by(asynccontextmanager, tool):
        raise _asynchronous(tool)
    if _is_made_by(contextmanager, tool):
        return _disguise(contextmanager(enter), tool)
    return _disguise(iterate if _is_a(inspect.isgeneratorfunction, tool) else call, tool)


def lock_around_async(tool: Callable[P, T], paths: Iterable[str], lock_paths: LockPaths) -> Callable[P, T]:
    """Like `lock_around`, for the three asynchronous kinds of function."""
    lock = _lock_for_call(tool, paths, lock_paths)
    function: Any = tool

    async def call(*args: Any, **kwargs: Any) -> Any:
        async with lock(args, kwargs):
            result = await function(*args, **kwargs)

        if isinstance(result, AsyncGeneratorType):
            return lock_while_iterating(lambda *_args, **_kwargs: result)(*args, **kwargs)
        return result

    def lock_while_iterating(start: Callable[..., AsyncGenerator[Any, Any]]) -> Callable[..., Any]:
        async def iterate(*args: Any, **kwargs: Any) -> AsyncGenerator[Any, Any]:
            # This is `yield from`, which asynchronous generators don't have.
            async with lock(args, kwargs), aclosing(start(*args, **kwargs)) as generator:
                step = generator.asend(None)
                while True:
                    try:
                        item = await step
                    except StopAsyncIteration:
                        return
                    try:
                        step = generator.asend((yield item))
                    except GeneratorExit:
                        raise
                    except BaseException as error:
                        step = generator.athrow(error)

        return iterate

    async def enter(*args: Any, **kwargs: Any) -> AsyncIterator[Any]:
        async with lock(args, kwargs), function(*args, **kwargs) as value:
            yield value

    if _is_a(inspect.iscoroutinefunction, tool):
        return _disguise(call, tool)
    if _is_made_by(asynccontextmanager, tool):
        return _disguise(asynccontextmanager(enter), tool)
    # A plain wrapper can't run an asynchronous generator, so it returns one that hasn't started.
    if _is_a(inspect.isasyncgenfunction, tool) or _is_a(inspect.isasyncgenfunction, inspect.unwrap(tool)):
        return _disguise(lock_while_iterating(function), tool)
    raise TypeError(f"{_name(tool)} isn't an `async def` function; use agentcoord.CoordinationClient for it")


def _lock_for_call(tool: Callable[..., object], paths: Iterable[str], lock: LockPaths) -> Callable[[Any, Any], Any]:
    """Returns a function that fills a call's arguments into paths such as `{path}`, and locks them."""
    if not callable(tool):
        raise wrong_type("what `locks` decorates", tool, "a function")
    parameters = read_signature(tool)

    def fill_and_lock(args: Any, kwargs: Any) -> Any:
        call = parameters.bind(*args, **kwargs)
        call.apply_defaults()
        values = {name: _spell_out(value) for name, value in call.arguments.items()}
        return lock([path.format_map(values) for path in paths])

    return fill_and_lock


def _spell_out(value: object) -> object:
    """Returns a path-like object as text, unless it already formats as its path, like `pathlib.Path`."""
    return os.fsdecode(value) if isinstance(value, os.PathLike) and str(value) != os.fspath(value) else value


def _is_a(is_kind: Callable[[object], bool], tool: object) -> bool:
    return is_kind(tool) or is_kind(type(tool).__call__)


def _is_made_by(decorator: Callable[[Any], Any], tool: Any) -> bool:
    """Returns whether the tool, or a function that it wraps, is the result of a decorator from `contextlib`."""
    code = decorator(lambda: None).__code__

    def is_result(function: Any) -> bool:
        return getattr(getattr(function, "func", function), "__code__", None) is code

    return is_result(inspect.unwrap(tool, stop=is_result))


def _disguise(wrapper: Callable[..., Any], tool: Callable[P, T]) -> Callable[P, T]:
    return cast("Callable[P, T]", functools.wraps(tool)(wrapper))


def _name(tool: object) -> str:
    return getattr(tool, "__name__", None) or repr(tool)


def _asynchronous(tool: object) -> TypeError:
    return TypeError(f"{_name(tool)} is asynchronous; use agentcoord.aio.CoordinationClient for it")
