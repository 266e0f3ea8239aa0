"""A release's tasks keep the states that it stored as text. `compat/data/task_states.py` created them."""

import json
from pathlib import Path

import pytest
from recordings import BACKENDS, RELEASES_SINCE_STATES, restore

pytestmark = [
    pytest.mark.parametrize("backend", BACKENDS),
    pytest.mark.parametrize("release", RELEASES_SINCE_STATES),
]

STATES = {
    "landing": {"in the merge queue"},
    "active": {"with a user's note"},
    "waiting": {
        "T3 asking",
        "sleeping",
        "waiting for a message",
        "waiting for a subtask",
        "waiting for approval",
        "waiting for subtasks",
    },
    "paused": {"paused"},
    "cancelled": {"T2 dropped", "B4 suspended by an import"},
}

# The plan as it was last imported, except that its last item is open again.
BACKLOG = """\
- [ ] B1 imported
- [ ] B2 updated by an import

  Second.
- [ ] B3 edited by a person
- [ ] B4 suspended by an import
"""


@pytest.fixture
def restored(release, backend, home, monkeypatch):
    with restore(release, "states", backend, home, monkeypatch) as coord:
        yield coord


@pytest.fixture
def tasks(restored):
    return {task.title: task for task in restored.tasks.list()}


def test_each_task_is_listed_under_its_state(tasks, agentcoord):
    titles = {task.id: title for title, task in tasks.items()}
    for state, expected in STATES.items():
        assert {titles[task] for task in agentcoord("-o", "id", "tasks", "list", "--status", state).split()} == expected

    rows = map(str.split, agentcoord("tasks", "list", "--status", "done").splitlines())
    assert [titles[row[0]] for row in rows if row[1:2] == ["dropped"]] == ["Dropped: T2 dropped"]


def test_a_workflow_says_what_it_is_waiting_for(restored, tasks, agentcoord):
    listed = json.loads(agentcoord("--json", "tasks", "list"))["data"]["items"]
    fields = ("kind", "step", "approval", "subtasks")
    [request] = restored.approvals.list()

    assert {task["title"]: tuple(map(task["wait"].get, fields)) for task in listed if "wait" in task} == {
        "waiting for approval": ("approval", "review (final)", request.id, None),
        "waiting for a subtask": ("subtasks", "part", None, 1),
        "waiting for subtasks": ("subtasks", "parts", None, 2),
        "waiting for a message": ("receive", "answer", None, None),
        "sleeping": ("sleep", "embargo", None, None),
    }


def test_tasks_keep_their_parents_groups_and_tags(tasks):
    assert tasks["only subtask"].parent_id == tasks["waiting for a subtask"].id
    assert tasks["subtask 1"].parent_id == tasks["subtask 2"].parent_id == tasks["waiting for subtasks"].id
    assert [task.cleanup_of for task in tasks.values() if task.cleanup_of] == [tasks["failed"].id]
    assert (tasks["waiting for its turn"].group, tasks["waiting for its turn"].tags) == ("chat/42", [])
    assert tasks["with a user's key and tags"].tags == ["follow-up", "onto:main", "plan:pro"]


def test_a_task_with_a_key_or_tag_like_ours_can_be_completed(restored, release, tasks):
    assert restored.tasks.find("import/2026-01") == tasks["with a user's key and tags"].id

    restored.claim_task_by_id(tasks["with a user's key and tags"].id).complete()

    # Later releases refuse to create this task.
    if release == "6d425f0a":
        restored.claim_task_by_id(tasks["with a reserved key and tag"].id).complete()


def test_ending_a_wait_or_a_hold_ends_its_state(restored, tasks, agentcoord):
    restored.send_to_task(tasks["waiting for a message"].id, "Yes")
    restored.approvals.vote(tasks["waiting for approval"].waiting_for.approval_id, "approve", by="ada")
    restored.resume_tasks(tag="mail")
    for title in ("only subtask", "first in its group"):
        restored.claim_task_by_id(tasks[title].id).complete()

    ready = agentcoord("-o", "id", "tasks", "list", "--status", "ready").split()
    for wait in ("a message", "approval", "a subtask", "its turn"):
        assert tasks[f"waiting for {wait}"].id in ready
        assert restored.tasks.get(tasks[f"waiting for {wait}"].id).waiting_for is None
    assert tasks["paused"].id in ready


def test_an_expired_lease_is_still_a_timeout(restored, tasks):
    [attempt] = restored.tasks.get(tasks["timed out"].id).failed_attempts

    assert attempt.crashed and attempt.reason.startswith("timed out")


def test_an_import_recognizes_its_tasks(restored, tasks, agentcoord):
    Path("BACKLOG.md").write_text(BACKLOG)

    agentcoord("tasks", "import", "BACKLOG.md")

    assert {task.id for task in restored.tasks.list()} == {task.id for task in tasks.values()}
    assert restored.tasks.get(tasks["B2 updated by an import"].id).description.startswith("Second.")
    assert restored.tasks.get(tasks["B3 edited by a person"].id).description == "It can wait."
    assert restored.tasks.get(tasks["B4 suspended by an import"].id).status == "pending"
