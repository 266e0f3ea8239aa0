"""Sets up the files and commands of the guide to web frameworks, exactly as it prints them."""

import re
import shlex
from pathlib import Path

GUIDE = (Path(__file__).parents[2] / "docs/guides/web.md").read_text()

# Each block's first line names its file.
FILES = {name: text for text, name in re.findall(r"```(?:python|js)\n((?:#|//) (\S+)\n.*?)```", GUIDE, re.DOTALL)}
COMMANDS = [line for block in re.findall(r"```sh\n(.*?)```", GUIDE, re.DOTALL) for line in block.splitlines()]

# The guide leaves this module to its reader. For as long as there's a file called `hold`, a reply stops halfway.
# The blocking functions also fail the first time that they get a prompt that ends in 0.
MODEL = """
import asyncio, os, time
from pathlib import Path

def start(prompt):
    with open("calls", "a") as calls:
        print(prompt, file=calls)
    return os.environ.get("GREETING", "About ")

def stream_model(prompt):
    yield start(prompt)
    while Path("hold").exists():
        time.sleep(0.05)
    if prompt.endswith("0") and Path("calls").read_text().splitlines().count(prompt) == 1:
        raise ConnectionError("the model is overloaded")
    yield prompt

def ask_model(prompt):
    return "".join(stream_model(prompt))

async def stream_model_async(prompt):
    yield start(prompt)
    while Path("hold").exists():
        await asyncio.sleep(0.05)
    yield prompt
"""
HOLD = Path("hold")


def write_files(*names):
    Path("llm.py").write_text(MODEL)
    for name in names:
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(FILES[name])


def find_command(program):
    [command] = [words for words in map(shlex.split, COMMANDS) if words[0] == program]
    return command


def find_worker_command(module):
    """`env` applies any variables that come before the command."""
    [command] = [line for line in COMMANDS if f"agentcoord worker {module} " in line]
    return ["env", *shlex.split(command)]


def list_model_calls():
    return Path("calls").read_text().splitlines() if Path("calls").exists() else []
