"""Rate limits. Most tests use a token per second, so a refusal's `retry_after` shows what has been charged."""

import asyncio
import json
import re
import runpy
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import anthropic
import pytest
from agentcoord import CoordinationClient, InvalidInput, NewTask, RateLimited, SessionEnded, aio, define
from clients import async_test
from operations import eventually

QUOTA = {"per": 86_400, "tokens": 86_400, "burst": 0}
ROOT = Path(__file__).parents[2]
GUIDE = ROOT / "docs/guides/flow-control.md"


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


class Provider(BaseHTTPRequestHandler):
    """Responds with a 429 for each of the server's `delays`, and then with a message."""

    def do_POST(self):
        self.rfile.read(int(self.headers["content-length"]))
        self.server.requests += 1
        is_refused = self.server.requests <= len(self.server.delays)

        self.send_response(429 if is_refused else 200)
        if is_refused and (delay := self.server.delays[self.server.requests - 1]):
            self.send_header("retry-after", delay)
        self.send_header("content-type", "application/json")
        self.end_headers()
        usage = {"input_tokens": 10, "output_tokens": 750_000}
        self.wfile.write(json.dumps({"content": [{"type": "text", "text": "hello"}], "usage": usage}).encode())


@pytest.fixture
def provider(home, monkeypatch):
    with HTTPServer(("127.0.0.1", 0), Provider) as server:
        server.requests = 0
        monkeypatch.setenv("ANTHROPIC_BASE_URL", f"http://127.0.0.1:{server.server_port}")
        monkeypatch.setenv("ANTHROPIC_API_KEY", "test")
        monkeypatch.setenv("NO_PROXY", "127.0.0.1")
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        yield server
        server.shutdown()


def run_recipe(text, **variables):
    [block] = [block for block in re.findall(r"```python\n(.*?)```", GUIDE.read_text(), re.S) if text in block]
    exec(block, variables)
    return variables


def test_the_guides_function_calls_the_model_once(coord, provider):
    ask = run_recipe("def ask(", coord=coord, anthropic=anthropic)["ask"]

    provider.delays = ["0.01"]
    with pytest.raises(anthropic.RateLimitError):
        ask("hi")

    assert ask("hi") == "hello"
    assert provider.requests == 2


def test_the_tool_loop_raises_a_billing_error_instead_of_snoozing(provider):
    provider.delays = [None] * 20
    example = runpy.run_path(ROOT / "examples/tool_loop.py")

    with pytest.raises(anthropic.RateLimitError):
        example["think"]([])


def test_a_second_worker_keeps_other_tasks_moving(coord):
    limiter = coord.limiter("model", **QUOTA)
    debt = limiter.take(5_000)
    summaries = coord.create_tasks([NewTask("Summarize", tags="summarize")] * 33)
    coord.create_task("Mail", tags="send_mail")
    stop = threading.Event()

    @define()
    def send_mail(_):
        eventually(lambda: len(coord.tasks.list(tags="summarize", status=["claimed", "in_progress"])) == 32)
        debt.used(0)
        coord.wait_tasks(summaries)
        stop.set()

    @define()
    def summarize(_):
        limiter.take()

    llm_worker = threading.Thread(target=lambda: coord.work([summarize], concurrency=32, until=stop), daemon=True)
    llm_worker.start()
    coord.work([send_mail], until=stop)
    llm_worker.join()

    assert len(coord.tasks.list(status="completed")) == 34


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
