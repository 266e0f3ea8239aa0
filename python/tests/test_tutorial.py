"""Follows the README's workflow and the tutorials as a new user would, in a shell with default settings."""

import os
import re
import signal
import subprocess
from pathlib import Path

import pytest
import requests
from conftest import free_port
from operations import TOKEN, data, eventually, on_terminal

ROOT = Path(__file__).parents[2]
PYTHON_PAGE = (ROOT / "docs/getting-started/python-tutorial.md").read_text()
RUST_PAGE = (ROOT / "docs/getting-started/rust-tutorial.md").read_text()
# The CLI's tests check that this example is the page's code, and run the page's unit test.
RUST_PROGRAM = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "debug/examples/tutorial"


@pytest.fixture
def shell(home):
    """Returns a function that runs a command, and returns what the shell has printed since the last one."""
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    environment = {**os.environ, "PYTHONUNBUFFERED": "1"}

    def run(command, exit_code=0):
        print(command, "echo exit code $?", sep="\n", file=process.stdin, flush=True)
        output = ""
        while (line := process.stdout.readline()) and "exit code " not in line:
            output += line
        ending = f"exit code {exit_code}\n"
        assert line.endswith(ending), output + line
        return output + line.removesuffix(ending)

    with subprocess.Popen(["bash"], env=environment, text=True, start_new_session=True, **pipes) as process:
        yield run
        os.killpg(process.pid, signal.SIGKILL)


def read_dashboard(*paths):
    address = f"127.0.0.1:{free_port()}"
    command = ["agentcoord", "serve", "--address", address]
    environment = {**os.environ, "AGENTCOORD_SERVE_TOKEN": TOKEN}

    with subprocess.Popen(command, env=environment, stderr=subprocess.PIPE) as server, requests.Session() as client:
        client.trust_env = False
        client.headers["Authorization"] = f"Bearer {TOKEN}"
        try:
            assert any(line.startswith(b"http://") for line in server.stderr)
            return [client.get(f"http://{address}{path}").text for path in paths]
        finally:
            server.kill()


def wait_for_task(status):
    return eventually(lambda: data("tasks", "--status", status)["items"])[0]["id"]


def mask_ids_and_ages(text):
    return re.sub(r"\b[0-9a-f]{8}\b|just now|\b\d+s( ago)?", "*", text)


def follow(page, shell):
    """Runs a page's commands, checks their output, and returns all of it."""
    screen = ""
    for command, expected in re.findall(r"^\$ (.*)\n((?:[^$`].*\n)*)", page, re.MULTILINE):
        if command == "agentcoord approve":
            output = on_terminal("approve", prompt="[q]uit? ", answer=lambda: "a")
        elif command == "agentcoord serve":
            overview, task = read_dashboard("/", f"/tasks/{wait_for_task('dead')}")
            assert "1 incident needs you" in overview
            assert re.search(r"send.*service\.py:\d+", task)
            continue
        elif command.startswith("cargo build"):
            Path("target/debug").mkdir(parents=True)
            Path("target/debug/support").symlink_to(RUST_PROGRAM.resolve(strict=True))
            continue
        else:
            expected, _, exit_code = expected.partition("[exit ")
            output = shell(command, int(exit_code.removesuffix("]\n") or 0))

        if "tasks add" in command or "enqueue" in command:
            wait_for_task("waiting")
            output += shell("true")
        for part in expected.split("...\n"):
            assert mask_ids_and_ages(part) in mask_ids_and_ages(output)
        screen += output

    assert screen.count("Calling the model") == 1
    assert len(data("approvals", "list", "--all")["items"]) == 1
    return screen


def test_the_readmes_workflow_survives_a_kill(shell):
    introduction, _ = (ROOT / "README.md").read_text().split("\n## Quick start\n")
    [code] = re.findall(r"```python\n(# jobs.py\n.*?)```", introduction, re.DOTALL)
    Path("jobs.py").write_text(code)

    follow(introduction, shell)


def test_the_python_tutorial_works(shell):
    for name, code in re.findall(r"`(\w+\.py)`:\n\n```python\n(.*?)```", PYTHON_PAGE, re.DOTALL):
        Path(name).write_text(code)

    screen = follow(PYTHON_PAGE, shell)

    assert screen.count("Traceback") == 3
    assert "1 passed" in screen


def test_the_rust_tutorial_works(shell):
    shell("git init --quiet")  # As `cargo new` does.

    follow(RUST_PAGE, shell)
