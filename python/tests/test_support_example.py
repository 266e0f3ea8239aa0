"""Runs the support example as its README says, and kills it along the way."""

import json
import subprocess
import sys
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
from claude import stream_reply
from clients import PATIENCE

COMMAND = [sys.executable, Path(__file__).parents[2] / "examples/support/chat.py"]
RECEIPT = Path("refunds/1001")


@contextmanager
def chatting(*messages):
    with subprocess.Popen(COMMAND, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as chat:
        try:
            for message in messages:
                print(message, file=chat.stdin, flush=True)
            yield chat
        finally:
            chat.kill()


def expect(chat, text):
    assert any(text in line for line in chat.stdout)


def run_chat(typed):
    return subprocess.check_output(COMMAND, input=typed, text=True, timeout=PATIENCE)


def test_a_chat_continues_after_each_kill(coord, agentcoord, monkeypatch):
    monkeypatch.delenv("ANTHROPIC_API_KEY", raising=False)
    monkeypatch.delenv("ANTHROPIC_BASE_URL", raising=False)
    with chatting("Hello") as chat:
        expect(chat, "What's your order number?")
    with chatting("It's 1001") as chat:
        expect(chat, "Waiting for a manager")
    assert not RECEIPT.exists()

    with chatting() as chat:
        expect(chat, "Waiting for a manager")
        [request] = coord.approvals.list()
        agentcoord("approve", request.id, "--by", "manager")
        expect(chat, "We've refunded")

    # A second refund would bring the receipt back.
    RECEIPT.unlink()
    assert run_chat("bye\n").splitlines()[1:] == [
        "You: Hello",
        "Agent: I can help with refunds. What's your order number? (Try 1001.)",
        "You: It's 1001",
        "Agent: Let me see if we can refund that.",
        "Agent: We've refunded $24.50 for your teapot. Anything else?",
        "You: Agent: Thanks for getting in touch.",
    ]
    assert not RECEIPT.exists()

    assert "Your chat is saved" in run_chat("")
    assert len(coord.tasks.list()) == 2


class Provider(BaseHTTPRequestHandler):
    """Asks for a refund, leaves the second request unanswered, and then drafts the confirmation."""

    def do_POST(self):
        prompts = self.server.prompts
        messages = json.loads(self.rfile.read(int(self.headers["content-length"])))["messages"]
        prompts.append([(message["role"], message["content"]) for message in messages])
        if len(prompts) == 2:
            self.server.is_stalled.set()
            self.rfile.read()  # This returns when the caller is killed.
            return

        if len(prompts) == 1:
            stream_reply(self, "I'll ask.", refund={"order": 1001})
        else:
            stream_reply(self, "It's on its way.")


@pytest.fixture
def provider(monkeypatch):
    with ThreadingHTTPServer(("127.0.0.1", 0), Provider) as server:
        server.prompts = []
        server.is_stalled = threading.Event()
        monkeypatch.setenv("ANTHROPIC_BASE_URL", f"http://127.0.0.1:{server.server_port}")
        monkeypatch.delenv("ANTHROPIC_API_KEY", raising=False)
        monkeypatch.setenv("NO_PROXY", "127.0.0.1")
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.shutdown()


def test_a_kill_only_repeats_the_model_call_in_flight(coord, agentcoord, provider):
    with chatting("My teapot leaks"):
        assert provider.is_stalled.wait(PATIENCE)

    with chatting() as chat:
        expect(chat, "Waiting for a manager")
        [request] = coord.approvals.list()
        agentcoord("approve", request.id, "--by", "manager")
        expect(chat, "Agent: It's on its way.")
    assert RECEIPT.exists()

    question = [("user", "My teapot leaks")]
    report = "The shop reports: We've refunded $24.50 for your teapot."
    outcome = [*question, ("assistant", "I'll ask."), ("user", report)]
    assert provider.prompts == [question, outcome, outcome]
