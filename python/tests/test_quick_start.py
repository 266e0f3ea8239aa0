"""The examples run as they are, with Redis and without."""

from __future__ import annotations

import ast
import re
import subprocess
import sys
from pathlib import Path

import pytest
from conftest import Command, free_port

EXAMPLES = Path(__file__).parents[2] / "examples"


def run(code: str) -> str:
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.mark.parametrize("server", ["no redis", "redis"])
def test_basic_usage_runs_and_the_command_sees_what_it_did(
    home: Path, server: str, request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch, agentcoord: Command
) -> None:
    port = request.getfixturevalue("redis") if server == "redis" else free_port()
    code = (EXAMPLES / "basic_usage.py").read_text()
    code = code.replace(":6379", f":{port}")
    # The edit, where the example has a comment.
    edit = "import subprocess; subprocess.run(['agentcoord', 'status'], check=True)"
    monkeypatch.setenv("AGENTCOORD_REDIS_URL", f"redis://localhost:{port}")
    status = run(code.replace("        pass\n", f"        {edit}\n"))
    assert "Agent-1" in status
    assert "Building features" in status
    assert ("backend redis" if server == "redis" else "backend sqlite") in status
    assert "Deployment Complete" in agentcoord("board")
    assert "New features tested and ready" in agentcoord("--json", "audit")


def test_the_readmes_quick_start_is_basic_usage() -> None:
    _, code = re.findall(r"```python\n(.*?)```", (EXAMPLES.parent / "README.md").read_text(), re.DOTALL)
    assert ast.dump(ast.parse(code)) == ast.dump(ast.parse((EXAMPLES / "basic_usage.py").read_text()))


def test_command_and_module_are_the_same_program(home: Path, agentcoord: Command) -> None:
    module = subprocess.run([sys.executable, "-m", "agentcoord", "--version"], capture_output=True, text=True)
    assert module.stdout == agentcoord("--version")
    assert module.stdout.startswith("agentcoord ")
