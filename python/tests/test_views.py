"""Reading the workspace: the views, locks, events, and who may approve."""

import asyncio
import dataclasses
import subprocess
import sys
import time

import agentcoord as package
import pytest
from agentcoord import (
    Change,
    CoordinationClient,
    Event,
    EventGap,
    InvalidInput,
    NotFound,
    Refused,
    SessionEnded,
    aio,
)
from clients import PATIENCE, async_test

TAMPER = """
import sqlite3, sys
with sqlite3.connect(sys.argv[1]) as database:
    for key, record in database.execute("select key, record from audit").fetchall():
        database.execute("update audit set record = ? where key = ?", (record.replace(b"pass", b"fail"), key))
"""
VIEWS = {
    "agents": "AgentRegistry",
    "tasks": "TaskQueue",
    "board": "Board",
    "approvals": "ApprovalWorkflow",
    "audit": "AuditLog",
}


@async_test
async def test_the_components_are_importable_by_their_names(coord):
    async with aio.CoordinationClient.session("heron") as heron, heron.lock_file("a") as lock:
        for attribute, name in VIEWS.items():
            assert isinstance(getattr(coord, attribute), getattr(package, name))
            assert isinstance(getattr(heron, attribute), getattr(aio, name))
        assert isinstance(lock, aio.FileLock)

    with coord.lock_file("a") as lock:
        assert isinstance(lock, package.FileLock)


def test_tasks_are_listed_across_pages_and_filtered(coord):
    ids = coord.create_tasks(["filler"] * 1001)
    urgent = coord.create_task("Fix Login", description="Soon", tags="bug", priority=5, payload=[1], touches="a.py")
    coord.claim_task("bug").progress("halfway", 50)

    assert [task.id for task in coord.tasks.list(status="pending")] == ids
    assert [task.id for task in coord.tasks.list(limit=2)] == ids[:2]
    assert coord.tasks.list(limit=0) == []
    assert [task.id for task in coord.tasks.list(tags="bug", claimed_by="amber", text="login")] == [urgent]
    assert coord.tasks.list(tags="bug", claimed_by="heron") == coord.tasks.list(tags="bug", text="logout") == []

    task = coord.tasks.get(urgent)
    assert (task.description, task.payload, task.touches, task.note, task.percent) == (
        "Soon",
        [1],
        ["a.py"],
        "halfway",
        50,
    )
    with pytest.raises(dataclasses.FrozenInstanceError):
        task.title = "changed"


def test_bad_reads_are_refused(coord):
    for read in [coord.tasks.list, coord.board.list, coord.approvals.list]:
        with pytest.raises(InvalidInput, match="status"):
            read(status="done")
    for read in [coord.tasks.list, coord.board.list, coord.audit.read]:
        with pytest.raises(InvalidInput, match="limit"):
            read(limit=-1)
    for read in [coord.tasks.get, coord.board.get, coord.board.messages, coord.approvals.get, coord.agents.get]:
        with pytest.raises(NotFound):
            read("ffffffff")


def test_agents_and_their_locks_are_listed(coord):
    CoordinationClient.session("gone").close()

    with coord.lock_file("a.py", intent="edit", ttl=600) as lock:
        [held] = coord.list_locks()
        assert (held.path, held.holder, held.intent, held.shared) == ("a.py", "amber", "edit", False)
        assert held.token == lock.token and held.until > held.since
        assert [(agent.name, agent.locks) for agent in coord.agents.list()] == [("amber", ["a.py"])]

    assert [agent.name for agent in coord.agents.list(include_gone=True)] == ["amber", "gone"]
    assert coord.list_locks() == []


def test_an_agent_without_progress_is_hung_unless_it_is_busy(coord):
    with coord.lock_file("a.py"):
        assert coord.agents.hung() == []
        time.sleep(0.02)
        assert [hung.agent.name for hung in coord.agents.hung(0.01)] == ["amber"]

        coord.busy_for(600)
        amber = coord.agents.get("amber")
        assert amber.state == "busy" and 500 < amber.busy_for <= 600


def test_threads_and_messages_are_listed(coord):
    keys = coord.post_thread("Keys", "Which ones?", tags="ops")
    outage = coord.post_thread("Outage", "Down", priority="high")
    coord.reply(keys, "All of them")

    assert [thread.id for thread in coord.board.list()] == [outage, keys]
    assert coord.board.list(tag="ops") == coord.board.search("all of") == [coord.board.get(keys)]
    assert coord.board.list(status="resolved") == []
    assert [(message.position, message.text) for message in coord.board.messages(keys, after=1)] == [(2, "All of them")]


def test_approvals_and_decisions_are_listed(coord, agentcoord):
    approval = coord.request_approval("deploy", "Deploy 2.0", payload={"v": 2}, diff="+2.0")
    assert [pending.id for pending in coord.approvals.list(status="pending")] == [approval.id]

    agentcoord("approve", approval.id, "--by", "eve")
    number = coord.log_decision("deploy", "2.0", "approved")

    stored = coord.approvals.get(approval.id)
    assert (stored.status, stored.payload, stored.diff) == ("approved", {"v": 2}, "+2.0")
    assert [(vote.by, vote.verdict) for vote in stored.votes] == [("human:eve", "approve")]
    assert coord.approvals.list(status="pending") == []

    [entry] = coord.audit.read(after=number - 1)
    assert (entry.number, entry.agent, entry.context) == (number, "agent:amber", "2.0")
    assert (coord.audit.verify().is_valid, len(coord.audit.read())) == (True, number)


def test_verifying_the_audit_log_finds_a_changed_entry(home):
    with CoordinationClient.session("amber", backend="sqlite", state_dir="state") as coord:
        coord.log_decision("deploy", "2.0", "tests pass")
        assert coord.audit.verify().is_valid

        # In this process, a second copy of SQLite would drop the session's file locks.
        [database] = home.glob("state/namespaces/*/agentcoord.db")
        subprocess.run([sys.executable, "-c", TAMPER, database], check=True)

        report = coord.audit.verify()
        assert not report.is_valid and "entry 1" in report.problem


@pytest.mark.parametrize("vote", ["approve ID", "reject ID -m no", "approve ID --key key"])
def test_a_command_that_the_requester_has_started_cannot_cast_an_unverified_vote(coord, agentcoord, vote):
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", "key"], check=True)
    approval = coord.request_approval("deploy", "Deploy 2.0")

    tool = subprocess.run(f"agentcoord {vote.replace('ID', approval.id)}; exit", shell=True, capture_output=True)
    assert (tool.returncode, coord.approvals.get(approval.id).status) == (5, "pending")
    assert b"has started this command" in tool.stderr

    agentcoord("approve", approval.id)
    approval.wait(PATIENCE)


def test_a_command_that_the_requester_has_started_can_cast_a_signed_vote(home, monkeypatch):
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", "eve"], check=True)
    (home / "signers").write_text("eve " + (home / "eve.pub").read_text())
    monkeypatch.setenv("AGENTCOORD_APPROVERS", str(home / "signers"))

    with CoordinationClient.session("amber", approvers="signers") as coord:
        approval = coord.request_approval("deploy", "Deploy 2.0")
        subprocess.run(["agentcoord", "approve", approval.id, "--key", "eve"], check=True, capture_output=True)
        approval.wait(PATIENCE)


def test_only_signed_votes_count_with_approvers(home, agentcoord):
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", "eve"], check=True)
    (home / "signers").write_text("eve " + (home / "eve.pub").read_text())
    sign = ["--by", "eve", "--key", "eve"]

    with CoordinationClient.session("amber", approvers="signers") as coord:
        approval = coord.request_approval("deploy", "Deploy 2.0")
        assert subprocess.run(["agentcoord", "approve", approval.id, "--by", "eve"], capture_output=True).returncode
        agentcoord("approve", approval.id, *sign)
        approval.wait(PATIENCE)

    with CoordinationClient.session("heron", approvers="signers", revoked_approvers="eve.pub") as coord:
        approval = coord.request_approval("deploy", "Deploy 3.0")
        agentcoord("approve", approval.id, *sign)
        with pytest.raises(Refused):
            approval.wait(PATIENCE)

    for options in [{"approvers": "missing"}, {"revoked_approvers": "eve.pub"}]:
        with pytest.raises(InvalidInput, match="approvers"):
            CoordinationClient.session("finch", **options)


def next_creation(events):
    return next(event for event in events if event.verb == "task/create")


def test_events_say_who_changed_what_and_can_be_resumed(coord):
    with coord.events() as events:
        first, second = coord.create_task("first"), coord.create_task("second")
        event = next_creation(events)

    assert event.by == "agent:amber"
    assert Change("task", first, deleted=False) in event.changes
    assert list(events) == []
    assert second in [change.key for change in next_creation(coord.events(since=event.number)).changes]


def test_a_stream_reports_a_bad_start_and_the_end_of_its_session(coord):
    events = coord.events(since=10**9)

    gap = events.next()
    assert isinstance(gap, EventGap) and (gap.reason, gap.last) == ("ahead", 10**9)

    coord.close()
    with pytest.raises(SessionEnded):
        list(events)


@async_test
async def test_cancelled_reads_lose_no_event(workspace):
    async with aio.CoordinationClient.session("amber") as coord, coord.events() as events:
        ids = [await coord.create_task("task") for _ in range(20)]

        seen = []
        while len(seen) < len(ids):
            read = asyncio.create_task(events.next())
            await asyncio.sleep(0)
            read.cancel()
            await asyncio.wait([read])

            event = await events.next(PATIENCE)
            seen += [change.key for change in event.changes if change.table == "task"]
        assert seen == ids

        async for event in coord.events(since=0):
            assert isinstance(event, Event | EventGap)
            break
