"""The state and the progress that a page shows."""

import pytest
from agentcoord import InvalidInput, NewTask
from agentcoord.testing import WorkflowTest


def test_state_and_progress_last_and_never_move_backwards(coord):
    seen = []

    def look(task):
        shown = coord.tasks.get(task.id)
        seen.append((shown.state and shown.state["phase"], shown.progress, shown.percent))

    def flaky(task):
        look(task)
        if task.attempt == 1:
            raise ConnectionError("down")

    def handle(task):
        task.set_state({"phase": "reading"})
        task.progress("Reading", 10)
        look(task)
        task.step("read", str)
        task.set_state({"phase": "sending"})
        task.progress("Sending", 60)
        task.receive("go")
        task.step("send", flaky, task)
        task.set_state({"phase": "sent"})

    task_id = coord.create_task(NewTask("report", backoff=0))
    assert coord.tasks.get(task_id).state is None
    coord.work(handle, limit=1)
    waiting = coord.tasks.get(task_id)
    assert (waiting.status, waiting.state, waiting.progress) == ("scheduled", {"phase": "sending"}, "Sending")

    coord.send_to_task(task_id, 1)
    coord.work(handle, until_empty=True)
    assert seen == [("reading", "Reading", 10)] + [("sending", "Sending", 60)] * 4
    assert coord.tasks.get(task_id).state == {"phase": "sent"}


def test_a_watch_yields_each_state(coord):
    task_id = coord.create_task("report")
    watch = coord.watch_task(task_id)
    assert next(watch).state is None

    with coord.claim_task_by_id(task_id) as task:
        for number in range(2):
            task.set_state([number])
            assert next(shown for shown in watch if shown.state not in (None, [number - 1])).state == [number]
    assert list(watch)[-1].state == [1]


def test_a_state_is_limited_to_64_kib(home):
    def handle(task):
        task.set_state("x" * (64 * 1024 - 2))
        with pytest.raises(InvalidInput, match="state"):
            task.set_state("x" * (64 * 1024 - 1))

    with WorkflowTest(handle) as test:
        test.start()
        assert (test.result(), len(test.task().state)) == (None, 64 * 1024 - 2)
