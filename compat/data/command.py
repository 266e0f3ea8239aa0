"""Lets the programs in this folder run the command that came with their Python package."""

import subprocess
import sys


def run(*arguments: str) -> str:
    command = [sys.executable, "-m", "agentcoord", *arguments]
    return subprocess.check_output(command, stdin=subprocess.DEVNULL, text=True).strip()
