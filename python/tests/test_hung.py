"""Each handler has its own progress, although they all share a client."""

import threading
import time

from agentcoord import CoordinationClient, Task
from clients import PATIENCE


def test_only_the_hung_handler_is_named(coord: CoordinationClient) -> None:
    stop = threading.Event()
    announced = threading.Event()

    def handle(task: Task) -> None:
        if task.title == "busy":
            coord.busy_for(3600)
            announced.set()
        while not stop.wait(0.1):
            if task.title == "writes":
                coord.log_decision("model", "small", "it's enough")

    coord.create_tasks(["writes", "busy"])
    worker = threading.Thread(target=lambda: coord.work(handle, concurrency=4, until=stop))
    worker.start()
    try:
        assert announced.wait(PATIENCE)
        hangs = coord.create_task("hangs")

        deadline = time.monotonic() + PATIENCE
        while not any(hung.evidence.endswith(f"on task {hangs}") for hung in coord.agents.hung(1.5)):
            assert time.monotonic() < deadline, coord.agents.hung(1.5)
            time.sleep(0.05)
    finally:
        stop.set()
        worker.join()
