"""The previous release stops, and the current one takes over its workspace.

To cover another kind of workflow, define it in `service.py` and add it to `WORKFLOWS`.
"""

import subprocess
from dataclasses import dataclass

import pytest
from operations import eventually
from releases import backend, new, old, previous_packages, read_effects
from terminal import run_agentcoord
from worker_command import JOBS, serving, write

__all__ = ["backend", "new", "old", "previous_packages"]

# The exit code of a command that's refused.
REFUSED = 5


@dataclass
class Workflow:
    # The steps that have to run, once each.
    steps: str
    # The task's result, in which a step's name stands for what that step has returned.
    result: list[str] | None = None
    status: str = "completed"
    client: str = "blocking"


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


def list_unfinished(cli):
    return [task for task in cli.list_tasks() if task["status"] not in ("completed", "failed", "cancelled")]


def run_ready_tasks(cli, library):
    while ready := cli.list_tasks("--status", "pending"):
        workflow = WORKFLOWS.get(ready[0]["tags"][0])
        library.call("work", workflow.client if workflow else "blocking", limit=1)


def answer_waiting_tasks(cli, library):
    for task in cli.list_tasks():
        assert task["status"] != "dead", task
        match task.get("wait"):
            case None if task["status"] == "failed" and task["tags"] == ["manual_retries"]:
                library.retry(task["id"])
            case {"step": "cancel"}:
                library.cancel(task["id"])
            case {"kind": "approval", "step": "reject-full", "approval": approval}:
                library.reject(approval, "too much")
            case {"kind": "approval", "approval": approval}:
                library.approve(approval)
            case {"kind": "receive", "step": step}:
                library.send(task["id"], f"to {step}")


def assert_finished(cli, workflow, job, task_id):
    effects = read_effects(job)
    assert sorted(name for name, _ in effects) == sorted(workflow.steps.split()), job

    returned = {name: f"{name} by {release}" for name, release in effects}
    result = workflow.result and [returned.get(text, text) for text in workflow.result]
    task = cli.data("tasks", "show", task_id)["task"]
    assert (task["status"], task["result"]) == (workflow.status, result), task


def test_workflows_at_each_of_their_waits_finish_without_repeating_a_step(old, new):
    library = old.start_service()
    jobs = []
    # Each round moves the earlier rounds' jobs on to their next wait.
    for number in range(3):
        answer_waiting_tasks(old.cli, library)
        for name, workflow in WORKFLOWS.items():
            job = f"{name}-{number}"
            jobs.append((workflow, job, library.create(name, job, backoff=0)))
        run_ready_tasks(old.cli, library)
    library.stop()

    assert new.cli.data("store", "upgrade")["converted"]
    library = new.start_service()

    def is_finished():
        answer_waiting_tasks(new.cli, library)
        run_ready_tasks(new.cli, library)
        return not list_unfinished(new.cli)

    eventually(is_finished)
    for job in jobs:
        assert_finished(new.cli, *job)


@pytest.mark.parametrize("point", ["after second", "inside third"])
def test_a_killed_workers_task_continues_after_the_upgrade(old, new, point):
    victim = old.start_service()
    task_id = victim.create("straight", "job", key="once")
    assert victim.call("work", hang_at=point) == point
    victim.kill()

    new.cli.data("store", "upgrade")
    library = new.start_service()
    assert library.create("straight", "job", key="once") == task_id
    library.call("work", limit=1)

    assert read_effects("job") == [("first", "old"), ("second", "old"), ("third", "new")]
    assert_finished(new.cli, Workflow("first second third", ["first", "second", "third"]), "job", task_id)


def test_commands_name_a_running_process_and_a_worker_waits_for_it(old, new):
    library = old.start_service()
    process = f"old (pid {library.process.pid} on "

    for command in (["status"], ["tasks", "add", "Index"], ["store", "upgrade"]):
        done = run_agentcoord([new.cli.program, *command])
        assert done.returncode == REFUSED and process in done.stderr, done.stderr

    write("jobs.py", JOBS)
    write("open")
    with serving("jobs") as worker:
        worker.wait_for(process)
        # The earlier release is still at work.
        library.create("straight", "job")
        task_id = old.cli.data("tasks", "add", "hold", "--tag", "hold", "--payload-text", "open")["task"]["id"]
        library.call("work", limit=1)
        library.stop()

        worker.wait_for("Serving: ")
        new.cli.data("tasks", "wait", task_id)


def test_a_shell_agent_keeps_its_session_and_its_locks(old, new):
    old.cli.data("--as", "amber", "locks", "acquire", "src/")

    new.cli.data("store", "upgrade")

    new.cli.data("--as", "heron", "locks", "acquire", "src/cart.py", exit_code=4)
    new.cli.data("--as", "amber", "locks", "release", "src/")
    new.cli.data("--as", "heron", "locks", "acquire", "src/cart.py")


def test_the_earlier_release_changes_nothing_afterwards(old, new, backend):
    # This doesn't hold up the conversion, because a shell agent sends no heartbeats.
    claim = [old.cli.program, "--as", "amber", "tasks", "claim", "--wait", "1h"]
    waiter = old.enter_context(subprocess.Popen(claim))
    old.callback(waiter.kill)
    eventually(lambda: any(agent["state"] == "waiting" for agent in old.cli.data("agents")["items"]))

    new.cli.data("store", "upgrade")
    task_id = new.cli.data("tasks", "add", "Index")["task"]["id"]

    for is_restarted in (False, True):
        if is_restarted:
            backend.restart_redis()
        for command in (["tasks", "add", "Stray"], ["tasks", "cancel", task_id], ["store", "use", "sqlite"]):
            assert run_agentcoord([old.cli.program, *command]).returncode != 0, command

        assert [task["id"] for task in list_unfinished(new.cli)] == [task_id]
    assert waiter.poll() != 0
    assert new.cli.data("audit", "verify")
