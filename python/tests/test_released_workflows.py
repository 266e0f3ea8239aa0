"""Workflows that a release left waiting resume and finish, without repeating a call or a request."""

import pytest
from recordings import BACKENDS, RELEASES, RELEASES_WITH_ALL_SAMPLES, approve_all, finish, restore

pytestmark = pytest.mark.parametrize("backend", BACKENDS)


@pytest.mark.parametrize("release", RELEASES)
def test_waiting_workflows_finish(release, backend, home, monkeypatch):
    with restore(release, "workflows", backend, home, monkeypatch) as coord:
        tasks = {task.title: task for task in coord.tasks.list() if task.parent_id is None}
        # The sleep may have ended already.
        waits = {title: task.waiting_for.step for title, task in tasks.items() if title != "remind"}
        assert waits == {"publish": "review", "bill": "credit", "refund": "half", "research": "topics"}

        approve_all(coord)

        assert finish("data/waiting_workflows.py") == ["publish", "refund", "remind", "ship", "tides"]
        assert {title: coord.wait_task(task.id).result() for title, task in tasks.items()} == {
            "publish": ["draft at start", "publish at finish"],
            "bill": ["invoice at start", "ship at finish"],
            "refund": ["too much", "refund at finish"],
            "research": ["wind at start", "tides at finish"],
            "remind": ["invite at start", "remind at finish"],
        }


@pytest.mark.parametrize("release", RELEASES_WITH_ALL_SAMPLES)
def test_results_exceptions_and_messages_keep_their_types(release, backend, home, monkeypatch):
    with restore(release, "typed-workflows", backend, home, monkeypatch) as coord:
        tasks = {task.title: coord.tasks.get(task.id) for task in coord.tasks.list()}
        waits = {title: task.waiting_for.step for title, task in tasks.items()}
        assert waits == {"results": "ship", "failures": "credit", "messages": "continue", "silence": "farewell"}

        order, _invoice = tasks["messages"].unread_messages
        assert order == {"order": 42}
        assert not coord.send_to_task(tasks["messages"].id, order, key="order-42")

        approve_all(coord)
        for title in ("messages", "silence"):
            coord.send_to_task(tasks[title].id, "Goodbye")

        # The workflows check their own saved values, and only their last steps are new.
        assert finish("data/typed_workflows.py") == sorted(f"end-{title}" for title in tasks)
        for title, task in tasks.items():
            assert coord.wait_task(task.id, timeout=0).result() == title
        assert len(coord.approvals.list()) == 3
