"""ruff checks new Python files, tests included, and leaves older ones alone."""

import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]


def lint_unused_import(path):
    """Returns ruff's exit code for a file at `path` that has an unused import."""
    command = [sys.executable, "-m", "ruff", "check", "--force-exclude", "--stdin-filename", path]
    return subprocess.run(command, cwd=ROOT, input="import os\n", text=True, capture_output=True).returncode


@pytest.mark.parametrize("directory", ["python/agentcoord", "python/tests", "examples", "xtask/agents"])
def test_a_new_file_is_linted(directory):
    assert lint_unused_import(f"{directory}/new.py") == 1


def test_a_file_older_than_the_linter_is_not():
    assert lint_unused_import("python/agentcoord/aio.py") == 0
