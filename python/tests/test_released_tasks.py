"""A release's parked and long tasks, reruns, arguments, companion groups and schedules carry on where they were."""

from contextlib import ExitStack
from decimal import Decimal

import pytest
from agentcoord import Refused, define
from recordings import BACKENDS, RELEASES_SINCE_PARKING, approve_all, finish, restore

pytestmark = [
    pytest.mark.parametrize("backend", BACKENDS),
    pytest.mark.parametrize("release", RELEASES_SINCE_PARKING),
]


@pytest.fixture
def open_sample(release, backend, home, monkeypatch):
    with ExitStack() as stack:
        yield lambda sample: stack.enter_context(restore(release, sample, backend, home, monkeypatch))


def find(coord, key):
    return coord.tasks.get(coord.tasks.find(key))


def test_parked_tasks_stay_parked_until_they_are_retried(open_sample, agentcoord):
    coord = open_sample("parked")
    renamed, reworded = find(coord, "renamed"), find(coord, "reworded")
    assert [task.status for task in coord.tasks.list()] == ["blocked"] * 3
    assert "`pay`" in renamed.error and "`review`" in reworded.error
    assert "holding up group ada" in agentcoord("inbox", "--json")

    assert sorted(coord.retry_tasks(tag="checkout")) == sorted([renamed.id, reworded.id])

    assert finish("data/parked_tasks.py") == ["charge in line", "ship renamed", "ship reworded"]
    assert [coord.tasks.get(task.id).result for task in (renamed, reworded)] == [
        ["charge at start", "ship at finish"]
    ] * 2
    assert "parked" not in agentcoord("inbox")


def test_cancelling_a_parked_task_runs_its_cleanup_and_frees_its_group(open_sample):
    coord = open_sample("parked")

    coord.cancel_task(coord.tasks.find("reworded"))

    assert finish("data/parked_tasks.py") == ["charge in line", "refund reworded"]
    approve_all(coord)
    assert finish("data/parked_tasks.py") == ["ship in line"]
    assert find(coord, "renamed").status == "blocked"


def test_a_long_task_keeps_its_steps_apart_from_those_it_has_forgotten(open_sample):
    coord = open_sample("long")
    ids = {task.title: task.id for task in coord.tasks.list()}
    assert [step.name for step in coord.tasks.steps(ids["waiting"])] == [*map(str, range(2_010)), "answer"]
    assert [step.name for step in coord.tasks.steps(ids["retried"])] == ["0", "1"]

    for task_id in ids.values():
        coord.send_to_task(task_id, "Yes")

    assert finish("data/long_tasks.py") == sorted(f"retried {number}" for number in (2, 10, 999, 2_009))
    assert coord.tasks.get(ids["waiting"]).result == ["start"] * 2_010 + ["Yes"]
    assert coord.tasks.get(ids["retried"]).result == ["start"] * 2 + ["finish"] * 4 + ["Yes"]


def test_a_merged_rerun_has_its_last_request_and_a_successor_waits(open_sample):
    coord = open_sample("reruns")
    notes, successor = find(coord, "notes"), find(coord, "cart")
    [predecessor] = coord.tasks.list(status="scheduled")
    assert (notes.status, notes.payload, notes.arguments) == ("pending", "notes.md", {"version": 3})
    assert (successor.status, successor.payload, successor.arguments) == ("blocked", "basket.md", {"version": 3})

    coord.send_to_task(predecessor.id, "Go on")

    assert finish("data/rerun_tasks.py") == ["basket.md 3", "cart.md 1", "notes.md 3", "taxes.md 2"]
    assert find(coord, "notes").result == "Index notes.md: Version 3."
    assert find(coord, "cart").result == "Index basket.md: Version 3."


def test_a_new_request_is_merged_into_a_stored_rerun(open_sample):
    coord = open_sample("reruns")
    index = define(name="index")(lambda task, path, version: None)

    for key in ("notes", "cart", "taxes"):
        stored = coord.tasks.find(key)
        assert coord.create_task(index.new("new.md", 4, key=key, rerun="queue")) == stored
        assert (find(coord, key).payload, find(coord, key).arguments) == ("new.md", {"version": 4})


def test_further_arguments_reach_handlers_and_cleanups(open_sample):
    coord = open_sample("arguments")
    assert find(coord, "waiting").arguments == {"amount": pytest.approx(1.1), "currency": "eur"}

    coord.send_to_task(coord.tasks.find("waiting"), "Main Street")

    assert finish("data/further_arguments.py") == [
        "charge queued Decimal('2.20') usd",
        "refund cancelled Decimal('3.30')",
        "ship queued Decimal('2.20') usd",
        "ship waiting Decimal('1.10') eur",
    ]


def test_further_arguments_still_count_for_a_key(open_sample):
    coord = open_sample("arguments")

    @define()
    def bill(task, order: str, amount: Decimal):
        pass

    assert coord.create_task(bill.new("queued", Decimal("2.20"), key="queued")) == coord.tasks.find("queued")
    with pytest.raises(Refused):
        coord.create_task(bill.new("queued", Decimal("9.90"), key="queued"))


def test_companion_groups_keep_their_members_limits_and_lines(open_sample):
    coord = open_sample("companions")

    def list_members(group):
        members = coord.tasks.list(group=group)
        return sorted(("cleanup" if task.cleanup_of else task.title, task.status) for task in members)

    assert list_members("acme") == [("book", "scheduled"), ("cancelled book", "cancelled")]
    assert list_members("acme~sub1") == [
        ("chapter 1", "scheduled"),
        ("chapter 2", "pending"),
        ("chapter 3", "pending"),
        ("cleanup", "blocked"),
    ]
    assert list_members("acme~sub2") == [("page 1", "pending"), ("page 2", "pending"), ("page 3", "blocked")]

    claimed = list(iter(coord.claim_task, None))
    assert sorted(task.title for task in claimed) == ["chapter 2", "chapter 3", "page 1", "page 2"]
    for task in claimed:
        task.complete("by hand")

    assert finish("data/companion_groups.py") == ["cleanup", "page 3"]
    [book] = coord.tasks.list(tags="book")
    assert coord.tasks.get(book.id).result == [["by hand", "by hand", "page 3 at finish"], "by hand", "by hand"]


def test_a_definitions_schedule_waits_for_its_unfinished_run(open_sample):
    coord = open_sample("schedules")
    [first] = coord.tasks.list()
    schedules = {one.name: (one.cron, one.zone, one.last_task) for one in coord.schedules()}
    assert schedules == {"audit": ("0 0 29 2 *", "UTC", None), "digest": ("* * * * * *", "Asia/Tokyo", first.id)}

    overdue = coord.schedule("digest", "* * * * * *", "digest", zone="Asia/Tokyo", skip_if_unfinished=True)
    assert overdue.last_task == first.id
    assert coord.tasks.list() == [first]


def test_a_definitions_schedule_continues_once_its_run_has_finished(open_sample):
    coord = open_sample("schedules")
    [first] = coord.tasks.list()

    coord.send_to_task(first.id, "Go")
    finish("data/scheduled_tasks.py")

    assert [coord.tasks.get(task.id).result for task in coord.tasks.list(status="completed")] == ["start", "finish"]
