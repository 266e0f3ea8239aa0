"""Endless, huge and deeply nested inputs are refused before anything is stored."""

import itertools
import json
import sqlite3
import subprocess
from contextlib import closing, suppress

import pytest
from agentcoord import CoordinationClient, InvalidInput, NewTask, _native, define
from clients import PATIENCE


def nest(depth):
    return "[" * depth + "]" * depth


def repeat_often(item):
    """Stands in for an endless iterable, and fails instead of using up the memory."""
    yield from itertools.repeat(item, 2_000_000)
    raise AssertionError("it was read to its end")


def feed_endless_line(start, *arguments):
    command = ["agentcoord", *arguments]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stderr=subprocess.PIPE, bufsize=0) as process:
        with suppress(BrokenPipeError):
            process.stdin.write(start)
            for _ in range(200):
                process.stdin.write(b"a" * 2**20)
            raise AssertionError("it was read to its end")
        message = process.stderr.read().decode()
    assert process.returncode != 0
    return message


def test_endless_iterables_are_refused(coord):
    calls = {
        "tags": lambda items: coord.create_task("Send", tags=items),
        "depends_on": lambda items: NewTask("Send", depends_on=items),
        "paths": coord.lock_file,
        "task_ids": coord.wait_tasks,
        "handler": coord.work,
        "to": lambda items: coord.post_thread("Hello", "Hello", to=items),
    }
    for name, call in calls.items():
        with pytest.raises(InvalidInput, match=f"{name} with more than"):
            call(repeat_often("a"))
    assert coord.tasks.list() == []


def test_endless_subtasks_are_refused(coord):
    parent = coord.create_task("Parent", max_attempts=1)
    coord.work(lambda task: task.subtasks("all", repeat_often("Child")), limit=1)

    [task] = coord.tasks.list()
    assert task.id == parent
    assert "subtasks with more than 10,000 items" in task.error


def test_any_number_of_tasks_can_be_created(home):
    with CoordinationClient.session("amber") as coord:
        assert len(coord.create_tasks(itertools.repeat("Send", 10_001))) == 10_001


def test_a_huge_input_is_refused_without_being_encoded(coord):
    @define()
    def send(task, payload, extra=None): ...

    shared = []
    for _ in range(22):
        shared = [shared, shared]
    receiver = coord.create_task("Receive")

    for value in [shared, {"text": "a" * 2**21}]:
        for call in [
            lambda value: coord.create_task("Send", payload=value),
            lambda value: coord.send_to_task(receiver, value),
            lambda value: send.new(value),
            lambda value: send.new(1, value),
        ]:
            with pytest.raises(InvalidInput, match="bytes or more"):
                call(value)


def test_an_endless_line_is_refused(home, agentcoord):
    assert "longer than 32 MiB" in feed_endless_line(b"", "mcp")
    assert "line 2: longer than" in feed_endless_line(b'{"title": "Send"}\n', "tasks", "import", "-")
    assert "Send" not in agentcoord("tasks")


def test_a_huge_error_is_not_redacted_in_full(coord, monkeypatch):
    lengths = []
    redact = _native.Credentials.redact

    def measure(credentials, text):
        lengths.append(len(text))
        return redact(credentials, text)

    monkeypatch.setattr(_native.Credentials, "redact", measure)

    def fail():
        raise ValueError("no good " * 200_000)

    task = coord.create_task("Fail", max_attempts=1)
    coord.work(lambda task: task.step("fail", fail), limit=1)
    assert "ValueError: no good" in coord.tasks.get(task).error
    assert max(lengths) <= 100_000


def test_mcp_answers_a_request_that_is_nested_too_deeply(home):
    client = {"protocolVersion": "2025-06-18", "capabilities": {}, "clientInfo": {"name": "test", "version": "1"}}
    lines = [
        json.dumps({"jsonrpc": "2.0", "id": 1, "method": "initialize", "params": client}),
        f'{{"jsonrpc": "2.0", "id": 2, "method": "tools/call", "params": {{"arguments": {nest(2000)}}}}}',
        json.dumps({"jsonrpc": "2.0", "id": 3, "method": "ping"}),
    ]
    done = subprocess.run(["agentcoord", "mcp"], input="\n".join([*lines, ""]), capture_output=True, text=True)
    responses = {response["id"]: response for response in map(json.loads, done.stdout.splitlines())}
    assert "nested too deeply" in responses[2]["error"]["message"]
    assert "result" in responses[3]


def test_json_is_accepted_up_to_its_greatest_depth(coord):
    for value in [json.loads(nest(256)), ["[" * 300, '"' + "{" * 300], [[]] * 300]:
        task = coord.create_task("Echo", payload=value)
        coord.work(lambda task: task.step("echo", lambda: task.payload), limit=1)
        assert coord.wait_task(task, timeout=PATIENCE).result() == value


def test_deeper_json_is_refused_in_every_interface(coord):
    deep = json.loads(nest(257))
    task = coord.create_task("Receive")
    for call in [lambda: coord.create_task("Send", payload=deep), lambda: coord.send_to_task(task, deep)]:
        with pytest.raises(InvalidInput, match="at most 256 levels"):
            call()

    line = f'{{"title": "Send", "payload": {nest(2000)}}}'
    for arguments in [["add", "Send", "--payload", nest(2000)], ["import", "-"]]:
        done = subprocess.run(["agentcoord", "tasks", *arguments], input=line, capture_output=True, text=True)
        assert "at most 256 levels" in done.stderr

    coord.work(lambda task: deep, limit=1)
    [failed] = coord.tasks.list()
    assert (failed.status, "at most 256 levels" in failed.error) == ("failed", True)


def test_deep_json_that_is_already_stored_can_be_read(home):
    def unwrap(value):
        depth = 0
        while isinstance(value, list):
            [value], depth = value, depth + 1
        return depth, value

    deep = "[" * 20_000 + '{"a \\" ]": [1.5, null], "b": {}}' + "]" * 20_000
    expected = 20_000, {'a " ]': [1.5, None], "b": {}}

    with CoordinationClient.session("amber") as coord:
        task = coord.create_task("Unwrap", payload="a" * (len(deep) - 2))
    [path] = home.parent.rglob("agentcoord.db")
    with closing(sqlite3.connect(path)) as database, database:
        [[stored]] = database.execute("SELECT bytes FROM blob").fetchall()
        placeholder = b'"' + b"a" * (len(deep) - 2) + b'"'
        database.execute("UPDATE blob SET bytes = ?", [stored.replace(placeholder, deep.encode())])

    with CoordinationClient.session("amber") as coord:
        assert unwrap(coord.tasks.get(task).payload) == expected
        coord.work(lambda task: unwrap(task.payload), limit=1)
        assert coord.wait_task(task, timeout=PATIENCE).result() == list(expected)
