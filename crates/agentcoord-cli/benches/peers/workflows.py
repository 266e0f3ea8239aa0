"""Workflows in AgentCoord and in DBOS. Without a URL, each uses SQLite.

    python workflows.py agentcoord [power|REDIS_URL [BACKEND]]
    python workflows.py dbos [POSTGRES_URL]

Each line on stdin names a measurement and its size, and is answered with the seconds that it took per item. If the
name starts with `cpu-`, that's this process's CPU time.
"""

import asyncio
import functools
import queue
import statistics
import sys
import threading
import time
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from agentcoord import CoordinationClient, Task, aio
from pydantic import BaseModel

SLOTS = 8
STEPS = 5
TURN_BYTES = 5_000
TURN_PAUSE = 0.1


def answer(number: int) -> str:
    return f"answer {number}".ljust(200)


class Function(BaseModel):
    name: str
    arguments: str


class ToolCall(BaseModel):
    id: str
    type: str
    function: Function


class Message(BaseModel):
    role: str
    content: str | None = None
    tool_call_id: str | None = None
    tool_calls: list[ToolCall] = []


@functools.cache
def read_history(kilobytes: int) -> list[Message]:
    history: list[Message] = []
    for number in range(kilobytes):
        call = ToolCall(id=f"call_{number}", type="function", function=Function(name="look_up", arguments="{}"))
        history += [
            Message(role="user", content="word " * 24),
            Message(role="assistant", tool_calls=[call]),
            Message(role="tool", tool_call_id=call.id, content="word " * 50),
            Message(role="assistant", content="word " * 60),
        ]
    return history


def time_models(work: Callable[[int, int], None]) -> dict[str, Callable[[int], float]]:
    return {f"models-{kilobytes}": per_item(functools.partial(work, kilobytes)) for kilobytes in (10, 100)}


def serve(measurements: Mapping[str, Callable[[int], float]]) -> None:
    print("ready", flush=True)
    for line in sys.stdin:
        name, size = line.split()
        print(measurements[name](int(size)), flush=True)


def per_item(work: Callable[[int], None], clock: Callable[[], float] = time.perf_counter) -> Callable[[int], float]:
    def measure(size: int) -> float:
        started = clock()
        work(size)
        return (clock() - started) / size

    return measure


def time_resumption(decide: Callable[[], object], resumed: "queue.Queue[float]") -> float:
    # Let the workflow settle into its wait.
    time.sleep(0.25)
    started = time.perf_counter()
    decide()
    return resumed.get() - started


def choose_options(storage: str, backend: str) -> dict[str, Any]:
    if storage.startswith("redis:"):
        return {"backend": backend, "redis_url": storage, "namespace": "bench", "state_dir": "state"}
    return {"backend": "sqlite", "durability": storage or "process", "state_dir": "state"}


async def run_with_asyncio(options: dict[str, Any], count: int) -> None:
    async def handle(task: aio.Task) -> None:
        for number in range(task.payload):
            await task.step(f"step-{number}", answer, number)

    async with aio.CoordinationClient.session("asyncio", **options) as coord:
        for _ in range(count):
            await coord.create_task("steps", payload=STEPS)
        worked = await coord.work(handle, concurrency=SLOTS, until_empty=True)
        assert worked.completed == count, worked


def serve_agentcoord(storage: str = "", backend: str = "redis") -> None:
    options = choose_options(storage, backend)
    coord = CoordinationClient.session("worker", **options)
    resumed: queue.Queue[float] = queue.Queue()

    def handle(task: Task) -> None:
        if task.title == "steps":
            for number in range(task.payload):
                task.step(f"step-{number}", answer, number)
        elif task.title == "models":
            for number in range(task.payload["count"]):
                task.step(f"step-{number}", read_history, task.payload["kilobytes"])
        elif task.title == "conversation":
            for number in range(task.payload):
                task.step(f"reply-{number}", str.ljust, "reply", TURN_BYTES)
                task.sleep(f"pause-{number}", TURN_PAUSE)
        elif task.title == "subtasks":
            task.subtasks("parts", ["part"] * task.payload)
        elif task.title in ("waiting", "resume"):
            task.approval("publish", "Publish it")
        if task.title == "resume":
            resumed.put(time.perf_counter())

    def finish(count: int) -> None:
        worked = coord.work(handle, concurrency=SLOTS, until_empty=True)
        assert worked.completed == count, worked

    def call(_number: int) -> None:
        outcome = coord.wait_task(coord.create_task("steps", payload=STEPS))
        assert outcome.is_completed, outcome

    def callers(count: int) -> None:
        with ThreadPoolExecutor(1) as worker, ThreadPoolExecutor(SLOTS) as pool:
            working = worker.submit(coord.work, handle, concurrency=SLOTS, limit=count)
            list(pool.map(call, range(count)))
            working.result()

    def backlog(count: int) -> None:
        for _ in range(count):
            coord.create_task("steps", payload=STEPS)
        finish(count)

    def steps(count: int) -> None:
        coord.create_task("steps", payload=count)
        finish(1)

    def models(kilobytes: int, count: int) -> None:
        coord.create_task("models", payload={"kilobytes": kilobytes, "count": count})
        finish(1)

    def conversation(turns: int) -> None:
        coord.create_task("conversation", payload=turns)
        worked = coord.work(handle, limit=turns + 1)
        assert worked.completed == 1, worked

    def subtasks(count: int) -> None:
        coord.create_task("subtasks", payload=count)
        finish(count + 1)

    def waiting(count: int) -> None:
        coord.create_tasks(["waiting"] * count)
        coord.work(handle, concurrency=SLOTS, limit=count)
        for request in coord.approvals.list(status="pending"):
            coord.approvals.vote(request.id, "approve", by="reviewer")
        finish(count)

    def resume_once() -> float:
        task_id = coord.create_task("resume")
        worker = threading.Thread(target=coord.work, args=[handle], kwargs={"limit": 2})
        worker.start()
        next(task for task in coord.watch_task(task_id) if task.waiting_for)
        [request] = coord.approvals.list(status="pending")

        delay = time_resumption(lambda: coord.approvals.vote(request.id, "approve", by="reviewer"), resumed)
        worker.join()
        return delay

    timed = (callers, backlog, steps, conversation, subtasks, waiting)
    serve(
        {work.__name__: per_item(work) for work in timed}
        | time_models(models)
        | {
            "resume": lambda count: statistics.median(resume_once() for _ in range(count)),
            "cpu-callers": per_item(callers, time.process_time),
            "cpu-backlog": per_item(backlog, time.process_time),
            "cpu-asyncio": per_item(lambda count: asyncio.run(run_with_asyncio(options, count)), time.process_time),
        }
    )


def serve_dbos(url: str = "sqlite:///dbos.sqlite") -> None:
    from dbos import DBOS

    DBOS(config={"name": "bench", "system_database_url": url, "log_level": "ERROR"})
    step = DBOS.step()(answer)
    history_step = DBOS.step(name="history")(lambda kilobytes: read_history(kilobytes))
    resumed: queue.Queue[float] = queue.Queue()

    @DBOS.workflow()
    def five_steps(_number: int) -> None:
        for number in range(STEPS):
            step(number)

    @DBOS.workflow()
    def models(kilobytes: int, count: int) -> None:
        for _ in range(count):
            history_step(kilobytes)

    @DBOS.workflow()
    def await_approval() -> None:
        DBOS.recv(timeout_seconds=60)
        resumed.put(time.perf_counter())

    def callers(count: int) -> None:
        # Calling workflows directly spares DBOS its queue, which it would have to poll.
        with ThreadPoolExecutor(SLOTS) as pool:
            list(pool.map(five_steps, range(count)))

    def resume_once() -> float:
        handle = DBOS.start_workflow(await_approval)
        return time_resumption(lambda: DBOS.send(handle.workflow_id, "approved"), resumed)

    DBOS.launch()
    serve(
        time_models(models)
        | {
            "callers": per_item(callers),
            "resume": lambda count: statistics.median(resume_once() for _ in range(count)),
        }
    )


if __name__ == "__main__":
    {"agentcoord": serve_agentcoord, "dbos": serve_dbos}[sys.argv[1]](*sys.argv[2:])
