"""Takes a workflow through its waits, as a worker and a reviewer would."""

import asyncio
import inspect

from agentcoord import aio
from clients import PATIENCE


def run_once(coord, handler, **options):
    """Runs either kind of handler for the next task."""

    async def work():
        async with aio.CoordinationClient.session("worker") as worker:
            await asyncio.wait_for(worker.work(handler, limit=1, **options), PATIENCE)

    if inspect.iscoroutinefunction(handler):
        asyncio.run(work())
    else:
        coord.work(handler, limit=1, **options)


def finish(coord, handler, task_id=None, *, verdict="approve", **options):
    """Works and votes until a task has finished, and returns it. By default, that's a new task called `job`."""
    task_id = task_id or coord.create_task("job", backoff=0.001)
    for _ in range(100):
        for request in coord.approvals.list(status="pending"):
            coord.approvals.vote(request.id, verdict, by="ada", note="seen")
        run_once(coord, handler, **options)
        if coord.wait_task(task_id, timeout=0).is_finished:
            return coord.tasks.get(task_id)
    raise AssertionError("the task never finishes")


class Service:
    """Records its calls. The first ones with a name fail, as often as `failures` says."""

    def __init__(self, **failures):
        self.failures = failures
        self.calls = []

    def __call__(self, name):
        self.calls.append(name)
        if self.calls.count(name) <= self.failures.get(name, 0):
            raise ConnectionError(f"{name} is down")
        return f"{name} {self.calls.count(name)}"

    def step(self, task, name):
        return task.step(name, self, name)


async def work_until_done(handler, **options):
    """Runs an asyncio worker until every task has finished."""
    async with aio.CoordinationClient.session("asyncio") as coord:
        await asyncio.wait_for(coord.work(handler, until_done=True, **options), PATIENCE)
