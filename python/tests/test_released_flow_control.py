"""The groups, pauses, schedules and limiters of a release still act. `compat/data/flow_control.py` set them up."""

from datetime import timedelta

import pytest
from agentcoord import NewTask, RateLimited
from recordings import BACKENDS, RELEASES_SINCE_FLOW_CONTROL, restore

DAY = timedelta(days=1)

pytestmark = [
    pytest.mark.parametrize("backend", BACKENDS),
    pytest.mark.parametrize("release", RELEASES_SINCE_FLOW_CONTROL),
]


@pytest.fixture
def restored(release, backend, home, monkeypatch):
    with restore(release, "flow-control", backend, home, monkeypatch) as coord:
        yield coord


def complete_in_rounds(coord, tag):
    """Claims all that it can and then completes those tasks, until none is left. Returns each round's titles."""
    rounds = []
    while claimed := list(iter(lambda: coord.claim_task(tag), None)):
        rounds.append([task.title for task in claimed])
        for task in claimed:
            task.complete()
    return rounds


def test_a_full_group_admits_its_line_as_places_become_free(restored):
    restored.create_task("page 6", tags="index", group="acme", group_limit=2)

    assert complete_in_rounds(restored, "index") == [["page 2", "page 3"], ["page 4", "page 5"], ["page 6"]]


def test_an_ordered_group_stays_behind_its_waiting_task(restored):
    assert restored.claim_task("chat") is None

    [first] = restored.tasks.list(text="reply 1")
    restored.send_to_task(first.id, "Yes")
    restored.work(lambda task: task.receive("answer"), "chat", limit=1)

    assert restored.wait_task(first.id, timeout=0).result() == "Yes"
    assert complete_in_rounds(restored, "chat") == [["reply 2"], ["reply 3"]]


def test_pauses_hold_old_and_new_tasks_until_they_are_resumed(restored):
    pauses = {(pause.tag, pause.group, pause.by, pause.reason) for pause in restored.tasks.pauses()}
    assert pauses == {("mail", None, "agent:worker", "The provider is down"), (None, "globex", "agent:worker", None)}
    restored.create_task("mail 3", tags="mail")
    assert restored.claim_task(["mail", "billing"]) is None

    assert restored.resume_tasks(tag="mail")
    assert complete_in_rounds(restored, ["mail", "billing"]) == [["mail 1", "mail 2", "mail 3"]]

    assert restored.resume_tasks(group="globex")
    assert complete_in_rounds(restored, "billing") == [["invoice 1"], ["invoice 2"]]


def test_a_schedule_makes_one_late_run(restored):
    # The other schedule has been removed.
    [recorded] = restored.schedules()
    [first] = restored.tasks.list(tags="digest")
    assert (recorded.name, recorded.cron, recorded.zone) == ("digest", "* * * * *", "Europe/Paris")
    assert recorded.last_task == first.id

    late = restored.schedule("digest", recorded.cron, NewTask("digest", tags="digest"), zone=recorded.zone)

    assert recorded.next_run <= late.last_run < late.next_run
    # The next minute may have begun by now, and have a run of its own.
    runs = [task.id for task in restored.tasks.list(tags="digest") if task.created_at < late.next_run]
    assert runs == [first.id, late.last_task]


@pytest.mark.parametrize(
    ("name", "quota", "days"),
    [
        pytest.param("search", {"per": DAY, "requests": 1}, 1, id="line"),
        pytest.param("model", {"per": DAY, "tokens": 1000}, 2, id="debt"),
        pytest.param("images", {"requests": 1000}, 1, id="pause"),
    ],
)
def test_a_limiter_makes_a_new_caller_wait(restored, release, name, quota, days):
    # Only this release stored a turn for each of the three callers in line.
    if (release, name) == ("16cd14c2", "search"):
        days += 3

    with pytest.raises(RateLimited) as limited:
        restored.limiter(name, **quota).take(1, wait=0)

    assert timedelta(seconds=limited.value.retry_after) / DAY == pytest.approx(days, abs=0.1)
