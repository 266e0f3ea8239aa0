"""The examples with agent frameworks run as they are, against a scripted model."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any

import model
import pytest
from conftest import Command

from agentcoord import CoordinationClient

EXAMPLES = Path(__file__).parents[3] / "examples/frameworks"

JOB = "Change two words"

BEFORE, AFTER = "one three\n", "two four\n"
WORDS = [("one", "two"), ("three", "four")]

Steps = list[object]


@pytest.fixture
def scripted() -> Iterator[Any]:
    """A model that follows scripts, on a free port."""
    server = model.serve(0)
    yield server
    server.shutdown()
    server.server_close()


def with_own_tool(path: Path) -> Steps:
    """Returns two edits of a file at once, with the tool that the example has."""
    return [[{"tool": "edit_file", "input": {"path": path.name, "old": old, "new": new}} for old, new in WORDS]]


def with_tools_of_claude(path: Path) -> Steps:
    """Returns the same edits with the tools of Claude Code."""
    file = {"file_path": str(path)}
    edits = [{"tool": "Edit", "input": file | {"old_string": old, "new_string": new}} for old, new in WORDS]
    return [{"tool": "Read", "input": file}, edits]


@pytest.fixture
def events(home: Path) -> Iterator[Iterable[str]]:
    """What happens in the workspace, from its first event."""
    with subprocess.Popen(["agentcoord", "watch", "--since", "0"], stdout=subprocess.PIPE, text=True) as watch:
        assert watch.stdout is not None
        yield watch.stdout
        watch.terminate()


def run(example: str, port: int) -> None:
    """Runs an example that can reach the scripted model, and has no key for another one."""
    url = f"http://127.0.0.1:{port}"
    variables = {name: os.environ[name] for name in ("HOME", "PATH")}
    variables |= {"OPENAI_BASE_URL": f"{url}/v1", "OPENAI_AGENTS_DISABLE_TRACING": "1"}
    variables |= {"ANTHROPIC_BASE_URL": url, "CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC": "1"}
    command = [sys.executable, str(EXAMPLES / example), JOB]
    done = subprocess.run(command, env=variables, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize(
    ("example", "edit"),
    [
        ("claude_agents.py", with_tools_of_claude),
        ("langgraph_agent.py", with_own_tool),
        ("openai_agent.py", with_own_tool),
    ],
)
def test_agent_locks_what_it_edits_and_reads_why_a_file_is_refused(
    home: Path, agentcoord: Command, events: Iterable[str], scripted: Any, example: str, edit: Callable[[Path], Steps]
) -> None:
    agentcoord("init", "--host", "claude-code", "--yes")
    held, free = home / "held.py", home / "free.py"
    for file in (held, free):
        file.write_text(BEFORE)
    scripted.scripts[JOB] = edit(held) + edit(free)
    with CoordinationClient.session(name="ada") as ada, ada.lock_file("held.py", intent="key rotation"):
        ada.create_task(JOB)
        run(example, scripted.server_port)
    told = "\n".join(scripted.results[JOB])
    assert "held.py is locked by ada" in told
    assert "key rotation" in told
    assert "work on something else" in told.lower()
    assert held.read_text() == BEFORE
    assert free.read_text() == AFTER
    assert any("locked free.py" in event for event in events)
