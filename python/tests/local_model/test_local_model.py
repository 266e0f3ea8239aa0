"""Runs the examples and both adapters against llama.cpp, with a real model. Only its words are unpredictable."""

import os
import runpy
import signal
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path
from urllib.request import urlopen

import pytest
from agentcoord import CoordinationClient
from clients import PATIENCE
from journeys import finish
from operations import eventually
from ports import free_port
from small_model import MODEL

HERE = Path(__file__).parent
EXAMPLES = HERE.parents[2] / "examples"


class Server:
    """A server with one thread, whose replies are short and repeatable."""

    def __init__(self, log):
        self.port = free_port()
        self.url = f"http://127.0.0.1:{self.port}"
        self._log = log

    def start(self):
        assert MODEL.exists(), f"run {HERE / 'small_model.py'} to download the model"
        options = f"--port {self.port} -t 1 -tb 1 -c 2048 -np 1 -n 40 --temp 0 --jinja --offline".split()
        command = ["llama-server", "--model", MODEL, "--chat-template-file", HERE / "chat.jinja", *options]
        with self._log.open("a") as log:
            self._process = subprocess.Popen(command, stdout=log, stderr=log)
        eventually(self._is_ready)

    def _is_ready(self):
        assert self._process.poll() is None, self._log.read_text()
        try:
            return urlopen(f"{self.url}/health").status == 200
        except OSError:
            return False

    def kill(self):
        # SIGTERM can hang it in the middle of a reply.
        self._process.kill()
        self._process.wait()

    def count_calls(self):
        return self._log.read_text().count("launch_slot_")


@pytest.fixture
def server(home, monkeypatch):
    for name in list(os.environ):
        if name.startswith(("ANTHROPIC_", "OPENAI_")):
            monkeypatch.delenv(name)

    server = Server(home.parent / "server.log")
    monkeypatch.setenv("ANTHROPIC_BASE_URL", server.url)
    monkeypatch.setenv("OPENAI_BASE_URL", f"{server.url}/v1")
    monkeypatch.setenv("OPENAI_AGENTS_DISABLE_TRACING", "1")
    monkeypatch.setenv("NO_PROXY", "127.0.0.1")
    server.start()
    yield server
    server.kill()


@pytest.fixture
def coord(home):
    with CoordinationClient.session("manager") as session:
        yield session


def approve(coord):
    [request] = eventually(lambda: coord.approvals.list(status="pending"))
    coord.approvals.vote(request.id, "approve", by="ada")


def read_replies(coord, task_id):
    """Returns the text that each step has streamed."""
    replies = {}
    for chunk in coord.stream(task_id):
        assert chunk.kind == "value"
        replies[chunk.step] = replies.get(chunk.step, "") + chunk.value
    return replies


@contextmanager
def chatting(message):
    command = [sys.executable, EXAMPLES / "support/chat.py"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as chat:
        try:
            print(message, file=chat.stdin, flush=True)
            yield chat
        finally:
            chat.kill()


def test_the_support_example_survives_a_kill_and_a_restart_of_the_model(coord, server):
    with chatting("Refund order 1001") as chat:
        [task] = eventually(coord.tasks.list)
        [first] = eventually(lambda: [step.result for step in coord.tasks.steps(task.id) if step.name == "reply-0"])
        assert first["order_to_refund"] == 1001
        assert any("Waiting for a manager" in line for line in chat.stdout)
    assert server.count_calls() == 2

    server.kill()
    with chatting("bye") as chat:
        # An approval would send the draft, but the model has to explain a rejection.
        [request] = coord.approvals.list()
        coord.approvals.vote(request.id, "reject", by="manager", note="it's out of warranty")
        # By default, this would have been the last attempt.
        eventually(lambda: len(coord.tasks.get(task.id).failed_attempts) >= 3)
        server.start()
        output, _ = chat.communicate(timeout=PATIENCE)

    reply = read_replies(coord, task.id)["reply-0-outcome"].strip()
    assert reply and f"Agent: {reply}\n" in output and "Thanks for getting in touch" in output
    assert not Path("refunds/1001").exists()
    assert server.count_calls() == 3


def test_the_tool_loop_only_needs_the_servers_address(coord, server, monkeypatch):
    # The example sets this, and `monkeypatch` only restores the variables that it knows about.
    monkeypatch.setenv("ANTHROPIC_API_KEY", "")
    monkeypatch.delenv("ANTHROPIC_API_KEY")
    support_agent = runpy.run_path(EXAMPLES / "tool_loop.py")["support_agent"]

    task = finish(coord, [support_agent], coord.create_task(support_agent.new("Refund order 1001")))
    assert task.status == "completed" and not task.failed_attempts
    assert "Refunded 1001" in [step.result for step in coord.tasks.steps(task.id)]
    assert server.count_calls() == 2


@pytest.mark.parametrize("framework", ["pydantic-ai", "openai-agents"])
def test_a_kill_after_an_approval_only_repeats_the_reply_in_flight(coord, server, monkeypatch, framework):
    def work():
        return subprocess.run([sys.executable, HERE / "refund_worker.py", framework], timeout=PATIENCE).returncode

    monkeypatch.setenv("OPENAI_API_KEY", "unused")
    task_id = coord.create_task("Refund order 1001")
    assert work() == 0
    assert not Path("refunds").exists()

    approve(coord)
    Path("crash").touch()
    assert work() == -signal.SIGKILL
    assert work() == 0

    result = coord.wait_task(task_id, timeout=0).result()
    assert result and list(read_replies(coord, task_id).values())[-1] == result
    assert Path("refunds").read_text() == "1001\n"
    assert server.count_calls() == 3

    replies = [step.result for step in coord.tasks.steps(task_id) if step.name.startswith("support/model")]
    assert len(replies) == 2
    assert all(find_usage(reply)["input_tokens"] > 0 and find_usage(reply)["output_tokens"] > 0 for reply in replies)


def find_usage(reply):
    """Pydantic AI saves a streamed response along with its events."""
    return reply.get("response", reply)["usage"]
