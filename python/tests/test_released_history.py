"""A release's event log reads as it did. `compat/data/task_histories.py` wrote it, and saved what the release said."""

import json
from itertools import islice
from pathlib import Path

import pytest
from operations import data
from recordings import BACKENDS, COMPAT, RELEASES_SINCE_PARKING, restore

pytestmark = [
    pytest.mark.parametrize("backend", BACKENDS),
    pytest.mark.parametrize("release", RELEASES_SINCE_PARKING),
]


@pytest.fixture
def restored(release, backend, home, monkeypatch):
    with restore(release, "history", backend, home, monkeypatch) as coord:
        yield coord


@pytest.fixture
def recorded(restored, release, backend):
    return json.loads((COMPAT / "data" / release / "history" / f"{backend}.json").read_text())


def drop_new_fields(current, recorded):
    if isinstance(current, dict) and isinstance(recorded, dict):
        return {name: drop_new_fields(value, recorded[name]) for name, value in current.items() if name in recorded}
    if isinstance(current, list) and isinstance(recorded, list) and len(current) == len(recorded):
        return [drop_new_fields(*pair) for pair in zip(current, recorded, strict=True)]
    return current


def test_every_event_keeps_its_number(restored, recorded):
    events = islice(restored.events(since=0), len(recorded["events"]))

    assert [[event.number, event.at.isoformat(), event.verb, event.by] for event in events] == recorded["events"]


def test_the_log_begins_with_what_the_release_logged(recorded):
    entries = recorded["log"]["items"]

    # The newest entry comes first.
    oldest = data("log", "--all", "--limit", "1000")["items"][-len(entries) :]

    assert drop_new_fields(oldest, entries) == entries


def test_each_task_keeps_its_fields_and_its_history(restored, recorded):
    assert {task.id for task in restored.tasks.list()} == recorded["tasks"].keys()

    for task_id, task in recorded["tasks"].items():
        history = recorded["histories"][task_id]
        assert history["items"]
        assert drop_new_fields(data("tasks", "show", task_id), task) == task
        assert drop_new_fields(data("log", task_id), history) == history


def test_an_import_does_not_repeat_a_task_that_has_been_pruned(restored):
    assert restored.tasks.list(text="B1") == []
    Path("BACKLOG.md").write_text("- [ ] B1 pruned\n- [ ] B2 kept\n")

    assert data("tasks", "import", "BACKLOG.md")["created"] == 0
