"""Workflows that a release left waiting resume and finish, without repeating a call or a request."""

import pytest
from recordings import (
    BACKENDS,
    RELEASES,
    RELEASES_SINCE_DEFINITIONS,
    RELEASES_SINCE_FLOW_CONTROL,
    approve_all,
    finish,
    restore,
)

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


@pytest.mark.parametrize("release", RELEASES_SINCE_FLOW_CONTROL)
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


@pytest.mark.parametrize("release", RELEASES_SINCE_DEFINITIONS)
def test_a_finished_section_is_skipped_and_an_unfinished_one_continues(release, backend, home, monkeypatch):
    with restore(release, "sections", backend, home, monkeypatch) as coord:
        [chat] = coord.tasks.list()
        coord.send_to_task(chat.id, "Goodbye")

        assert finish("data/chat_sections.py") == ["answer-1", "turn-1"]
        assert coord.wait_task(chat.id, timeout=0).result() == [
            ["prompt-0 at start", "Hello", "answer-0 at start"],
            ["prompt-1 at start", "Goodbye", "answer-1 at finish"],
        ]


@pytest.mark.parametrize("release", RELEASES_SINCE_DEFINITIONS)
def test_a_retry_from_a_section_repeats_the_calls_inside_it(release, backend, home, monkeypatch):
    with restore(release, "sections", backend, home, monkeypatch) as coord:
        [chat] = coord.tasks.list()
        coord.retry_task(chat.id, from_step="turn-0")
        coord.send_to_task(chat.id, "Goodbye")

        finish("data/chat_sections.py")

        assert coord.wait_task(chat.id, timeout=0).result() == [
            ["prompt-0 at finish", "Hello", "answer-0 at finish"],
            ["prompt-1 at finish", "Goodbye", "answer-1 at finish"],
        ]


def list_written(step, phase):
    """Returns the chunks that a step of `streamed_steps.py` emits."""
    return [("value", step, step), ("value", step, {"phase": phase})]


@pytest.mark.parametrize("release", RELEASES_SINCE_DEFINITIONS)
def test_streams_continue_and_their_cursors_stay_valid(release, backend, home, monkeypatch):
    with restore(release, "streams", backend, home, monkeypatch) as coord:
        ids = {task.title: task.id for task in coord.tasks.list()}
        cursors = coord.tasks.get(ids["cursors"]).payload

        def read(title, after=None):
            return [(chunk.kind, chunk.step, chunk.value) for chunk in coord.stream(ids[title], after=after)]

        draft = list_written("draft", "start")
        assert read("finished") == read("interrupted") == draft

        coord.send_to_task(ids["waiting"], "Yes")
        coord.retry_task(ids["interrupted"])
        finish("data/streamed_steps.py")

        assert read("waiting") == draft + list_written("reply", "finish")
        assert read("interrupted") == list_written("draft", "finish")
        assert {title: read(title, cursor) for title, cursor in cursors.items()} == {
            "finished": draft[1:],
            "waiting": draft[1:] + list_written("reply", "finish"),
            "interrupted": [("reset", "draft", None), *list_written("draft", "finish")],
        }
