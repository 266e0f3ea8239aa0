"""`enqueue` and `agentcoord worker`, or `delay` and `celery worker`, with a function that only counts its calls.

    python services.py agentcoord|celery REDIS_URL PROCESSES

Answers each line on stdin with `done`: `hold N` occupies N processes, `add N` adds tasks, and `work N` lets the
processes go, and waits until they've run those. The workers import this file too. Neither of them logs its tasks.
Each task has 200 bytes of arguments and of result, and both queues keep the results in Redis.
"""

import os
import subprocess
import sys
import time
from pathlib import Path

if __name__ == "__main__":
    os.environ.update(QUEUE=sys.argv[1], AGENTCOORD_REDIS_URL=sys.argv[2], PYTHONPATH=str(Path(__file__).parent))
    os.environ.update(AGENTCOORD_BACKEND="redis", AGENTCOORD_NAMESPACE="bench", AGENTCOORD_STATE_DIR="state")

CALLS = os.open("calls", os.O_WRONLY | os.O_APPEND | os.O_CREAT)
GATE = Path("gate")
TEXT = "x" * 200


def count_call(order: int, note: str) -> str:
    os.write(CALLS, b".")
    while order < 0 and GATE.exists():
        time.sleep(0.001)
    return note


if os.environ["QUEUE"] == "celery":
    from celery import Celery

    app = Celery(broker=os.environ["AGENTCOORD_REDIS_URL"], backend=os.environ["AGENTCOORD_REDIS_URL"])
    enqueue = app.task(name="bill")(count_call).delay
    WORKER = ["-m", "celery", "--quiet", "--app", "services", "worker", "--loglevel", "error", "--concurrency"]
else:
    from agentcoord import Task, define

    @define()
    def bill(task: Task, order: int, note: str) -> str:
        return count_call(order, note)

    enqueue = bill.enqueue
    WORKER = ["-m", "agentcoord", "worker", "services", "--quiet", "--processes"]


def wait_for_calls(count: int) -> None:
    deadline = time.monotonic() + 300
    while os.fstat(CALLS).st_size < count:
        if time.monotonic() > deadline:
            sys.exit("the worker has stalled")
        time.sleep(0.002)
    os.ftruncate(CALLS, 0)


def serve(processes: str) -> None:
    # The shell stops the worker when its input closes, even if this process is killed.
    guard = ["sh", "-c", '"$@" >&2 & read -r line; kill $!', "sh"]
    with subprocess.Popen([*guard, sys.executable, *WORKER, processes], stdin=subprocess.PIPE):
        print("ready", flush=True)
        for line in sys.stdin:
            verb, count = line.split()[0], int(line.split()[1])
            if verb == "hold":
                GATE.touch()
                for _ in range(count):
                    enqueue(-1, TEXT)
                wait_for_calls(count)
            elif verb == "add":
                for order in range(count):
                    enqueue(order, TEXT)
            else:
                GATE.unlink()
                wait_for_calls(count)
            print("done", flush=True)


if __name__ == "__main__":
    serve(sys.argv[3])
