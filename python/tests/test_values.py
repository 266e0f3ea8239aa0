"""Payloads and results pass through Python unchanged."""

import copy
import math
import pickle
import subprocess
import typing
from dataclasses import dataclass
from datetime import date
from decimal import Decimal
from functools import partial

import pytest
from agentcoord import ApprovalOutcome, InvalidInput, NewTask, TaskFailed, Vote

NUMBERS = "[3.10,1e400,1E3,-0.0,0.1234567890123456789012,123456789012345678901234,2.5,7]"


def test_numbers_keep_their_digits_from_the_cli_through_a_handler_and_back(coord, agentcoord):
    task_id = agentcoord("-o", "id", "tasks", "add", "echo", "--payload", NUMBERS).strip()

    coord.work(lambda task: {"echo": copy.deepcopy(task.payload), 1: Decimal("1.50")}, until_empty=True)

    shown = "".join(agentcoord("--json", "tasks", "show", task_id).split())
    assert f'"result":{{"echo":{NUMBERS},"1":1.50}}' in shown

    for numbers in [coord.tasks.get(task_id).payload, coord.wait_task(task_id).result()["echo"]]:
        assert repr(pickle.loads(pickle.dumps(numbers))).replace(" ", "") == NUMBERS
        assert [isinstance(number, float) for number in numbers] == [True] * 5 + [False, True, False]
        assert numbers[0] * 2 == 6.2


def test_a_task_that_an_earlier_release_pickled_still_loads():
    # A pickle names the module of each class, even a private one.
    saved = (
        b"ccopy_reg\n_reconstructor\n(cagentcoord._new_task\nNewTask\nc__builtin__\nobject\nNtR"
        b"(dVtitle\nVPay\nsVpayload\ncagentcoord._json\nExactFloat\n(V1.10\ntRsb."
    )

    task = pickle.loads(saved)

    assert task == NewTask("Pay", payload=1.1)
    assert repr(task.payload) == "1.10"


@pytest.mark.parametrize("number", [math.nan, -math.inf, Decimal("NaN"), Decimal("Infinity")])
def test_numbers_that_json_lacks_are_refused(coord, number):
    task = coord.claim_task_by_id(coord.create_task("claimed"))

    for store in [
        lambda value: coord.create_task("new", payload=value),
        lambda value: coord.request_approval("deploy", "now", payload=value),
        task.complete,
    ]:
        with pytest.raises(InvalidInput, match="NaN"):
            store({"deep": [number]})


def test_limits_count_utf8_bytes(coord):
    largest = "я" * (2**19 - 1)
    task_id = coord.create_task("translate", payload=largest)
    coord.work(lambda task: task.payload, until_empty=True)
    assert coord.wait_task(task_id).result() == largest

    with pytest.raises(InvalidInput):
        coord.create_task("too long", payload=largest + "!")


def test_lone_surrogates_survive_next_to_other_escapes(coord):
    payload = {"\udcff": ["\\\ud83d", "😀\0\ude00"]}

    assert coord.tasks.get(coord.create_task("odd", payload=payload)).payload == payload


def test_vote_records_keep_the_module_that_other_releases_know():
    for record in (ApprovalOutcome, Vote):
        assert pickle.dumps(record, protocol=0).startswith(b"cagentcoord.records\n")
    assert typing.get_type_hints(ApprovalOutcome)["votes"] == list[Vote]


def test_a_result_that_is_too_long_is_an_error_for_every_reader(coord, agentcoord):
    task_id = coord.create_task("verbose")
    dependent = coord.create_task("archive", depends_on=task_id)
    assert coord.work(lambda task: "x" * 2**23, limit=1).completed == 1

    detail = coord.tasks.get(task_id)
    [dependency] = coord.claim_task().dependency_results()
    assert detail.status == "completed" and task_id in repr(detail)
    for read in (coord.wait_task(task_id).result, dependency.result, lambda: detail.result):
        with pytest.raises(TaskFailed, match="too large to store"):
            read()

    for shown in (task_id, dependent):
        assert "too large to store" in agentcoord("tasks", "show", shown)
        assert "too large to store" in agentcoord("tasks", "show", shown, "--json")
    waited = subprocess.run(["agentcoord", "tasks", "wait", task_id], capture_output=True, text=True)
    assert waited.returncode == 8 and "too large to store" in waited.stdout


@dataclass
class Tally:
    counts: dict


@pytest.mark.parametrize(
    "value",
    [
        {1: "a", "1": "b"},
        [{"deep": {None: "a", "null": "b"}}],
        {True: Decimal(1), "true": "b"},
        {date(2030, 1, 2): "a", "2030-01-02": "b"},
        Tally({1.5: "a", "1.5": "b"}),
    ],
)
def test_keys_that_json_would_merge_are_refused(coord, value):
    task = coord.claim_task_by_id(coord.create_task("claimed"))
    for store in [partial(coord.send_to_task, task.id), lambda value: coord.create_task("new", payload=value)]:
        with pytest.raises(InvalidInput, match="would merge"):
            store(value)
    task.complete([{1: "a", "2": "b"}, {"1": "c"}])

    for handler in [lambda task: value, lambda task: task.step_as(dict, "count", lambda: {"all": value})]:
        task_id = coord.create_task("count", max_attempts=1)
        coord.work(handler, until_empty=True)
        assert "would merge" in coord.tasks.get(task_id).error
