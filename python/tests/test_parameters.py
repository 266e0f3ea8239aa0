"""Definitions with several parameters, through keys, deploys, cleanups and other producers."""

import json
import re
from dataclasses import dataclass, make_dataclass
from functools import partial

import pytest
from agentcoord import Fatal, InvalidInput, Refused, Task, TaskOutcome, define
from agentcoord.testing import WorkflowTest


@dataclass
class Credit:
    cents: int


@dataclass
class Debit:
    cents: int


@define()
def bill(task: Task, order: int, currency: str = "usd", *, title: str = "") -> str:
    return f"{order} {currency}{title}"


@define()
def book(task: Task, account: str, note: str, entry: Credit | Debit) -> str:
    return f"{note}: {entry}"


def run(coord, definition, new):
    task_id = coord.create_task(new)
    coord.work(definition, until_empty=True)
    return coord.tasks.get(task_id)


def test_the_first_argument_is_the_payload_and_defaults_are_not_stored(coord):
    plain = run(coord, bill, bill.new(payload=7, key="order/7"))
    assert (plain.payload, plain.arguments, plain.result) == (7, {}, "7 usd")

    full = run(coord, bill, bill.using(title="Bill").new(7, "eur", title="!"))
    assert (full.title, full.payload, full.result) == ("Bill", 7, "7 eur!")
    assert full.arguments == {"currency": "eur", "title": "!"}


def test_a_key_covers_the_arguments_however_they_were_passed(coord):
    keyed = bill.using(key="order/7")
    first = coord.create_task(keyed.new(7, "eur", title="!"))
    assert coord.create_task(keyed.new(title="!", currency="eur", order=7)) == first

    def reordered(task, order, title="", currency="usd", express=False):
        pass

    assert coord.create_task(define(name="bill")(reordered).using(key="order/7").new(7, "!", "eur")) == first
    for other in [keyed.new(7, "chf", title="!"), keyed.new(7)]:
        with pytest.raises(Refused):
            coord.create_task(other)


def test_a_typed_argument_keeps_its_class(coord):
    keyed = book.using(key="entry")
    assert run(coord, book, keyed.new("acme", "fee", Debit(5))).result == "fee: Debit(cents=5)"
    with pytest.raises(Refused, match="a Debit instead of this Credit"):
        coord.create_task(keyed.new("acme", "fee", Credit(5)))


def test_a_key_survives_a_new_default_in_an_arguments_class(coord):
    def create(cls):
        def enter(task, account, entry: cls): ...

        return coord.create_task(define()(enter).using(key="entry").new("acme", cls(5)))

    assert create(Debit) == create(make_dataclass("Debit", [("cents", int), ("currency", str, "usd")]))


def test_a_queued_task_runs_after_a_deploy_adds_parameters_with_defaults(coord):
    before = define(name="sweep")(lambda task: None)
    after = define(name="sweep")(lambda task, days=30, dry=False: [days, dry])
    assert run(coord, after, before.new()).result == [30, False]
    assert run(coord, after, after.new(dry=True)).result == [30, True]
    assert run(coord, after, after.new(None)).result == [None, False]


@pytest.mark.parametrize(
    "older",
    [
        (define(name="bill")(lambda task: "ran"),),
        (define(name="bill")(lambda task, order: "ran"),),
        (define(name="bill")(lambda task, order, currency, region: "ran"),),
        (define(name="bill")(partial(lambda task, order, currency: "ran", currency="usd")),),
        (lambda task: "ran", "bill"),
    ],
    ids=["no payload", "unknown", "missing", "filled in", "plain handler"],
)
def test_a_worker_with_other_parameters_leaves_the_task_for_a_retry(coord, older):
    task_id = coord.create_task(bill.new(7, "eur", backoff=0))
    coord.work(*older, limit=1)
    coord.work(bill, until_empty=True)

    task = coord.tasks.get(task_id)
    assert (task.result, task.attempt) == ("7 eur", 2)


@pytest.mark.parametrize(
    "newer",
    [
        lambda task, customer, order=0, currency="usd": "ran",
        lambda task, currency="usd", order=0: "ran",
        lambda task, currency="usd": "ran",
        lambda task, customer, currency="usd": "ran",
    ],
    ids=["inserted", "swapped", "removed", "renamed"],
)
def test_a_payload_never_reaches_another_parameter(coord, newer):
    task_id = coord.create_task(bill.new(7, backoff=0))
    coord.work(define(name="bill")(newer), limit=1)
    assert "its payload is `order`" in coord.tasks.get(task_id).error

    coord.work(bill, until_empty=True)
    assert coord.tasks.get(task_id).result == "7 usd"


def test_a_parameter_can_be_added_while_keys_and_parents_refer_to_its_tasks(coord):
    versions = [bill]

    @define()
    def split(task: Task):
        return task.subtasks("bill", [versions[-1].new(8)])[0].result()

    keyed, parent = coord.create_tasks([bill.using(key="7").new(7), split.new()])
    coord.work(split, limit=1)
    versions.append(define(name="bill")(lambda task, order, express=False: order))

    assert coord.create_task(versions[-1].using(key="7").new(7)) == keyed
    coord.work([split, versions[-1]], until_done=True)
    assert [coord.tasks.get(task_id).result for task_id in (keyed, parent)] == [7, 8]


def test_a_restart_and_a_queued_rerun_keep_the_newest_arguments(coord):
    @define()
    def index(task: Task, path: str, version: int):
        raise Fatal(f"version {version}")

    for version in [1, 2]:
        task_id = coord.create_task(index.using(key="index", rerun="queue").new("a.txt", version))
    coord.work(index, until_empty=True)
    coord.retry_task(task_id, from_start=True)
    coord.work(index, until_empty=True)
    assert coord.wait_task(task_id).reason == "version 2"


def test_a_cleanup_gets_the_arguments_that_it_names(coord):
    refunds = []

    def refund(task: Task, order: int, currency: str, ended: TaskOutcome):
        refunds.append((order, currency, ended.status))

    @define(cleanup=refund)
    def charge(task: Task, order: int, express: bool = False, currency: str = "usd"):
        raise Fatal("declined")

    run(coord, charge, charge.new(7, True, "eur"))
    run(coord, charge, charge.new(8))
    assert refunds == [(7, "eur", "failed"), (8, "usd", "failed")]


def test_a_replay_tells_subtasks_apart_by_their_arguments(home):
    currencies = ["eur", "chf"]

    @define()
    def split(task: Task):
        outcomes = task.subtasks("bill", [bill.using(priority=5).new(7, each) for each in currencies])
        task.receive("go")
        return [bill.result(outcome) for outcome in outcomes]

    with WorkflowTest([split, bill]) as test:
        test.start(split.new())
        currencies.reverse()
        test.send("go")
        assert test.result() == ["7 chf", "7 eur"]

        test.start(split.new())
        currencies[0] = "gbp"
        test.send("go")
        assert "its list of subtasks has changed" in test.task().error


def test_the_cli_writes_and_shows_arguments(coord, agentcoord, workspace):
    agentcoord("tasks", "add", "Bill", "--tag", "bill", "--payload", "7", "--arguments", '{"currency": "eur"}')
    line = {"title": "Bill", "tags": ["bill"], "payload": 8, "key": "8", "arguments": {"currency": "chf", "title": "!"}}
    for sort_keys in [True, False]:
        (workspace / "bills.jsonl").write_text(json.dumps(line, sort_keys=sort_keys))
        agentcoord("tasks", "import", "bills.jsonl")
        line["arguments"] = dict(reversed(line["arguments"].items()))
    coord.work(bill, until_empty=True)

    tasks = [coord.tasks.get(task.id) for task in coord.tasks.list(status="completed")]
    assert sorted(task.result for task in tasks) == ["7 eur", "8 chf!"]
    assert '"currency": "chf"' in agentcoord("tasks", "show", coord.tasks.find("8"))
    with pytest.raises(AssertionError, match="a JSON object"):
        agentcoord("tasks", "add", "Bill", "--arguments", '["eur"]')


def test_an_argument_of_the_wrong_type_fails_without_a_retry(coord, agentcoord):
    agentcoord("tasks", "add", "Bill", "--tag", "bill", "--payload", "7", "--arguments", '{"currency": 978}')
    coord.work(bill, until_empty=True)
    [task] = coord.tasks.list(status="failed")
    assert "the argument `currency` of bill doesn't fit str" in task.error


@pytest.mark.parametrize(
    ("mistake", "error", "advice"),
    [
        (lambda: bill.enqueue(), TypeError, "bill: missing a required argument: 'order'"),
        (lambda: bill.enqueue(7, delay=60), TypeError, "unexpected keyword argument 'delay'"),
        (lambda: bill.enqueue(7, 978), InvalidInput, "the argument `currency` of bill doesn't fit str"),
        (lambda: bill.enqueue(7, "x" * 2**20), InvalidInput, "at most 1048576 bytes"),
        (lambda: bill.using(currency="eur"), TypeError, "no option called currency"),
        (lambda: bill.new(7, title="Bill"), TypeError, "`title` is both an option and a parameter"),
        (lambda: define()(lambda task, key="a": None).new(key="b"), TypeError, "both an option and a parameter"),
        (lambda: define(cleanup=lambda task, order, unit, ended: None)(bill.function), TypeError, "currency, title"),
        (lambda: define(schedule="@daily")(bill.function), TypeError, "give its parameters defaults"),
        (lambda: define(zone="Asia/Tokyo")(bill.function), TypeError, "has no schedule"),
    ],
)
def test_a_mistake_is_refused_before_a_task_exists(home, mistake, error, advice):
    with WorkflowTest(bill) as test:
        with pytest.raises(error, match=re.escape(advice)):
            mistake()
        assert test.coord.tasks.list() == []
