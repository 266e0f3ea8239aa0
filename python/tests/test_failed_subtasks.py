"""A subtask's failure that escapes fails its parent at once, since every replay would repeat it."""

import pytest
from agentcoord import CoordinationClient, Fatal, NewTask, TaskFailed


def read_directly(task, outcome):
    return outcome.result()


def read_in_a_step(task, outcome):
    return task.step("read", outcome.result)


def wrap(task, outcome):
    try:
        return outcome.result()
    except TaskFailed as error:
        raise RuntimeError("the upload is unusable") from error


def fail_in_a_fallback(task, outcome):
    try:
        return outcome.result()
    except TaskFailed as error:
        raise ConnectionError(f"could not report that {error}")  # noqa: B904


def read_another_task(task, outcome):
    with CoordinationClient.session("other") as coord:
        stranger = coord.create_task("stranger", tags="nobody")
        coord.cancel_task(stranger)
        return coord.wait_task(stranger).result()


@pytest.mark.parametrize(
    ("read", "status", "attempts"),
    [
        (read_directly, "failed", 1),
        (read_in_a_step, "failed", 1),
        (wrap, "failed", 1),
        (fail_in_a_fallback, "dead", 2),
        (read_another_task, "dead", 2),
    ],
)
def test_only_the_error_of_its_own_subtask_fails_a_task_at_once(workspace, read, status, attempts):
    is_corrupt = True

    def handle(task):
        if task.title == "upload":
            return read(task, *task.subtasks("parts", [NewTask("parse", tags="work")]))
        if is_corrupt:
            raise Fatal("the file is corrupt")
        return "text"

    with CoordinationClient.session("app") as coord:
        upload = coord.create_task(NewTask("upload", tags="work", max_attempts=2, backoff=0))
        coord.work(handle, tags="work", until_empty=True)
        task = coord.tasks.get(upload)
        assert (task.status, task.attempt) == (status, attempts)

        if status == "failed":
            is_corrupt = False
            coord.retry_task(upload)
            coord.work(handle, tags="work", until_empty=True)
            assert coord.wait_task(upload).result() == "text"


def test_a_subtask_that_was_unfinished_at_the_timeout_fails_its_parent_at_once(workspace):
    def handle(task):
        return task.subtasks("parts", [NewTask("slow", tags="nobody")], timeout=0)[0].result()

    with CoordinationClient.session("app") as coord:
        parent = coord.create_task("upload", tags="work")
        coord.work(handle, tags="work", until_empty=True)
        task = coord.tasks.get(parent)
        assert (task.status, task.attempt) == ("failed", 1)
