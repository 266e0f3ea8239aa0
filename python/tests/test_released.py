"""What users have written for an earlier release works with this one."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

COMPAT = Path(__file__).parents[2] / "compat"
PROGRAMS = sorted((COMPAT / "python").glob("*.py"))


@pytest.mark.parametrize("program", PROGRAMS, ids=lambda program: program.stem)
def test_program_of_a_user_works(program: Path, home: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("AGENTCOORD_BACKEND", "sqlite")
    done = subprocess.run([sys.executable, program], capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
