"""A worker that reads its repository, forks and cancels its own requests.

`test_mixed_workers.py` runs it as `unruly_worker.py NAME SEED LOG`, and describes the log.
"""

import asyncio
import contextlib
import os
import random
import shutil
import sqlite3
import sys
import tempfile
import time
from pathlib import Path

from agentcoord import CoordinationClient, aio

name, seed, log = sys.argv[1], int(sys.argv[2]), os.open(sys.argv[3], os.O_WRONLY | os.O_APPEND)


def record(line):
    os.write(log, f"{line}\n".encode())


def search(path):
    for file in Path().rglob("*"):
        with contextlib.suppress(OSError):
            file.read_bytes()


def copy(path):
    with tempfile.TemporaryDirectory(dir="..") as directory, contextlib.suppress(OSError):
        shutil.copytree(".", Path(directory, "copy"))


def query(path):
    for database in Path().rglob("agentcoord.db"):
        # Another thread may cancel this connection's locks, so its own results don't count.
        with contextlib.closing(sqlite3.connect(database)) as connection, contextlib.suppress(sqlite3.Error):
            connection.execute("SELECT count(*) FROM task").fetchall()


def fork(path):
    """Starts a child that takes the lock in a session of its own, and then outlives this worker."""
    if os.fork() > 0:
        return
    child = f"{name}-child-{os.getpid()}"
    try:
        with CoordinationClient.session(child) as coord, coord.lock_file(path, wait=600) as lock:
            record(f"enter {child} {path} {lock.token}")
            record(f"exit {child} {path} {lock.token}")
        time.sleep(600)
    except BaseException as error:
        record(f"failed {child} {error!r}")
    finally:
        os._exit(0)


async def main():
    async with aio.CoordinationClient.session(name) as coord:

        async def handle(task):
            if task.title == "endless":
                await asyncio.Event().wait()
            path = task.payload["path"]
            rng = random.Random(seed ^ task.payload["number"])

            async def take_and_release():
                async with await task.lock_file(path, wait=600):
                    pass

            with contextlib.suppress(asyncio.TimeoutError):
                await asyncio.wait_for(take_and_release(), rng.random() / 200)

            async with await task.lock_file(path, wait=600) as lock:
                record(f"enter {name} {path} {lock.token}")
                await asyncio.to_thread(rng.choices([search, copy, query, fork], [3, 2, 2, 1])[0], path)
                if rng.random() < 0.25:
                    record(f"created {await coord.create_task('follow-up')}")
                record(f"exit {name} {path} {lock.token}")
            return task.payload

        await coord.work(handle, tags=["work"], concurrency=2)


asyncio.run(main())
