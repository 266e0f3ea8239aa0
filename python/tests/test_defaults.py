"""What a service gets without setting any options."""

import json
import subprocess
from datetime import timedelta

import pytest
from agentcoord import define
from agentcoord.testing import WorkflowTest


def test_a_task_and_its_cleanup_get_ten_attempts(home):
    calls = []

    def undo(task, ended):
        calls.append("undo")
        raise ConnectionError

    @define(cleanup=undo)
    def index(task):
        calls.append("index")
        raise ConnectionError

    with WorkflowTest([index]) as test:
        test.start(index.new())
        assert test.task().status == "dead"
    assert calls == ["index"] * 10 + ["undo"] * 10


def test_a_workflows_approval_waits_for_seven_days(home):
    with WorkflowTest(lambda task: task.approval("publish", "Publish it").id) as test:
        test.start()
        request = test.request()
        assert request.expires_at - request.requested_at == timedelta(days=7)
        test.skip_time(timedelta(days=6))
        test.approve()
        assert test.result() == request.id


def test_a_library_gives_ten_attempts_to_a_task_from_a_shell(coord, agentcoord):
    ids = [agentcoord("-o", "id", "tasks", "add", "Summarize").strip() for _ in range(4)]
    assert coord.claim_task() is not None
    assert coord.claim_task_by_id(ids[1]) is not None
    # The second of these is claimed by the request that completes the first.
    assert coord.work(lambda task: None, until_empty=True, limit=2).completed == 2

    for task in ids:
        assert json.loads(agentcoord("--json", "tasks", "show", task))["data"]["task"]["max_attempts"] == 10


@pytest.mark.parametrize(("limit", "attempts"), [(None, 3), (4, 4)])
def test_a_command_gets_three_attempts_at_a_librarys_task(coord, limit, attempts):
    task = coord.create_task("Fix the build", backoff=0, max_attempts=limit)
    assert coord.tasks.get(task).max_attempts == (limit or 10)

    subprocess.run(["agentcoord", "tasks", "work", "--until-done", "--", "false"], capture_output=True)
    ended = coord.tasks.get(task)
    assert (ended.status, ended.attempt, ended.max_attempts) == ("dead", attempts, attempts)


def test_a_coding_agent_gets_three_attempts_at_a_librarys_task(coord, agentcoord):
    task = coord.create_task("Fix the build")
    agentcoord("--as", "wren", "tasks", "claim")
    assert coord.tasks.get(task).max_attempts == 3


def test_a_small_tenant_doesnt_wait_for_a_large_ones_subtasks_or_cleanups(coord):
    runs = []

    @define(cleanup=lambda task, tenant, ended: runs.append(tenant))
    def index(task, tenant):
        assert task.group is None
        runs.append(tenant)

    @define(group_limit=2, cleanup=lambda task, tenant, ended: runs.append(tenant))
    def upload(task, tenant):
        task.subtasks("pages", [index.new(tenant)] * (40 if tenant == "acme" else 1))

    coord.create_tasks(upload.new(tenant, group=tenant) for tenant in ["acme", "zenith"])
    assert coord.work([upload, index], until_done=True).failed == 0
    assert (runs.index("zenith"), len(runs)) == (2, 41)
    assert len(coord.tasks.list(group="acme~sub1")) == 40

    runs.clear()
    coord.create_tasks(upload.new("acme", group="acme") for _ in range(40))
    coord.cancel_tasks(group="acme", reason="They have unsubscribed")
    coord.create_task(upload.new("zenith", group="zenith"))
    coord.work([upload, index], until_done=True)
    assert runs.index("zenith") < 8
    assert len(runs) == 41


def test_a_worker_without_tags_leaves_a_definitions_backlog_alone(coord, agentcoord):
    @define()
    def refund(task, cents: int):
        return cents

    refunds = coord.create_tasks(refund.new(500) for _ in range(1_000))
    coord.create_task(refund.new(500, delay=3_600))
    coord.create_task("Summarize")
    assert coord.claim_task().title == "Summarize"

    coord.create_task("Translate")
    agentcoord("tasks", "add", "From a shell", "--tag", "refund")
    assert coord.work(lambda task: None, limit=2).completed == 2
    assert coord.claim_task() is None

    coord.work([refund], limit=1)
    assert refund.result(coord.wait_task(refunds[0])) == 500


def test_a_worker_without_tags_is_done_beside_a_definitions_tasks(coord):
    coord.create_task(define(name="refund")(lambda task: None).new())
    assert coord.work(lambda task: None, until_done=True).completed == 0


def test_a_delay_counts_from_the_backends_time_of_creation(coord, agentcoord):
    from_a_shell = agentcoord("-o", "id", "tasks", "add", "Send", "--not-before", "5m").strip()
    for task in map(coord.tasks.get, [coord.create_task("Send", delay=300), from_a_shell]):
        assert task.scheduled_for - task.created_at == timedelta(minutes=5)
