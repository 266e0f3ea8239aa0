"""The client for asyncio."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from agentcoord import LockHeld
from agentcoord.aio import CoordinationClient

PATIENCE = 60.0


def test_calls_of_one_loop_run_at_the_same_time(workspace: Path) -> None:
    async def work() -> None:
        async with CoordinationClient.session(name="amber") as coord:
            lock = await coord.lock_file("a")

            async def wait() -> str:
                async with coord.lock_file("a", wait=PATIENCE):
                    return "granted"

            waiter = asyncio.create_task(wait())
            await coord.create_task("x")
            task = await coord.claim_task()
            assert task is not None
            await task.complete()
            await lock.release()
            assert await waiter == "granted"

    asyncio.run(work())


def test_cancelled_wait_leaves_the_queue_and_holds_nothing(workspace: Path) -> None:
    async def work() -> None:
        async with CoordinationClient.session(name="amber") as amber, CoordinationClient.session("heron") as heron:
            async with amber.lock_file("a"):
                with pytest.raises(asyncio.TimeoutError):
                    await asyncio.wait_for(heron.lock_file("a", wait=PATIENCE), 0.1)
                with pytest.raises(LockHeld):
                    await heron.lock_file("a")
            # Granted at once only if nothing is left in the queue.
            async with amber.lock_file("a", wait=PATIENCE):
                pass

    asyncio.run(work())


def test_session_works_in_any_event_loop(workspace: Path) -> None:
    async def enter() -> CoordinationClient:
        return await CoordinationClient.session(name="amber")

    async def use(coord: CoordinationClient) -> None:
        async with coord.lock_file("a"):
            pass
        await coord.close()

    coord = asyncio.run(enter())
    asyncio.run(use(coord))


def test_decorated_tool_is_still_a_coroutine_function(workspace: Path) -> None:
    async def work() -> None:
        async with CoordinationClient.session(name="amber") as coord:

            @coord.locks("{path}")
            async def write(path: str) -> str:
                with pytest.raises(LockHeld):
                    await coord.lock_file(path)
                return path

            assert asyncio.iscoroutinefunction(write)
            assert await write("a.py") == "a.py"

            def at_once(path: str) -> None: ...

            with pytest.raises(TypeError, match="isn't an `async def` function"):
                coord.locks("{path}")(at_once)  # type: ignore[arg-type]

    asyncio.run(work())
