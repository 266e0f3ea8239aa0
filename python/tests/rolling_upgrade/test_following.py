"""The previous release's workers don't announce their changes to those who are following a task."""

import previous
import pytest
from clients import PATIENCE
from conftest import SCRIPTS
from releases import Release, previous_packages

__all__ = ["previous_packages"]


@pytest.fixture
def old(workspace, previous_packages):
    with Release("old", previous.PROGRAM, previous_packages) as release:
        yield release


def test_a_task_is_followed_while_the_previous_release_runs_it(old, coord, agentcoord):
    task_id = old.library.create("straight", "job")
    changes = coord.watch_task(task_id)
    assert next(changes).status == "pending"

    with Release("new", f"{SCRIPTS}/agentcoord") as new:
        # A wait's own timeout would read the task again, and hide a lost wake-up.
        new.library.begin("wait_task", task_id, timeout=10 * PATIENCE)
        assert coord.wait_task(task_id, timeout=0.5).status == "unfinished"
        old.library.call("work", limit=1)
        new.library.read()

    statuses = [task.status for task in changes]
    assert (statuses[0], statuses[-1]) == ("claimed", "completed")

    history = agentcoord("tasks", "show", task_id)
    assert all(entry in history for entry in ("added it", "claimed it", "completed it")), history
