"""A release's groups can be listed, cancelled and finished. `compat/data/grouped_tasks.py` filled them."""

import pytest
from recordings import BACKENDS, RELEASES_SINCE_DEFINITIONS, restore

FINISHED = {"completed": "completed", "failed": "failed", "cancelled": "cancelled"}
UNFINISHED = ["waiting", "queued 1", "queued 2", "queued 3", "blocked", "delayed"]

pytestmark = [
    pytest.mark.parametrize("backend", BACKENDS),
    pytest.mark.parametrize("release", RELEASES_SINCE_DEFINITIONS),
    pytest.mark.parametrize("group", ["acme", "globex"]),
]


@pytest.fixture
def restored(release, backend, home, monkeypatch):
    with restore(release, "groups", backend, home, monkeypatch) as coord:
        yield coord


def read_statuses(coord, group):
    return {task.title.removeprefix(f"{group} "): task.status for task in coord.tasks.list(group=group)}


def test_a_group_lists_its_old_and_new_tasks(restored, group):
    restored.create_task(f"{group} new", group=group)

    statuses = read_statuses(restored, group)

    assert statuses.keys() == {*FINISHED, *UNFINISHED, "new"}
    assert statuses.items() >= {**FINISHED, "blocked": "blocked", "delayed": "scheduled"}.items()


def test_cancelling_a_group_reaches_its_old_and_new_tasks_and_no_others(restored, group):
    def read_others():
        return {task.title: task.status for task in restored.tasks.list() if task.group != group}

    others = read_others()
    restored.create_task(f"{group} new", group=group)

    restored.cancel_tasks(group=group)

    cancelled = dict.fromkeys([*FINISHED, *UNFINISHED, "new"], "cancelled")
    assert read_statuses(restored, group) == cancelled | {"completed": "completed"}
    assert read_others() == others


def test_a_group_finishes_once_its_waiting_task_has_an_answer(restored, group):
    ids = {task.title: task.id for task in restored.tasks.list(group=group)}
    restored.send_to_task(ids[f"{group} waiting"], "Yes")
    restored.retry_task(ids[f"{group} failed"])
    restored.cancel_task(ids[f"{group} delayed"])

    restored.work(lambda task: task.receive("answer") if "waiting" in task.title else None, group, until_empty=True)

    completed = dict.fromkeys([*FINISHED, *UNFINISHED], "completed")
    assert read_statuses(restored, group) == completed | {"cancelled": "cancelled", "delayed": "cancelled"}
    assert restored.wait_task(ids[f"{group} waiting"], timeout=0).result() == "Yes"
