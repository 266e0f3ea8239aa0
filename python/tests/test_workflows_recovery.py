"""Retries, likely mistakes and large results. `test_workflows_oracle` covers the rules for failures."""

import asyncio
import itertools
import random
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import groupby

import anyio
import pytest
from agentcoord import CoordinationClient, Denied, Fatal, InvalidInput, NewTask, Snooze, aio
from clients import PATIENCE
from conftest import start_redis
from journeys import Service, finish, run_once
from operations import eventually


@pytest.mark.parametrize("workspace", ["sqlite"], indirect=True)
def test_long_workflows_get_through_passing_errors(coord):
    calls, successes = Counter(), Counter()

    def call(name):
        calls[name] += 1
        if random.Random(f"{name}/{calls[name]}").random() < 0.05:
            raise ConnectionError("overloaded")
        successes[name] += 1

    def handle(task):
        for number in range(20):
            task.step(f"call-{number}", call, f"{task.title}/{number}")
            if number == 9:
                task.approval("review", "Go on")

    coord.create_tasks(map(str, range(100)))
    with ThreadPoolExecutor() as pool:
        worker = pool.submit(coord.work, handle, until_done=True)
        with coord.events() as events:
            while not worker.done():
                for request in coord.approvals.list(status="pending"):
                    coord.approvals.vote(request.id, "approve", by="ada")
                with suppress(TimeoutError):
                    events.next(0.1)

    print(worker.result())
    assert worker.result().completed >= 98
    assert set(successes.values()) == {1}


@pytest.mark.parametrize("is_read_in_step", [False, True])
def test_a_retry_reopens_the_subtasks_that_ended_the_task(coord, is_read_in_step):
    service = Service(b=1)

    def handle(task):
        if task.title != "job":
            return service(task.title)
        outcomes = task.subtasks("pages", [NewTask(page, max_attempts=1) for page in "ab"])
        stored = [task.step(one.title, one.result if is_read_in_step else one.result().strip) for one in outcomes]
        raise Fatal(", ".join(stored))

    task = finish(coord, handle)
    coord.retry_task(task.id)
    assert finish(coord, handle, task.id).error == "a 1, b 2"

    # Step `a` depends on the subtasks, although they've been saved again since.
    coord.retry_task(task.id, from_step="pages")
    assert finish(coord, handle, task.id).error == "a 2, b 3"


@pytest.mark.parametrize(("escapes", "requests"), [(True, 2), (False, 1)])
def test_a_retry_only_asks_again_if_the_denial_ended_the_task(coord, escapes, requests):
    service = Service(think=0 if escapes else 10)

    def handle(task):
        try:
            task.approval("refund", "Refund it")
        except Denied:
            service.step(task, "think")
            if escapes:
                raise

    task = finish(coord, handle, verdict="reject")
    coord.retry_task(task.id, resume=escapes)
    assert finish(coord, handle, task.id).status == "completed"
    assert len(coord.approvals.list()) == requests
    assert (bool(task.warnings), coord.tasks.get(task.id).warnings) == (escapes, [])


def test_the_advice_after_a_replayed_failure_works(coord, agentcoord):
    service = Service(optional=1, search=1)

    def handle(task):
        found = None
        with suppress(ConnectionError):
            service.step(task, "optional")
        with suppress(Denied):
            task.approval("extras", "Add the extras")
        with suppress(ConnectionError):
            found = service.step(task, "search")
        return service.step(task, "summary") + found

    task = finish(coord, handle, verdict="reject")
    assert "optional, search" in agentcoord("tasks", "show", task.id)
    with pytest.raises(InvalidInput, match="extras, summary, optional, search"):
        coord.retry_task(task.id, from_step="serch")
    assert coord.tasks.get(task.id) == task

    agentcoord(*task.error.split("`")[-2].split()[1:])
    assert finish(coord, handle, task.id).result == "summary 2search 2"
    assert (service.calls.count("optional"), len(coord.approvals.list())) == (1, 1)


@pytest.mark.parametrize("mistake", ["description differs", "list of subtasks", "its lock on"])
def test_a_mistake_stops_the_task_before_it_acts(coord, mistake):
    service, runs = Service(), itertools.count()

    def handle(task):
        if task.title != "job":
            return
        run = next(runs)
        if mistake == "description differs":
            task.approval("refund", f"Refund {run}")
        elif mistake == "list of subtasks":
            task.subtasks("parts", [NewTask("part", payload=run)])
        else:
            with coord.lock_file("notes.txt"):
                task.approval("edit", "Edit it")
        service.step(task, "act")

    task = finish(coord, handle)
    assert task.status == "failed" and mistake in task.error and f"agentcoord tasks retry {task.id}" in task.error
    coord.retry_task(task.id, resume=True)
    assert finish(coord, handle, task.id).status == "failed"
    assert "act" not in service.calls


def test_completing_without_a_wait_that_had_begun_gets_a_warning(coord, agentcoord, caplog):
    task_id = coord.create_task("job")
    run_once(coord, lambda task: task.approval("review", "Review it"))
    task = finish(coord, lambda task: None, task_id)

    [warning] = task.warnings
    assert task.status == "completed" and "without reaching" in warning
    # Whichever thread notices the warning first logs it.
    assert eventually(lambda: caplog.text.count(warning)) == 1
    assert "without reaching" in " ".join(agentcoord("tasks", "show", task.id).split())


def test_a_worker_accepts_permits_and_a_pool_that_outlives_an_error(coord):
    service, is_running, has_finished = Service(first=1), threading.Event(), threading.Event()

    def handle(task):
        with coord.semaphore("tenant", 1):
            task.approval("go", "Worded" if task.attempt == 1 else "Reworded", payload=1)
        with ThreadPoolExecutor(2) as pool:
            pool.submit(task.step, "slow", lambda: is_running.set() or has_finished.wait(PATIENCE))
            is_running.wait(PATIENCE)
            first = pool.submit(service.step, task, "first")
            pool.submit(task.step, "next", has_finished.set)
        return first.result()

    task = finish(coord, handle)
    assert (task.result, task.warnings) == ("first 2", [])


def test_a_task_group_replays_what_had_succeeded_before_it_failed(coord):
    service, seen = Service(flight=1), []

    async def handle(task):
        booked, is_booked = [], asyncio.Event()

        async def book_rooms():
            for number in range(5):
                booked.append(await service.step(task, f"room-{number}"))
            await task.step("car", hang)

        async def hang():
            service("car")
            is_booked.set()
            await asyncio.Event().wait()

        async def fly():
            await is_booked.wait()
            service("flight")

        with suppress(Exception):
            async with anyio.create_task_group() as group:
                group.start_soon(task.step, "flight", fly)
                group.start_soon(book_rooms)
        seen.append(len(booked))
        await task.approval("undo", "Cancel the rooms")

    assert finish(coord, handle).status == "completed"
    assert (seen, len(service.calls)) == ([5, 5], 7)


def test_a_replayed_denial_does_not_overtake_the_tool_beside_it(coord):
    seen = []

    async def handle(task):
        booked = []

        async def book(name):
            await task.approval(f"allow-{name}", "Book it")
            booked.extend([await task.step(f"{name}-{number}", str) for number in range(5)])

        with suppress(Denied):
            await asyncio.gather(book("hotel"), book("flight"))
        seen.append(len(booked))
        await task.approval("undo", "Cancel the bookings")

    task_id = coord.create_task("job")
    run_once(coord, handle)
    coord.approvals.vote(coord.approvals.list()[0].id, "approve", by="ada")
    run_once(coord, handle)
    finish(coord, handle, task_id, verdict="reject")
    assert seen == [5, 5]


@pytest.mark.parametrize("seed", range(4))
def test_a_replay_gets_concurrent_outcomes_in_their_first_order(coord, seed):
    sent, delays = [], random.Random(seed)

    async def write(number):
        await asyncio.sleep(delays.choice([0, 0, 0.002, 0.02]))
        if number % 5 == 0:
            raise ConnectionError(number)
        return number

    async def draft(task, number):
        with suppress(ConnectionError):
            await task.step(f"draft-{number}", write, number)
            if seed % 2:
                await task.progress(f"{number} is drafted")
        return number

    async def handle(task):
        letters = []
        for place, drafted in enumerate(asyncio.as_completed([draft(task, number) for number in range(12)])):
            letters.append(await drafted)
            assert await task.step(f"file-{place}", int, letters[-1]) == letters[-1]

        for place, letter in enumerate(letters):
            await task.step(f"send-{place}", sent.append, letter)
            if place % 4 == 0:
                await task.approval(f"more-{place}", "Send some more")

    task = finish(coord, handle)
    assert (task.status, task.error, sorted(sent)) == ("completed", None, list(range(12)))


def test_steps_that_end_together_have_the_same_winner_in_a_replay(coord):
    winners = []

    async def race(task, number):
        names = [f"{number}{letter}" for letter in "abc"]
        racing = [asyncio.ensure_future(task.step(name, str, name)) for name in names]
        done, pending = await asyncio.wait(racing, return_when=asyncio.FIRST_COMPLETED)
        for loser in pending:
            loser.cancel()
        return sorted(winner.result() for winner in done)

    async def handle(task):
        winners.append([await race(task, number) for number in range(20)])
        await task.approval("review", "Go on")

    task = finish(coord, handle)
    assert (task.status, task.warnings, winners[1:]) == ("completed", [], winners[:1])


def test_a_timeout_around_a_task_group_is_retried(coord):
    async def ask(task):
        async with anyio.create_task_group() as group:
            for name in "ab":
                group.start_soon(task.step, name, asyncio.sleep, PATIENCE if task.attempt == 1 else 0)

    async def handle(task):
        try:
            await asyncio.wait_for(ask(task), 0.1 if task.attempt == 1 else None)
        finally:
            await task.step("log", str)

    task = finish(coord, handle)
    assert (task.status, task.attempt) == ("completed", 2) and "runs again" not in str(task.warnings)


def test_a_denial_that_escapes_leaves_no_other_request(coord):
    async def handle(task):
        await asyncio.gather(task.approval("a", "Refund A"), task.approval("b", "Refund B"))

    assert finish(coord, handle, verdict="reject").status == "failed"
    assert not coord.approvals.list(status="pending")


def test_a_shutdown_is_not_a_failure(coord):
    service, has_started = Service(card=1), asyncio.Event()

    async def invoice():
        if not has_started.is_set():
            has_started.set()
            await asyncio.Event().wait()

    async def handle(task):
        try:
            await service.step(task, "card")
        except ConnectionError:
            await task.step("invoice", invoice)
        finally:
            await task.step("log", str)

    async def interrupt():
        async with aio.CoordinationClient.session("worker") as worker:
            await worker.work(handle, until=has_started, grace=0)

    task_id = coord.create_task("job")
    asyncio.run(interrupt())
    assert (finish(coord, handle, task_id).status, service.calls) == ("completed", ["card"])


def test_a_failure_inside_another_step_is_retried_with_it(coord):
    service = Service(inner=1)

    def handle(task):
        try:
            return task.step("outer", service.step, task, "inner")
        finally:
            service.step(task, "log")

    assert finish(coord, handle).result == "inner 2"


def test_a_replay_does_not_repeat_progress(coord):
    def handle(task):
        task.progress("note 1")
        task.step("draft", str)
        task.progress("note 2")
        task.approval("review", "Review it")
        task.progress("note 3")

    watch = coord.watch_task(task_id := coord.create_task("job"))
    next(watch)
    finish(coord, handle, task_id)
    notes = [task.note for task in watch if task.status == "in_progress" and task.note]
    assert [note for note, _ in groupby(notes)] == ["note 1", "note 2", "note 3"]


def test_steps_and_subtasks_may_return_eight_mebibytes(coord):
    most = 8 * 2**20 - len('""')

    def handle(task):
        if task.title != "job":
            return "x" * int(task.title)
        image = task.step("image", lambda: "x" * most)
        fits, too_large = task.subtasks("parts", [str(most), str(most + 1)])
        assert len(image) == len(fits.result()) == most
        raise Fatal(too_large.result()[:10])

    assert "return a reference" in finish(coord, handle, coord.create_task("job", max_attempts=1)).error


@pytest.mark.parametrize(("tasks", "steps"), [(1, 6), (6, 1)])
def test_a_large_replay_is_not_taken_for_an_outage(home, tmp_path, monkeypatch, tasks, steps):
    together = threading.Barrier(tasks, timeout=PATIENCE)

    def handle(task):
        together.wait()
        for number in range(steps):
            task.step(f"image-{number}", lambda: "x" * 8_000_000)
        raise Snooze(0)

    server, port = start_redis(tmp_path)
    monkeypatch.setenv("AGENTCOORD_REDIS_URL", f"redis://127.0.0.1:{port}")
    try:
        with CoordinationClient.session("amber") as coord:
            coord.create_tasks(["job"] * tasks)
            assert coord.work(handle, concurrency=tasks, limit=2 * tasks).released == 2 * tasks
    finally:
        server.kill()
    assert "output buffer limits" not in server.communicate()[0]
