"""Follows the Python tutorial as a new user would, in a shell with default settings."""

import os
import re
import signal
import subprocess
from pathlib import Path

import pytest
import requests
from conftest import free_port
from operations import TOKEN, data, eventually, on_terminal

PAGE = (Path(__file__).parents[2] / "docs/getting-started/python-tutorial.md").read_text()


@pytest.fixture
def shell(home):
    """Returns a function that runs a command, and returns what the shell has printed since the last one."""
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    environment = {**os.environ, "PYTHONUNBUFFERED": "1"}

    def run(command):
        print(command, "echo exit code $?", sep="\n", file=process.stdin, flush=True)
        output = ""
        while (line := process.stdout.readline()) and "exit code " not in line:
            output += line
        assert line.endswith("exit code 0\n"), output
        return output + line.removesuffix("exit code 0\n")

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


def test_the_tutorial_works(shell):
    for name, code in re.findall(r"`(\w+\.py)`:\n\n```python\n(.*?)```", PAGE, re.DOTALL):
        Path(name).write_text(code)

    screen = ""
    for command, expected in re.findall(r"^\$ (.*)\n((?:[^$`].*\n)*)", PAGE, re.MULTILINE):
        if command == "agentcoord approve":
            output = on_terminal("approve", prompt="[q]uit? ", answer=lambda: "a")
        elif command == "agentcoord serve":
            overview, task = read_dashboard("/", f"/tasks/{wait_for_task('dead')}")
            assert "1 incident needs you" in overview
            assert re.search(r"send.*service\.py:\d+", task)
            continue
        else:
            output = shell(command)

        if "tasks add" in command:
            wait_for_task("waiting")
            output += shell("true")
        for part in expected.split("...\n"):
            assert mask_ids_and_ages(part) in mask_ids_and_ages(output)
        screen += output

    assert screen.count("Calling the model") == 1
    assert screen.count("Traceback") == 3
    assert "1 passed" in screen
    assert len(data("approvals", "list", "--all")["items"]) == 1
