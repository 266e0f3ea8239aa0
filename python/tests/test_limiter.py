"""Rate limits. Most tests use a token per second, so a refusal's `retry_after` shows what has been charged."""

import asyncio
import re
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest
from agentcoord import CoordinationClient, InvalidInput, RateLimited, SessionEnded, aio
from clients import async_test

QUOTA = {"per": 86_400, "tokens": 86_400, "burst": 0}
GUIDE = Path(__file__).parents[2] / "docs/guides/flow-control.md"


def read_delay(coord, name="model"):
    """Returns how long the next call would wait, to the nearest 1,000 seconds."""
    with pytest.raises(RateLimited, match="try again in") as refused:
        coord.limiter(name, **QUOTA).take(wait=0)
    return round(refused.value.retry_after, -3)


def test_processes_share_a_quota_that_is_corrected_by_use(coord):
    program = f"import agentcoord; agentcoord.CoordinationClient.session('b').limiter('model', **{QUOTA}).take(wait=1)"

    with coord.limiter("model", **QUOTA).take(tokens=9_000) as call:
        assert "RateLimited" in subprocess.run([sys.executable, "-c", program], capture_output=True, text=True).stderr
        for tokens in [9_000, 2_000, 2_000, 100_000]:
            call.used(tokens=tokens)
            assert read_delay(coord) == tokens


@async_test
async def test_a_cancelled_wait_costs_nothing_and_closing_ends_one(coord):
    async with aio.CoordinationClient.session("caller") as caller:
        limiter = caller.limiter("model", **QUOTA)
        first = await limiter.take(5_000)
        cancelled, second = (asyncio.create_task(limiter.take(tokens)) for tokens in [7_000, 3_000])
        with pytest.raises(asyncio.TimeoutError):
            await asyncio.wait_for(cancelled, 0.1)
        assert read_delay(coord) == 5_000

        await first.used(0)
        await second
        assert read_delay(coord) == 3_000
        last = asyncio.create_task(limiter.take())
        await asyncio.sleep(0)

    with pytest.raises(SessionEnded):
        await last


def test_refused_callers_are_told_to_come_back_at_different_times(coord):
    limiter = coord.limiter("model", per=60, requests=3)
    limiter.pause(3_600)

    def refuse():
        with pytest.raises(RateLimited) as refused:
            limiter.take(wait=0)
        return refused.value.retry_after

    first, second, third = refuse(), refuse(), refuse()
    assert first < second < third


def test_the_guides_function_waits_out_a_429(coord):
    class RateLimitError(Exception):
        response = SimpleNamespace(headers={"retry-after": "0.1"})

    replies = [None, SimpleNamespace(text="hello", total_tokens=12)]

    def call_model(prompt, max_tokens):
        if reply := replies.pop(0):
            return reply
        raise RateLimitError

    [block] = [block for block in re.findall(r"```python\n(.*?)```", GUIDE.read_text(), re.S) if "def ask(" in block]
    variables = {"coord": coord, "call_model": call_model, "RateLimitError": RateLimitError}
    exec(block, variables)
    assert variables["ask"]("hi") == "hello"


def test_bad_limits_are_refused_at_once(home):
    with CoordinationClient.session("amber", backend="sqlite") as coord:
        for bad in [{"name": " a"}, {"per": 0}, {"requests": 0}, {"requests": None}, {"tokens": 0}, {"burst": 61}]:
            with pytest.raises(InvalidInput, match="such as"):
                coord.limiter(**{"name": "model", "requests": 5} | bad)

        limiter = coord.limiter("model", tokens=100)
        with pytest.raises(InvalidInput, match="at most 100"):
            limiter.take(101)
        with pytest.raises(InvalidInput, match="at most a day"):
            limiter.pause(1_800_000_000)
