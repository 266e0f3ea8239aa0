"""The blocks of the guide run, in order."""

from __future__ import annotations

import re
import shlex
from pathlib import Path

import pytest
from conftest import Command

from agentcoord import CoordinationClient

ROOT = Path(__file__).parents[2]
GUIDE = ROOT / "docs/guides/python.md"


def test_blocks_of_the_guide_run(
    workspace: Path, agentcoord: Command, capsys: pytest.CaptureFixture[str], request: pytest.FixtureRequest
) -> None:
    blocks = re.findall(r"```python\n(.*?)```", GUIDE.read_text(), re.DOTALL)
    assert len(blocks) > 5
    variables: dict[str, object] = {"__name__": "guide"}
    for block in blocks:
        exec(compile(block, GUIDE, "exec"), variables)
        if isinstance(coord := variables.get("coord"), CoordinationClient):
            request.addfinalizer(coord.close)
        for line in capsys.readouterr().out.splitlines():
            # A command for people: the guide prints it, and a person runs it.
            if line.startswith("agentcoord "):
                agentcoord(*shlex.split(line)[1:])
    assert (workspace / "notes.txt").read_text() == "keys rotate monthly"
    assert "Approved, and all tests pass" in agentcoord("--json", "audit")
