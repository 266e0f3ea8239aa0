"""`locks` keeps the files locked whenever the body of a function runs, whatever kind of function it is."""

import functools
import inspect
from contextlib import asynccontextmanager, contextmanager

import pytest
from agentcoord import aio
from clients import async_test


def hidden(function):
    """A typical decorator, whose wrapper is a plain function."""

    @functools.wraps(function)
    def wrapper(*args, **kwargs):
        return function(*args, **kwargs)

    return wrapper


def as_it_is(function):
    return function


def locked(coord):
    return [lock.path for lock in coord.list_locks()]


@pytest.mark.parametrize("decorate", [as_it_is, hidden, functools.partial])
def test_a_generator_holds_the_lock_until_it_ends(coord, decorate):
    def body(path):
        try:
            reply = yield locked(coord)
            yield reply
        except KeyError:
            return locked(coord)

    tool = coord.locks("{path}")(decorate(body))
    assert inspect.isgeneratorfunction(tool) == (decorate is not hidden)

    stream = tool("a")
    assert (locked(coord), next(stream), stream.send("reply")) == ([], ["a"], "reply")
    with pytest.raises(StopIteration) as stop:
        stream.throw(KeyError())
    assert (stop.value.value, locked(coord)) == (["a"], [])

    abandoned = tool("a")
    next(abandoned)
    abandoned.close()
    assert locked(coord) == []


@pytest.mark.parametrize("decorate", [as_it_is, hidden, functools.partial])
def test_a_context_manager_holds_the_lock_for_its_block(coord, decorate):
    seen = []

    @coord.locks("{path}")
    @decorate
    @contextmanager
    def editing(path):
        try:
            yield locked(coord)
        except KeyError:
            seen.append(locked(coord))

    with editing("a") as at_first:
        seen += [at_first, locked(coord)]
        raise KeyError

    assert (seen, locked(coord)) == ([["a"]] * 3, [])


@pytest.mark.parametrize("decorate", [as_it_is, hidden, functools.partial])
@async_test
async def test_asynchronous_generators_and_context_managers_hold_the_lock(coord, decorate):
    seen = []

    async def body(path):
        try:
            reply = yield locked(coord)
            yield reply
        except KeyError:
            yield "caught"
        finally:
            seen.append(locked(coord))

    async def once(path):
        yield
        seen.append(locked(coord))

    async with aio.CoordinationClient.session("heron") as heron:
        tool = heron.locks("{path}")(decorate(body))
        assert inspect.isasyncgenfunction(tool)
        assert [item async for item in tool("a")] == [["a"], None]

        stream = tool("a")
        assert [await anext(stream), await stream.asend(7), await stream.athrow(KeyError())] == [["a"], 7, "caught"]
        await stream.aclose()

        async with heron.locks("{path}")(decorate(asynccontextmanager(once)))("a"):
            seen.append(locked(coord))

        assert (seen, locked(coord)) == ([["a"]] * 4, [])


def test_the_blocking_client_refuses_an_asynchronous_body(coord):
    async def stream(path):
        yield

    for tool in [stream, hidden(stream), asynccontextmanager(stream)]:
        with pytest.raises(TypeError, match=r"agentcoord\.aio"):
            coord.locks("{path}")(tool)("a")
