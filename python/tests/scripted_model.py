"""A fixture with a model on this machine, for the tests that use agent frameworks."""

import os

import model
import pytest


class RecordingHandler(model.Handler):
    # A connection that's kept open would outlive its test's event loop.
    protocol_version = "HTTP/1.0"

    def body(self):
        self.server.requests.append(body := super().body())
        return body


@pytest.fixture
def llm(monkeypatch):
    """The scripted model that every SDK talks to. `requests` has the calls that would have been paid for."""
    server = model.serve(0)
    server.RequestHandlerClass, server.requests = RecordingHandler, []

    for name in list(os.environ):
        if name.startswith(("LANGCHAIN_", "LANGSMITH_", "OPENAI_")):
            monkeypatch.delenv(name)
    monkeypatch.setenv("OPENAI_BASE_URL", f"http://127.0.0.1:{server.server_port}/v1")
    monkeypatch.setenv("OPENAI_API_KEY", "test")
    yield server
    server.shutdown()
    server.server_close()
