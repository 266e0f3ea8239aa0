"""Follows the README's workflow example, and its recipe for several machines."""

import re
import subprocess
import sys
from pathlib import Path

from agentcoord import CoordinationClient
from clients import PATIENCE
from conftest import Command

README = (Path(__file__).parents[2] / "README.md").read_text()


def run_and_approve(code: str, agentcoord: Command) -> list[str]:
    """Runs the workflow, approves its request, and returns the lines that it printed."""
    with (
        CoordinationClient.session("observer") as coord,
        coord.events() as events,
        subprocess.Popen([sys.executable, "-c", code], stdout=subprocess.PIPE, text=True) as program,
    ):
        try:
            while (event := events.next(1)) is None or event.verb != "workflow/ask":
                assert program.poll() is None, "the program exited without asking for approval"

            [request] = coord.approvals.list(status="pending")
            agentcoord("approve", request.id, "--by", "ada")
            output, _ = program.communicate(timeout=PATIENCE)
        finally:
            program.kill()

    assert program.returncode == 0
    return output.splitlines()


def test_the_workflow_runs_twice_and_with_another_goal(workspace: Path, agentcoord: Command) -> None:
    _, code = re.findall(r"```python\n(.*?)```", README, re.DOTALL)

    for path in ["/health", "/health", "/ready"]:
        hint, result = run_and_approve(code.replace("/health", path), agentcoord)
        assert "`agentcoord approve`" in hint
        assert result == f"Approved! Plan: Add a {path} endpoint"


def test_the_recipe_for_several_machines_shares_a_workspace(home: Path, redis: int) -> None:
    _, section = README.split("\n## Redis\n")
    _, variables, commands = re.findall(r"```sh\n(.*?)```", section, re.DOTALL)
    # The tests' server stands in for the one that Docker would start.
    variables = variables.replace(":PASSWORD@HOST:6379", f"127.0.0.1:{redis}")
    move, join = commands.splitlines()

    # The first machine has used SQLite until now, and each machine has its own home directory.
    script = f"""
        git init --quiet first
        git -C first -c user.name=Ada -c user.email=ada@example.invalid commit --quiet --allow-empty -m Start
        git clone --quiet first second

        cd first
        agentcoord --as amber locks acquire src/auth.py
        {variables}
        {move}

        cd ../second
        export HOME="$HOME-second"
        {join}
        agentcoord --as heron locks acquire src/auth.py
    """
    done = subprocess.run(["sh", "-ec", script], capture_output=True, text=True)
    assert done.returncode == 4, done.stdout + done.stderr
    assert "src/auth.py is locked by amber" in done.stderr
