"""What a step emits, as both clients and the CLI show it."""

import asyncio
import json
import os
import re
import signal
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from concurrent.futures import TimeoutError as FutureTimeout
from contextlib import suppress
from dataclasses import dataclass

import pytest
from agentcoord import CoordinationClient, InvalidInput, LeaseLost, NotFound, aio, step
from clients import PATIENCE, async_test
from operations import Service


@dataclass
class Source:
    page: int


def describe(chunk):
    return chunk.kind, chunk.step, chunk.value


def test_a_reader_follows_a_retry_and_can_reconnect(coord):
    task_id = coord.create_task("reply", backoff=0.001)
    has_been_read = threading.Event()

    def write(task):
        if task.attempt == 1:
            task.emit("wrong")
            assert has_been_read.wait(PATIENCE)
            raise ConnectionError("overloaded")
        for value in ["right", Source(7), None]:
            task.emit(value)

    with ThreadPoolExecutor() as pool:
        worker = pool.submit(coord.work, lambda task: task.step("write", write, task), until_done=True)
        first = next(coord.stream(task_id))
        has_been_read.set()
        rest = [describe(chunk) for chunk in coord.stream(task_id, after=first.cursor)]
        worker.result()

    values = [("value", "write", value) for value in ["right", {"page": 7}, None]]
    assert describe(first) == ("value", "write", "wrong")
    assert rest == [("reset", "write", None), *values]
    assert [describe(chunk) for chunk in coord.stream(task_id)] == values


@async_test
async def test_concurrent_steps_stream_under_their_own_names(workspace):
    async def count(task):
        for number in range(3):
            await asyncio.to_thread(task.emit, number)

    async def handle(task):
        await asyncio.gather(task.step("left", count, task), task.step("right", count, task))
        await task.sleep("replay", 0.001)

    async def read(coord, task_id):
        return [(chunk.step, chunk.value) async for chunk in coord.stream(task_id)]

    async with aio.CoordinationClient.session("amber") as coord:
        task_id = await coord.create_task("count")
        chunks, _ = await asyncio.gather(read(coord, task_id), coord.work(handle, until_done=True))

    for name in ["left", "right"]:
        assert [value for step, value in chunks if step == name] == [0, 1, 2]


@async_test
async def test_reader_that_keeps_timing_out_misses_nothing(workspace):
    async def count(task):
        for number in range(20):
            task.emit(number)
            await asyncio.sleep(0.02)

    async def handle(task):
        await task.step("count", count, task)

    async with aio.CoordinationClient.session("amber") as coord:
        stream = coord.stream(await coord.create_task("count"))
        with pytest.raises(asyncio.TimeoutError):
            await asyncio.wait_for(anext(stream), 0.1)

        worker = asyncio.create_task(coord.work(handle, until_done=True))
        values = []
        with suppress(StopAsyncIteration):
            while True:
                with suppress(asyncio.TimeoutError):
                    values.append((await asyncio.wait_for(anext(stream), 0.03)).value)
        await worker

    assert values == list(range(20))


def test_a_reader_tells_a_timeout_from_the_end(coord):
    task_id = coord.create_task("reply")
    task = coord.claim_task()

    with coord.stream(task_id) as stream:
        assert (stream.next(timeout=0.05), stream.has_ended) == (None, False)
        task.step("write", task.emit, "Hello")
        assert stream.next(timeout=PATIENCE).value == "Hello"
        assert (stream.next(timeout=0), stream.has_ended) == (None, False)

        task.complete()
        assert (stream.next(timeout=None), stream.has_ended) == (None, True)


def test_a_reader_that_never_waits_still_gets_every_chunk(coord):
    task_id = coord.create_task("count")
    coord.work(lambda task: task.step("count", lambda: [task.emit(number) for number in range(3)]), limit=1)

    stream, values = coord.stream(task_id), []
    while not stream.has_ended:
        if chunk := stream.next(timeout=0):
            values.append(chunk.value)
    assert values == [0, 1, 2]


def test_a_read_times_out_during_an_outage(home, monkeypatch):
    with Service(home, monkeypatch.setenv) as service, CoordinationClient.session("reader") as coord:
        stream = coord.stream(coord.create_task("reply"))
        server = int(re.search(r"process_id:(\d+)", service.redis("info", "server"))[1])
        os.kill(server, signal.SIGSTOP)
        assert (stream.next(timeout=0.05), stream.has_ended) == (None, False)
        os.kill(server, signal.SIGCONT)


def test_closing_a_stream_ends_a_read_in_another_thread(coord):
    task_id = coord.create_task("reply")
    stream = coord.stream(task_id)

    with ThreadPoolExecutor() as pool:
        reading = pool.submit(list, stream)
        with pytest.raises(FutureTimeout):
            reading.result(0.1)
        stream.close()
        assert reading.result(PATIENCE) == []

    assert stream.has_ended and coord.tasks.get(task_id).status == "pending"


@async_test
async def test_asyncio_readers_time_out_and_close(workspace):
    async with aio.CoordinationClient.session("amber") as coord:
        async with coord.stream(await coord.create_task("reply")) as chunks, coord.events() as events:
            reading = asyncio.create_task(chunks.next())
            for stream in (chunks, events):
                assert (await stream.next(timeout=0.05), stream.has_ended) == (None, False)

        assert await reading is None
        assert chunks.has_ended and events.has_ended


def test_stream_ends_if_its_task_can_never_start(coord):
    first = coord.create_task("outline")
    second = coord.create_task("draft", depends_on=[first])
    third = coord.create_task("polish", depends_on=[second])
    coord.cancel_task(first)

    assert list(coord.stream(second)) == list(coord.stream(third)) == []


def test_cancelling_stops_a_thread_that_keeps_emitting(coord):
    task_id = coord.create_task("reply")
    has_stopped = threading.Event()

    def write(task):
        with pytest.raises(LeaseLost):
            for _ in range(100 * PATIENCE):
                task.emit("word")
                time.sleep(0.01)
        has_stopped.set()

    with ThreadPoolExecutor() as pool:
        pool.submit(coord.work, lambda task: task.step("write", write, task), limit=1)
        next(coord.stream(task_id))
        coord.cancel_task(task_id)
        assert has_stopped.wait(PATIENCE)

    assert {describe(chunk) for chunk in coord.stream(task_id)} == {("value", "write", "word")}


def test_mistakes_are_refused(coord):
    task_id = coord.create_task("reply")
    assert coord.work(lambda task: task.emit("word"), until_empty=True).failed == 1
    assert "only works inside a step" in coord.wait_task(task_id).reason
    assert list(coord.stream(task_id)) == []

    with pytest.raises(InvalidInput, match="cursor"):
        next(coord.stream(task_id, after="yesterday"))
    with pytest.raises(NotFound):
        next(coord.stream("0123abcd"))


def test_the_cli_follows_a_stream(coord, agentcoord):
    task_id = coord.create_task("reply")
    task = coord.claim_task()

    command = ["agentcoord", "tasks", "show", "--follow", task_id]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as cli:

        def fail():
            task.emit("Wrong\n")
            assert "Wrong\n" in cli.stdout
            raise ConnectionError

        def write():
            for value in ["Hello, ", "world\x1b[2J"]:
                task.emit(value)

        with pytest.raises(ConnectionError):
            task.step("write", fail)
        task.step("write", write)
        task.step("cite", task.emit, {"page": 7})
        task.complete()
        rest = cli.stdout.read().splitlines()

    assert rest[:2] == ["[write: output discarded]", "[write]"]
    assert rest[2].startswith("Hello, world") and "\x1b" not in rest[2]
    assert [rest[3], json.loads(rest[4]), *rest[5:]] == ["[cite]", {"page": 7}, "It's done."]

    last = json.loads(agentcoord("-o", "jsonl", "tasks", "show", "--follow", task_id).splitlines()[-1])
    assert (last["kind"], last["step"], last["value"]) == ("value", "cite", {"page": 7})


def test_purging_a_namespace_removes_its_streams(home, agentcoord, monkeypatch):
    with Service(home, monkeypatch.setenv) as service:
        with CoordinationClient.session("writer") as coord:
            coord.create_task("reply")
            coord.work(lambda task: task.step("write", task.emit, "Hello"), until_empty=True)
        assert "stream" in service.redis("keys", "*")

        agentcoord("store", "purge", "--yes", "--namespace", "shop")
        assert "stream" not in service.redis("keys", "*")


@pytest.mark.parametrize(
    ("emitted", "result", "shown"),
    [
        (["It's $4", "It's $4", "0."], "It's $40.", ["It's $40."]),
        (["It's", Source(7), "It's $40."], "It's $40.", [{"page": 7}, "It's $40."]),
        (["It's $4", "0."], "It's $40.", ["It's $4", "0."]),
        (["It's $4", "0."], "$40", ["It's $4", "0."]),
        (["It's $4", "0."], "", ["It's $4", "0."]),
    ],
)
def test_a_false_start_inside_a_step_is_reset(coord, emitted, result, shown):
    def write(task):
        for value in emitted:
            task.emit(value)
        return result

    task_id = coord.create_task("reply")
    coord.work(lambda task: task.step("write", write, task), until_empty=True)
    assert [chunk.value for chunk in coord.stream(task_id) if chunk.kind == "value"] == shown


def test_an_earlier_try_is_not_a_false_start(coord):
    outages = [ConnectionError()]

    @step(retries=1)
    def write(task):
        task.emit("It's $4")
        if outages:
            raise outages.pop()
        task.emit("0.")
        return "It's $40."

    task_id = coord.create_task("reply")
    coord.work(lambda task: write(task), until_empty=True)
    assert [chunk.value for chunk in coord.stream(task_id) if chunk.kind == "value"] == ["It's $4", "0."]
