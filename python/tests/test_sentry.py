"""What Sentry receives. Each program has a process of its own, because the SDK patches many libraries."""

import json
import subprocess
import sys

import pytest
from clients import PATIENCE

PROGRAM = """
import asyncio, json, logging, time
from threading import Lock
import sentry_sdk
from sentry_sdk.integrations.logging import LoggingIntegration
from agentcoord import Fatal, Snooze, aio, define

class Printer(sentry_sdk.transport.Transport):
    printing = Lock()

    def capture_envelope(self, envelope):
        if event := envelope.get_event():
            with self.printing:
                print(json.dumps(event, default=str), flush=True)

# Before version 3, logged errors were events by default.
sentry_sdk.init(
    "http://key@127.0.0.1/1", transport=Printer, auto_enabling_integrations=False,
    integrations=[LoggingIntegration(event_level=logging.ERROR)],
)
sentry_sdk.set_tag("service", "shop")

async def act(task, how: str):
    sentry_sdk.set_tag(f"did-{how}", "yes")
    if how == "raise":
        await task.step("charge", charge)
    elif how == "fatal":
        raise Fatal("no such order")
    elif how == "fail":
        await task.fail("gave up", retry=False)
    elif how == "snooze":
        raise Snooze(3600)
    elif how == "wait":
        await task.sleep("nap", 3600)
    elif how in ("cancel", "hang", "hand over"):
        if how == "cancel":
            await task.client.cancel_task(task.id)
        while how != "hand over" and not task.is_lost:
            await asyncio.sleep(0.01)
        stop.set()
        for number in range(10**6):
            await task.step(f"step-{number}", int)
            await asyncio.sleep(0.01)

def charge():
    raise ConnectionError("the provider is down")

async def main():
    global stop
    quick, slow = define(max_attempts=2, backoff=0)(act), define(name="slow", timeout=0.1, max_attempts=1)(act)
    async with aio.CoordinationClient.session("worker") as coord:
        stop = asyncio.Event()
        hows = ["return", "raise", "fatal", "fail", "snooze", "wait", "cancel"]
        await coord.create_tasks([*map(quick.new, hows), slow.new("hang")])
        await coord.work([quick, slow], limit=9, concurrency=2)

        stop = asyncio.Event()
        await coord.create_task(quick.new("hand over"))
        await coord.work(quick, until=stop)

asyncio.run(main())
"""
BLOCKING = {
    "asyncio.run(main())": "main()",
    "asyncio.sleep": "time.sleep",
    "asyncio.Event": "threading.Event",
    "import asyncio": "import agentcoord, threading",
    "aio.": "agentcoord.",
    "async ": "",
    "await ": "",
}


def run_python(program):
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=PATIENCE)
    assert done.returncode == 0, done.stderr
    return done.stdout


def summarize(event):
    own_tags = [tag for tag in event["tags"] if tag.startswith("did-")]
    if "exception" not in event:
        return own_tags, event["message"]
    error = event["exception"]["values"][-1]
    return own_tags, f"{error['type']} in {error['stacktrace']['frames'][-1]['function']}"


@pytest.mark.parametrize("changes", [{}, BLOCKING], ids=["asyncio", "blocking"])
def test_each_failure_is_reported_once_in_its_own_scope(home, monkeypatch, changes):
    monkeypatch.setenv("AGENTCOORD_BACKEND", "sqlite")
    program = PROGRAM
    for old, new in changes.items():
        program = program.replace(old, new)

    events = [json.loads(line) for line in run_python(program).splitlines()]
    [timeout] = [event for event in events if event["tags"]["agentcoord.tags"] == "slow"]
    assert "timed out after 100ms" in timeout["message"]
    assert sorted(summarize(event) for event in events if event is not timeout) == [
        (["did-fail"], "a task failed: gave up"),
        (["did-fatal"], "Fatal in act"),
        (["did-raise"], "ConnectionError in charge"),
        (["did-raise"], "ConnectionError in charge"),
    ]
    assert {event["tags"]["service"] for event in events} == {"shop"}


def test_sentry_is_only_imported_by_the_program(home):
    program = """
import sys
from agentcoord.testing import WorkflowTest

with WorkflowTest(lambda task: 1 / 0) as test:
    test.start()
print("sentry_sdk" in sys.modules)
"""
    assert run_python(program) == "False\n"
