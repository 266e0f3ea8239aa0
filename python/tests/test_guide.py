"""The blocks of the guide run in order, and print what their comments say."""

import re
import shlex
import subprocess
import sys
from pathlib import Path

from conftest import Command
from worker_command import serving, write

GUIDE = (Path(__file__).parents[2] / "docs/guides/python.md").read_text()


def test_blocks_of_the_guide_run(workspace: Path, agentcoord: Command) -> None:
    jobs, *blocks = re.findall(r"```python\n(.*?)```", GUIDE, re.DOTALL)
    write("jobs.py", jobs)
    code = "\n".join(blocks)
    output = []

    with (
        serving(*re.findall(r"^agentcoord worker (.*)", GUIDE, re.MULTILINE)),
        subprocess.Popen([sys.executable, "-u", "-W", "error", "-c", code], stdout=subprocess.PIPE, text=True) as run,
    ):
        for line in run.stdout:
            # A command for people: the guide prints it, and a person runs it.
            if line.startswith("agentcoord "):
                agentcoord(*shlex.split(line)[1:])
            else:
                output.append(line.rstrip())

    assert (run.returncode, output) == (0, re.findall(r"print\(.*\)  # (.*)", code))
    assert (workspace / "notes.txt").read_text() == "keys rotate monthly"
    assert "Approved, and all tests pass" in agentcoord("--json", "audit")
