"""Workspaces for the tests, on both engines."""

from __future__ import annotations

import gc
import os
import subprocess
import sysconfig
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from agentcoord import CoordinationClient
from ports import free_port
from terminal import run_agentcoord

SCRIPTS = sysconfig.get_path("scripts")

Command = Callable[..., str]


def start_redis(directory: Path, port: int | None = None) -> tuple[subprocess.Popen[str], int]:
    """Starts a private Redis server, and returns it with its port when it is ready."""
    port = port or free_port()
    options = ["--port", str(port), "--bind", "127.0.0.1", "--save", "", "--dir", str(directory)]
    # Without a log, every program would warn that the server can lose its data.
    options += ["--appendonly", "yes", "--appendfsync", "no"]
    server = subprocess.Popen(["redis-server", *options], stdout=subprocess.PIPE, text=True)
    assert server.stdout is not None
    assert any("Ready to accept connections" in line for line in server.stdout)
    return server, port


@pytest.fixture(scope="session")
def redis(tmp_path_factory: pytest.TempPathFactory) -> Iterator[int]:
    """The port of a Redis server."""
    server, port = start_redis(tmp_path_factory.mktemp("redis"))
    yield port
    server.terminate()
    server.wait()


@pytest.fixture
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """An empty directory to work in, with a home directory of its own and no settings."""
    for name in list(os.environ):
        if name.startswith(("AGENTCOORD_", "CLAUDE", "XDG_")) or name == "REDIS_URL":
            monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", str(tmp_path / "home"))
    monkeypatch.setenv("PATH", SCRIPTS + os.pathsep + os.environ["PATH"])
    directory = tmp_path / "shop"
    directory.mkdir()
    monkeypatch.chdir(directory)
    return directory


@pytest.fixture(params=["sqlite", "redis"])
def workspace(home: Path, request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A workspace that one of the engines serves."""
    monkeypatch.setenv("AGENTCOORD_BACKEND", request.param)
    if request.param == "redis":
        monkeypatch.setenv("AGENTCOORD_REDIS_URL", f"redis://127.0.0.1:{request.getfixturevalue('redis')}")
        monkeypatch.setenv("AGENTCOORD_NAMESPACE", home.parent.name)
    return home


@pytest.fixture
def agentcoord() -> Command:
    """Runs the command of the package, and returns its output."""

    def run(*arguments: str) -> str:
        done = run_agentcoord(["agentcoord", *arguments])
        assert done.returncode == 0, done.stderr
        return done.stdout

    return run


@pytest.fixture
def coord(workspace: Path) -> Iterator[CoordinationClient]:
    """A session called amber, on each backend."""
    with CoordinationClient.session("amber") as session:
        yield session


@pytest.fixture
def enqueue_here(coord: CoordinationClient) -> Iterator[None]:
    """Makes `enqueue` use this test's workspace."""
    with CoordinationClient.session("test"):
        yield


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport():
    """Escapes lone surrogates in a test's captured output. pytest-xdist can't send them, and would end the run."""
    report = yield
    report.sections = [(title, text.encode(errors="backslashreplace").decode()) for title, text in report.sections]
    return report


def pytest_collection_finish():
    """Hides what the tests have imported from `gc`. A cancelled asyncio worker searches all the other objects."""
    gc.freeze()
