"""The official MCP client for Python speaks with `agentcoord mcp`, in both eras of the protocol."""

from __future__ import annotations

import asyncio
import os
import subprocess
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from pathlib import Path

import pytest
from conftest import Command
from mcp import StdioServerParameters
from mcp.client.client import Client
from mcp.client.streamable_http import streamable_http_client
from mcp.shared._httpx_utils import create_mcp_http_client
from mcp_types import TextContent

TOKEN = "a-token-for-the-tests"

Connect = Callable[[str], AbstractAsyncContextManager[Client]]


@pytest.fixture(params=["legacy", "2026-07-28"])
def mode(request: pytest.FixtureRequest) -> str:
    """The era: with and without a handshake."""
    era: str = request.param
    return era


@asynccontextmanager
async def over_stdio(agent: str, mode: str) -> AsyncIterator[Client]:
    server = StdioServerParameters(command="agentcoord", args=["--as", agent, "mcp"], env=dict(os.environ))
    async with Client(server, mode=mode) as client:
        yield client


@asynccontextmanager
async def over_http(agent: str, mode: str, address: str, **headers: str) -> AsyncIterator[Client]:
    async with create_mcp_http_client({"Authorization": f"Bearer {TOKEN}", **headers}) as http:
        async with Client(streamable_http_client(f"{address}/{agent}", http_client=http), mode=mode) as client:
            yield client


async def call(client: Client, tool: str, **arguments: object) -> tuple[bool, str]:
    """Calls a tool, and returns whether it succeeded and its text."""
    result = await client.call_tool(tool, arguments)
    assert isinstance(result.content[0], TextContent)
    return not result.is_error, result.content[0].text


async def two_agents_meet(connect: Connect) -> None:
    async with connect("amber") as amber, connect("heron") as heron:
        tools = (await amber.list_tools()).tools
        assert {"status", "lock_acquire", "task_claim", "approval_wait"} <= {tool.name for tool in tools}
        assert not {"approve", "revoke", "evict"} & {word for tool in tools for word in tool.name.split("_")}
        assert (await call(amber, "lock_acquire", paths=["a.rs"], intent="rotate keys"))[0]
        done, text = await call(heron, "lock_acquire", paths=["a.rs"], intent="add tests")
        assert not done and "a.rs is locked by amber" in text
        waits = asyncio.ensure_future(call(heron, "lock_acquire", paths=["a.rs"], intent="add tests", wait_s=50))
        await call(amber, "board_post", message="The keys are done", to=["@heron"])
        assert (await call(amber, "lock_release"))[0]
        done, text = await waits
        assert done and "unread messages for you: 1" in text
        assert "The keys are done" in (await call(heron, "board_read"))[1]
        done, text = await call(heron, "task_claim")
        assert done and "no task to claim" in text
        done, text = await call(heron, "task_update", task="x", action="finish")
        assert not done and "action: unknown variant `finish`, expected one of `progress`" in text


def test_two_agents_meet_over_stdio(workspace: Path, mode: str, agentcoord: Command) -> None:
    asyncio.run(two_agents_meet(lambda agent: over_stdio(agent, mode)))
    # Nothing is left of clients that have gone.
    assert agentcoord("-o", "id", "agents") == ""


def test_results_reach_the_planner_and_the_next_task(home: Path) -> None:
    async def fan_in() -> None:
        async with over_stdio("amber", "legacy") as amber, over_stdio("heron", "legacy") as heron:
            part = (await call(amber, "task_create", title="Draft"))[1].split()[0]
            await call(amber, "task_create", title="Review", depends_on=[part])
            done, text = await call(amber, "task_wait", tasks=[part], wait_s=0)
            assert done and "unfinished" in text

            waits = asyncio.ensure_future(call(amber, "task_wait", tasks=[part]))
            await call(heron, "task_claim")
            await call(heron, "task_update", task=part, action="done", result="word " * 10_000)

            for done, text in (await waits, await call(heron, "task_claim")):
                assert done and "word word" in text and "[truncated to 20000 of 50000 characters" in text

    asyncio.run(fan_in())


def test_cancelled_call_leaves_the_queue(home: Path) -> None:
    async def cancel() -> None:
        async with over_stdio("amber", "legacy") as amber, over_stdio("heron", "legacy") as heron:
            assert (await call(amber, "lock_acquire", paths=["a.rs"], intent="x"))[0]
            waits = asyncio.ensure_future(call(heron, "lock_acquire", paths=["a.rs"], intent="y", wait_s=50))
            while "1 waiting" not in (await call(amber, "status"))[1]:
                assert not waits.done()
            waits.cancel()
            while "0 waiting" not in (await call(amber, "status"))[1]:
                pass

    asyncio.run(cancel())


@pytest.fixture
def address(home: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    """The address of a server over HTTP."""
    monkeypatch.setenv("AGENTCOORD_MCP_TOKEN", TOKEN)
    command = ["agentcoord", "mcp", "--http", "127.0.0.1:0"]
    server = subprocess.Popen(command, stderr=subprocess.PIPE, text=True)
    assert server.stderr is not None
    yield server.stderr.readline().split()[2].removesuffix("/NAME")
    server.terminate()
    assert server.wait() == 0


def test_two_agents_meet_over_http(address: str, mode: str) -> None:
    asyncio.run(two_agents_meet(lambda agent: over_http(agent, mode, address)))


@pytest.mark.parametrize("header", [{"Authorization": "Bearer no"}, {"Host": "evil.example"}, {"Origin": "http://127.0.0.1"}])
def test_foreign_request_is_refused(address: str, header: dict[str, str]) -> None:
    async def ask() -> int:
        async with create_mcp_http_client({"Authorization": f"Bearer {TOKEN}", **header}) as http:
            body = {"jsonrpc": "2.0", "id": 1, "method": "tools/list"}
            accept = {"Accept": "application/json, text/event-stream"}
            status: int = (await http.post(f"{address}/amber", json=body, headers=accept)).status_code
            return status

    assert asyncio.run(ask()) in (401, 403)
