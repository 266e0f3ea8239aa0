"""What each waiting method does when its handler's task is cancelled, expires or is settled."""

import asyncio
import inspect
import time
from collections.abc import Iterable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from types import SimpleNamespace
from typing import Any, NamedTuple

import pytest
from agentcoord import AgentCoordError, CoordinationClient, Event, LeaseLost, NewTask, aio
from clients import PATIENCE
from operations import data, eventually

QUOTA = {"per": 86_400, "tokens": 86_400, "burst": 0}
LEASE = 4
BOTH = ("blocking", "shielded")


class Wait(NamedTuple):
    start: Any
    """Takes the worker's client, and the IDs and objects that the test has prepared."""
    raises_in: tuple[str, ...] = ()
    """The kinds of handler in which it raises `LeaseLost`. In a shielded one, no cancellation reaches the wait."""
    keeps_lease: bool = False


WAITS = {
    "limiter": Wait(lambda coord, _: coord.limiter("model", **QUOTA).take(), raises_in=BOTH, keeps_lease=True),
    "semaphore": Wait(lambda coord, _: coord.semaphore("taken", 1).acquire(), raises_in=BOTH),
    "lock_file": Wait(lambda coord, _: coord.lock_file("taken.txt", wait=PATIENCE)),
    "claim_task": Wait(lambda coord, _: coord.claim_task("later", wait=PATIENCE)),
    "wait_task": Wait(lambda coord, given: coord.wait_task(given.other)),
    "wait_tasks": Wait(lambda coord, given: coord.wait_tasks([given.other])),
    "watch_task": Wait(lambda coord, given: coord.watch_task(given.other)),
    "events": Wait(lambda _, given: given.events),
    "approval": Wait(lambda _, given: given.approval.wait(), raises_in=("blocking",)),
}


def is_last(item):
    """Returns whether an item of a stream is the event that `Scene.end_waits` causes."""
    return isinstance(item, Event) and item.verb == "audit/append"


class Scene:
    """Runs a handler for each of the waits, none of which can end before `end_waits`."""

    def __init__(self, coord, settles):
        self.coord = coord
        self.settles = settles
        self.given = SimpleNamespace(other=coord.create_task("Nobody takes this", tags="other"))
        self.debt = coord.limiter("model", **QUOTA).take(50_000)
        self.holds = [coord.lock_file("taken.txt"), coord.semaphore("taken", 1).acquire()]
        self.tasks = {title: Future() for title in WAITS}
        self.outcomes = {title: Future() for title in WAITS}

    def release_holds(self):
        for hold in self.holds:
            hold.release()

    def end_waits(self):
        self.debt.used(0)
        self.release_holds()
        self.coord.create_task("Here at last", tags="later")
        self.coord.cancel_task(self.given.other)
        self.coord.log_decision("test", "Ended the waits", "It's time")
        self.coord.approvals.vote(self.given.approval.id, "approve", by="ada")

    def wait_until_lost(self, titles):
        eventually(lambda: all(self.tasks[title].result(PATIENCE).is_lost for title in titles))

    def read_outcomes(self, titles):
        return {title: self.outcomes[title].result(PATIENCE) for title in titles}

    @contextmanager
    def recording(self, task):
        self.tasks[task.title].set_result(task)
        outcome = "returned"
        try:
            yield
        except (AgentCoordError, LeaseLost, asyncio.CancelledError) as error:
            outcome = type(error).__name__
        self.outcomes[task.title].set_result(outcome)

    def run_blocking(self):
        def handle(task):
            if self.settles:
                task.complete()
            with self.recording(task):
                result = WAITS[task.title].start(worker, self.given)
                if isinstance(result, Iterable):
                    any(is_last(item) for item in result)
                elif hasattr(result, "release"):
                    result.release()

        with CoordinationClient.session("worker") as worker:
            self.given.events = worker.events()
            self.given.approval = worker.request_approval("deploy", "Deploy")
            worker.work(handle, "test", concurrency=len(WAITS), limit=len(WAITS))
            self.read_outcomes(WAITS)

    async def run_async(self, is_shielded):
        async def wait(task):
            with self.recording(task):
                result = WAITS[task.title].start(worker, self.given)
                if not inspect.isawaitable(result):
                    async for item in result:
                        if is_last(item):
                            break
                elif hasattr(result := await result, "release"):
                    await result.release()

        async def handle(task):
            if self.settles:
                await task.complete()
            await (asyncio.shield(wait(task)) if is_shielded else wait(task))

        async with aio.CoordinationClient.session("worker") as worker:
            self.given.events = await worker.events()
            self.given.approval = await worker.request_approval("deploy", "Deploy")
            await worker.work(handle, "test", concurrency=len(WAITS), limit=len(WAITS))
            await asyncio.to_thread(self.read_outcomes, WAITS)


@contextmanager
def start_waits(coord, client, *, lease=None, settles=False):
    scene = Scene(coord, settles)
    coord.create_tasks(NewTask(title, tags="test", lease=lease) for title in WAITS)

    with ThreadPoolExecutor() as pool:
        if client == "blocking":
            working = pool.submit(scene.run_blocking)
        else:
            working = pool.submit(asyncio.run, scene.run_async(is_shielded=client == "shielded"))
        for task in scene.tasks.values():
            task.result(PATIENCE)
        yield scene
        working.result()


def cancel_all(scene):
    for task in scene.tasks.values():
        scene.coord.cancel_task(task.result().id)
    scene.wait_until_lost(WAITS)


@pytest.mark.parametrize("client", BOTH)
def test_every_wait_against_a_cancellation(coord, client):
    with start_waits(coord, client) as scene:
        cancel_all(scene)
        scene.end_waits()

    expected = {title: "TaskLost" if client in wait.raises_in else "returned" for title, wait in WAITS.items()}
    assert scene.read_outcomes(WAITS) == expected


def test_a_step_in_a_thread_pool_follows_its_task(coord):
    limiter = coord.limiter("model", **QUOTA)
    limiter.take(50_000)
    errors = []

    def ask():
        data("tasks", "cancel", task_id)
        limiter.take(wait=86_400)

    def handle(task):
        with ThreadPoolExecutor() as pool:
            errors.append(pool.submit(task.step, "ask", ask).exception())

    task_id = coord.create_task("job")
    coord.work(handle, limit=1)
    eventually(lambda: errors)
    assert isinstance(errors[0], LeaseLost)


def test_an_asyncio_handler_is_cancelled_before_any_wait_raises(coord):
    with start_waits(coord, "asyncio") as scene:
        cancel_all(scene)
        outcomes = scene.read_outcomes(WAITS)
        scene.release_holds()

    assert set(outcomes.values()) == {"CancelledError"}


@pytest.mark.parametrize("client", BOTH)
def test_every_wait_against_a_lease(coord, client):
    with start_waits(coord, client, lease=LEASE) as scene:
        scene.wait_until_lost([title for title, wait in WAITS.items() if not wait.keeps_lease])
        # A lease that had only been prolonged once would run out meanwhile.
        time.sleep(LEASE / 2)
        scene.end_waits()

    is_ended = {title: client in wait.raises_in and not wait.keeps_lease for title, wait in WAITS.items()}
    assert scene.read_outcomes(WAITS) == {title: "TaskLost" if is_ended[title] else "returned" for title in WAITS}
    completed = {task.title for task in coord.tasks.list(tags="test", status="completed")}
    assert completed == {title for title, wait in WAITS.items() if wait.keeps_lease}


@pytest.mark.parametrize("client", ["blocking", "asyncio"])
def test_every_wait_goes_on_after_the_handler_has_settled_its_task(coord, client):
    with start_waits(coord, client, settles=True) as scene:
        eventually(lambda: any(lock.waiters for lock in coord.list_locks() if lock.path == "@taken/1"))
        scene.end_waits()

    assert set(scene.read_outcomes(WAITS).values()) == {"returned"}
