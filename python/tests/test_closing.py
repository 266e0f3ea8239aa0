"""An orderly close isn't a crash."""

import subprocess
import sys

import pytest
from agentcoord import CoordinationClient
from clients import PATIENCE
from operations import eventually
from web_guide import HOLD, find_command, list_model_calls, write_files

PRELUDE = """
import asyncio, os, sys, threading
from agentcoord import CoordinationClient, aio
started = threading.Event()
def hang(task):
    started.set()
    threading.Event().wait()
def in_thread():
    coord = CoordinationClient.session("web")
    threading.Thread(target=lambda: coord.work(hang, concurrency=3), daemon=True).start()
    started.wait()
    return coord
async def sleep(task):
    started.set()
    await asyncio.Event().wait()
async def on_loop(cancel):
    async with aio.CoordinationClient.session("web") as coord:
        worker = asyncio.create_task(coord.work(sleep, concurrency=3))
        await asyncio.to_thread(started.wait)
        if cancel:
            worker.cancel()
"""
BLOCK = "with CoordinationClient.session('web') as coord: "


@pytest.mark.parametrize(
    ("program", "exit_code", "crashes"),
    [
        ("in_thread().close()", 0, 0),
        ("coord = in_thread()", 0, 0),
        ("with in_thread(): sys.exit(3)", 3, 0),
        ("asyncio.run(on_loop(cancel=False))", 0, 0),
        ("asyncio.run(on_loop(cancel=True))", 0, 0),
        (BLOCK + "coord.work(lambda task: coord.close())", 1, 1),
        (BLOCK + "coord.work(lambda task: os._exit(0))", 0, 1),
        (BLOCK + "assert coord.claim_task()", 0, 0),
        (BLOCK + "coord.claim_task(); sys.exit(3)", 3, 1),
        (BLOCK + "coord.claim_task(); coord.close()", 0, 1),
        ("coord = CoordinationClient.session('web'); coord.claim_task()", 0, 1),
    ],
)
def test_what_an_exit_costs(coord: CoordinationClient, program: str, exit_code: int, crashes: int) -> None:
    task_id = coord.create_task("job")

    assert subprocess.run([sys.executable, "-c", PRELUDE + program], timeout=PATIENCE).returncode == exit_code

    task = coord.claim_task(wait=PATIENCE)
    assert task is not None and task.attempt == 1
    assert [attempt.crashed for attempt in coord.tasks.get(task_id).failed_attempts] == [True] * crashes


@pytest.mark.parametrize("run", ["asyncio.run", "asyncio.new_event_loop().run_until_complete"])
def test_an_exit_in_a_handlers_own_asyncio_task_costs_an_attempt(coord: CoordinationClient, run: str) -> None:
    task_id = coord.create_task("job")
    program = f"""
async def tool():
    sys.exit(3)
async def handle(task):
    await asyncio.gather(tool())
async def serve():
    async with aio.CoordinationClient.session("web") as coord:
        worker = asyncio.create_task(coord.work(handle))
        await asyncio.Event().wait()
{run}(serve())"""

    assert subprocess.run([sys.executable, "-c", PRELUDE + program], timeout=PATIENCE).returncode == 3
    assert [attempt.reason.strip() for attempt in coord.tasks.get(task_id).failed_attempts] == ["SystemExit: 3"]


def test_the_guides_fastapi_app_is_deployed_at_no_cost(coord: CoordinationClient) -> None:
    write_files("chat.py", "events.py")
    HOLD.touch()
    task_id = coord.create_task("job", tags="answer", payload="tides")

    with subprocess.Popen([*find_command("uvicorn"), "--port", "0"], stderr=subprocess.PIPE, text=True) as server:
        try:
            eventually(list_model_calls)
            assert server.stderr is not None and any("Uvicorn running" in line for line in server.stderr)
        finally:
            server.terminate()
        assert any("Waiting for application shutdown" in line for line in server.stderr)
        HOLD.unlink()
        assert "Traceback" not in server.communicate(timeout=PATIENCE)[1]

    assert coord.wait_task(task_id, timeout=0).result() == "About tides"
