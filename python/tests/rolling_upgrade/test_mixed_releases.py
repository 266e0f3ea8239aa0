"""The previous release and the current one share a workspace, as they do during a deploy.

To cover another kind of workflow, define it in `service.py` and add it to `WORKFLOWS`.
"""

import subprocess
from dataclasses import dataclass
from itertools import cycle, islice

import pytest
from operations import eventually
from releases import assert_same_states, list_clients, previous_packages, read_effects, releases

__all__ = ["previous_packages", "releases"]


@dataclass
class Workflow:
    # The steps that have to run, once each.
    steps: str
    # The task's result, in which a step's name stands for what that step has returned.
    result: list[str] | None = None
    status: str = "completed"
    client: str = "blocking"

    @property
    def has_cleanup(self):
        return self.status != "completed"


WORKFLOWS = {
    "sleeps": Workflow("invite remind thank", ["invite", "remind", "to answer", "thank"]),
    "approvals": Workflow("draft revise refund", ["draft", "too much", "revise", "refund"]),
    "messages": Workflow(
        "greet answer-0 answer-1", ["greet", "silence", "to question-0", "answer-0", "to question-1", "answer-1"]
    ),
    "subtasks": Workflow("plan wind tides summarize", ["plan", "wind", "tides", "summarize", "to answer"]),
    "sections": Workflow(
        "prompt-0 answer-0 prompt-1 answer-1 prompt-2 answer-2",
        [text for turn in range(3) for text in (f"prompt-{turn}", f"to question-{turn}", f"answer-{turn}")],
    ),
    "typed_results": Workflow("quote order", ["quote", "1.5", "order"]),
    "caught_failures": Workflow("declined invoice ship", ["the card was declined", "invoice", "ship", "to feedback"]),
    "side_branches": Workflow(
        "declined guess listen report", ["listen", "guess", "to first", "report", "to last"], client="asyncio"
    ),
    "automatic_retries": Workflow("fetch upload-failed upload", ["fetch", "upload"]),
    "manual_retries": Workflow("fetch upload-failed upload", ["fetch", "upload"]),
    "failures": Workflow("book undo-failed", status="failed"),
    "cancellations": Workflow("book undo-cancelled", status="cancelled"),
}


class People:
    """Answers whatever the tasks are waiting for, through each release's library and command in turn."""

    def __init__(self, releases, first_client=0):
        self.cli = releases[0].cli
        self.clients = islice(cycle(list_clients(releases)), first_client, None)
        self.answered = set()

    def answer(self):
        """Returns whether any task still needs a worker."""
        is_unfinished = False
        for task in self.cli.list_tasks():
            assert task["status"] != "dead", task
            needs_retry = task["status"] == "failed" and task["tags"] == ["manual_retries"]
            is_unfinished |= needs_retry or task["status"] not in ("completed", "failed", "cancelled")

            question = (task["id"], task.get("wait", {}).get("step"))
            if (needs_retry or "wait" in task) and question not in self.answered:
                self.answered.add(question)
                self.answer_task(task, next(self.clients))
        return is_unfinished

    def answer_task(self, task, client):
        match task.get("wait"):
            case None:
                client.retry(task["id"])
            case {"step": "cancel"}:
                client.cancel(task["id"])
            case {"kind": "approval", "step": "reject-full", "approval": approval}:
                client.reject(approval, "too much")
            case {"kind": "approval", "approval": approval}:
                client.approve(approval)
            case {"kind": "receive", "step": step}:
                client.send(task["id"], f"to {step}")


def assert_finished(releases, workflow, job, task_id):
    effects = read_effects(job)
    assert sorted(name for name, _ in effects) == sorted(workflow.steps.split()), job

    returned = {name: f"{name} by {release}" for name, release in effects}
    result = workflow.result and [returned.get(text, text) for text in workflow.result]
    for release in releases:
        task = release.cli.data("tasks", "show", task_id)["task"]
        assert (task["status"], task["result"]) == (workflow.status, result), task


def assert_nothing_is_left(releases):
    assert_same_states(releases)
    for task in releases[0].cli.list_tasks():
        assert task["status"] == "completed" or task["tags"] in (["failures"], ["cancellations"]), task


@pytest.mark.parametrize("name", WORKFLOWS)
def test_the_releases_take_turns_at_a_workflow(releases, name):
    workflow = WORKFLOWS[name]

    for number, creator in enumerate(list_clients(releases)):
        job = f"job-{number}"
        task_id = creator.create(name, job, cleanup=workflow.has_cleanup, backoff=0)

        # Over the four jobs, each client answers each question.
        people = People(releases, first_client=number + 1)
        workers = cycle(releases)
        while people.answer():
            next(workers).library.call("work", workflow.client, limit=1)
            assert_same_states(releases)

        assert_finished(releases, workflow, job, task_id)
        assert {release for _, release in read_effects(job)} == {"old", "new"}

    assert_nothing_is_left(releases)


def test_both_releases_work_at_once(releases):
    workers = []
    for release in releases:
        for client in ("blocking", "asyncio"):
            workers.append(release.start_service())
            workers[-1].begin("work", client, concurrency=2)

    jobs = []
    options = cycle([{}, {"group": "ordered"}, {"group": "tenant", "group_limit": 3}])
    for name, workflow in WORKFLOWS.items():
        for number, creator in enumerate(list_clients(releases)):
            job = f"{name}-{number}"
            jobs.append((workflow, job, creator.create(name, job, cleanup=workflow.has_cleanup, **next(options))))

    people = People(releases)

    def is_finished():
        assert all(worker.process.poll() is None for worker in workers)
        return not people.answer()

    eventually(is_finished)

    for job in jobs:
        assert_finished(releases, *job)
    assert_nothing_is_left(releases)


@pytest.mark.parametrize("point", ["after second", "inside third"])
def test_a_killed_workers_task_continues_under_the_other_release(releases, point):
    first, second = releases
    task_id = second.library.create("straight", "job")
    victim = first.start_service()
    assert victim.call("work", hang_at=point) == point
    assert_same_states(releases)

    victim.kill()
    second.library.call("work", limit=1)

    assert read_effects("job") == [("first", first.name), ("second", first.name), ("third", second.name)]
    assert_finished(releases, Workflow("first second third", ["first", "second", "third"]), "job", task_id)
    assert_nothing_is_left(releases)


def test_a_group_keeps_its_order_behind_a_waiting_task(releases):
    first, second = releases
    jobs = [f"job-{number}" for number in range(4)]
    for job, creator in zip(jobs, list_clients(releases), strict=True):
        creator.create("typed_results", job, group="chat")

    people = People(releases)
    for number in range(len(jobs)):
        first.library.call("work", limit=1)
        assert second.library.call("claim_title", "typed_results") is None
        assert_same_states(releases)

        people.answer()
        second.library.call("work", limit=1)
        assert [job for job in jobs if read_effects(job)] == jobs[: number + 1]

    assert_nothing_is_left(releases)


def test_a_groups_limit_counts_the_claims_of_both_releases(releases):
    for release in releases * 2:
        release.cli.create("plain", "job", group="tenant", group_limit=2)

    claims = [release.library.call("claim_title", "plain") for release in releases * 2]

    assert claims == ["plain", "plain", None, None]
    assert_same_states(releases)


def test_a_pause_holds_the_other_releases_tasks(releases):
    first, second = releases
    first.cli.data("tasks", "pause", "--tag", "straight")
    second.library.create("straight", "job")

    assert second.library.call("claim_title", "straight") is None
    assert_same_states(releases)

    second.cli.data("tasks", "resume", "--tag", "straight")
    first.library.call("work", limit=1)
    assert_nothing_is_left(releases)


def test_a_repeated_key_returns_the_other_releases_task(releases):
    first, second = releases

    for key, one, other in [("library", first.library, second.library), ("cli", first.cli, second.cli)]:
        assert one.create("straight", "job", key=key) == other.create("straight", "job", key=key)


def test_listings_and_unread_messages_include_the_other_releases_changes(releases):
    first, second = releases
    task_ids = [creator.create("sleeps", "job", group="chat") for creator in list_clients(releases)]
    for number, client in enumerate(list_clients(releases)):
        client.send(task_ids[0], f"message {number}")
    first.library.call("work", limit=1)
    second.library.cancel(task_ids[1])
    first.library.cancel(task_ids[2])

    for release in releases:
        for selection in (["--tag", "sleeps"], ["--group", "chat"]):
            assert {task["id"] for task in release.cli.list_tasks(*selection)} == set(task_ids)
    unread = [release.library.call("tasks.get", task_ids[0])["unread_messages"] for release in releases]
    assert unread[0] == unread[1]
    assert unread[0][-3:] == ["message 1", "message 2", "message 3"]


def test_a_watcher_is_woken_when_the_other_release_finishes_its_task(releases):
    first, second = releases
    task_id = first.library.create("straight", "job")
    assert first.library.call("watch", task_id) == "pending"

    second.library.call("work", limit=1)

    assert first.library.read() == [f"{name} by {second.name}" for name in ("first", "second", "third")]


def test_a_command_worker_can_run_the_other_releases_command(releases):
    """That happens when the program is replaced under a running `tasks work`."""
    first, second = releases
    task_id = second.cli.create("plain", "job")
    script = '"$0" locks acquire notes.md && "$0" tasks done "$AGENTCOORD_TASK_ID" --result 42'

    work = [first.cli.program, "tasks", "work", "--limit", "1", "--", "sh", "-ec", script, second.cli.program]
    subprocess.run(work, check=True)

    for release in releases:
        assert release.cli.data("tasks", "show", task_id)["task"]["result"] == 42
        assert release.cli.data("locks")["items"] == []


def test_a_lock_keeps_the_other_release_out(releases):
    first, second = releases
    first.cli.data("--as", "amber", "locks", "acquire", "src/")
    second.cli.data("--as", "heron", "locks", "acquire", "src/cart.py", exit_code=4)

    second.cli.data("--as", "amber", "locks", "release", "src/")
    first.cli.data("--as", "heron", "locks", "acquire", "src/cart.py")
