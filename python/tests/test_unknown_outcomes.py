"""Telling a call that may have happened from one that didn't."""

import asyncio
import signal
from pathlib import Path

from agentcoord import OutcomeUnknown, Unavailable
from agentcoord.aio import CoordinationClient
from conftest import start_redis


def test_only_an_unanswered_write_has_an_unknown_outcome(home: Path) -> None:
    server, port = start_redis(home)
    url = f"redis://127.0.0.1:{port}?namespace=shop"

    async def call_frozen_server() -> tuple[object, object]:
        async with CoordinationClient.session("api", redis_url=url, backend="redis") as coord:
            server.send_signal(signal.SIGSTOP)
            calls = (coord.create_task("job"), coord.tasks.get("12345678"))
            outcomes = await asyncio.gather(*calls, return_exceptions=True)
            server.send_signal(signal.SIGCONT)
        return outcomes

    try:
        write, read = asyncio.run(call_frozen_server())
    finally:
        server.kill()
        server.wait()

    assert isinstance(write, Unavailable)
    assert type(write) is OutcomeUnknown
    assert type(read) is Unavailable
