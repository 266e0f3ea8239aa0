"""A release's typed tasks and cleanups still run, and its values keep their shapes."""

import pytest
from recordings import BACKENDS, RELEASES_SINCE_DEFINITIONS, approve_all, finish, restore

pytestmark = [
    pytest.mark.parametrize("backend", BACKENDS),
    pytest.mark.parametrize("release", RELEASES_SINCE_DEFINITIONS),
]


def test_each_cleanup_runs_once_and_before_whatever_waits_for_it(release, backend, home, monkeypatch):
    with restore(release, "definitions", backend, home, monkeypatch) as coord:
        retried, replacement = map(coord.tasks.find, ["retried", "replacement"])
        assert {task.id for task in coord.tasks.list(status="blocked")} == {retried, replacement}

        [failed] = coord.tasks.list(tags="index.cleanup", status="failed")
        assert failed.cleanup_of == coord.tasks.find("failed-cleanup")
        assert "the index is down" in failed.error
        coord.retry_task(failed.id)

        # The release has only stored the tag of this task's cleanup.
        coord.cancel_task(coord.tasks.find("queued"), "too late")

        assert finish("data/defined_tasks.py") == [
            "cleaned up delayed-cleanup: cancelled, cancelled by agent:worker: withdrawn, []",
            "cleaned up failed-cleanup: failed, unreadable, ['uploaded at start']",
            "cleaned up pending-cleanup: failed, unreadable, ['uploaded at start']",
            "cleaned up queued: cancelled, cancelled by agent:reviewer: too late, []",
            f"cleaned up replaced: cancelled, cancelled by agent:worker: replaced by task {replacement}, []",
            "cleaned up retried: failed, unreadable, ['uploaded at start']",
            "indexed replacement",
            "indexed retried",
        ]
        assert [cleanup.status for cleanup in coord.tasks.list(tags="index.cleanup")] == ["completed"] * 6


def test_each_kind_of_value_keeps_its_shape(release, backend, home, monkeypatch):
    with restore(release, "shapes", backend, home, monkeypatch) as coord:
        approve_all(coord)

        read = finish("data/shaped_values.py")

        assert read == ["payload", "received message", "result", "step", "subtask's result", "unread message"]
