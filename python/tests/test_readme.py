"""Follows the recipe for a shared Redis, which the README links to. `test_tutorial.py` runs its workflow."""

import re
import subprocess
from pathlib import Path

import pytest

GUIDE = (Path(__file__).parents[2] / "docs/guides/redis.md").read_text()

LOCK = "agentcoord --as amber locks acquire src/auth.py"
NEW_WORKSPACE = """
    {export}
    {lock}
"""
EXISTING_WORKSPACE = """
    {lock}
    namespace=$(agentcoord store | awk '$1 == "namespace" {{ print $2 }}')
    {export}
    AGENTCOORD_REDIS_URL=${{AGENTCOORD_REDIS_URL%shop}}$namespace
    agentcoord store use redis
"""


@pytest.mark.parametrize("steps", [NEW_WORKSPACE, EXISTING_WORKSPACE], ids=["new", "existing"])
def test_the_recipe_for_several_machines_shares_a_workspace(home: Path, redis: int, steps: str) -> None:
    [export] = re.findall(r"^export .*", GUIDE, re.MULTILINE)
    # The tests' server stands in for the one that Docker would start.
    export = export.replace(":PASSWORD@HOST:6379", f"127.0.0.1:{redis}")

    # Each machine has its own home directory.
    script = f"""
        git init --quiet first
        git init --quiet second

        cd first
        {steps.format(export=export, lock=LOCK)}

        cd ../second
        export HOME="$HOME-second"
        agentcoord --as heron locks acquire src/auth.py
    """
    done = subprocess.run(["sh", "-ec", script], capture_output=True, text=True)
    assert done.returncode == 4, done.stdout + done.stderr
    assert "src/auth.py is locked by amber" in done.stderr
