"""Ways to run the blocking client and the asyncio one in tests."""

import asyncio
import functools

import agentcoord
from agentcoord import aio

# This only ends a test that hangs. It has to be enough for any amount of work on a busy machine.
PATIENCE = 300


def async_test(test):
    """Runs an `async def` test on a new event loop, and fails it if it hangs."""

    @functools.wraps(test)
    def run(*args, **kwargs):
        asyncio.run(asyncio.wait_for(test(*args, **kwargs), PATIENCE))

    return run


def work_until_empty(client, handler, **options):
    """Runs a plain function as the handler of the blocking or the asyncio worker."""
    if client == "blocking":
        with agentcoord.CoordinationClient.session("worker") as coord:
            return coord.work(handler, until_empty=True, **options)

    async def handle(task):
        return handler(task)

    async def work():
        async with aio.CoordinationClient.session("worker") as coord:
            return await coord.work(handle, until_empty=True, **options)

    return asyncio.run(work())
