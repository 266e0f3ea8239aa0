"""Sessions and their handles are cheap, keep secrets, and leave nothing waiting."""

import asyncio
import inspect
import os
import subprocess
import sys

import agentcoord
import pytest
from agentcoord import CoordinationClient, LockHeld, SessionEnded, TempWorkspace, aio
from clients import PATIENCE, async_test

PASSWORD = "hunter2-correct-horse"


def test_repr_is_short_and_hides_the_password(home, redis):
    add_user = ["ACL", "SETUSER", "app", "on", f">{PASSWORD}", "~*", "&*", "+@all"]
    subprocess.run(["redis-cli", "-p", str(redis), *add_user], check=True, capture_output=True)

    with CoordinationClient.session("amber", redis_url=f"redis://app:{PASSWORD}@127.0.0.1:{redis}") as coord:
        task_id = coord.create_task("Work", payload="x" * 100_000)
        with CoordinationClient.session("heron", redis_url=f"redis://app:{PASSWORD}@127.0.0.1:{redis}") as other:
            other.post_thread("News", "Hello", to="amber")

        semaphore = coord.semaphore("model", 1)
        limiter = coord.limiter("model", per=60, requests=10)
        with coord.lock_file("a") as lock, semaphore.acquire() as permit, TempWorkspace() as temporary:
            values = [coord, coord.agents, coord.tasks, coord.board, coord.approvals, coord.audit, coord.events()]
            values += [semaphore, lock, permit, temporary, coord.claim_task(), coord.inbox()[0]]
            values += [coord.request_approval("deploy", "Ship it"), agentcoord.NewTask("Work"), coord.stream(task_id)]
            work = agentcoord.define(name="work")(lambda task: None)
            values += [limiter, limiter.take(), work, work.using(key="work"), work._make_task_handle(task_id)]

    for value in values:
        assert PASSWORD not in repr(value) + repr(getattr(value, "__dict__", None))
        assert len(repr(value)) < 1000

    # Records and exceptions only hold what their caller asked for.
    classes = {value for _, value in inspect.getmembers(agentcoord, inspect.isclass)}
    handles = {kind for kind in classes if kind.__module__ not in ("agentcoord.records", "agentcoord.errors")}
    assert handles == {type(value) for value in values}


@async_test
async def test_closing_a_session_ends_its_waits(workspace):
    coord = await aio.CoordinationClient.session("amber")
    task = await coord.create_task("Never runs", tags="nobody")
    approval = await coord.request_approval("deploy", "Ship it")
    waits = [coord.wait_task(task), approval.wait(), coord.claim_task("other", wait=PATIENCE)]

    *outcomes, _ = await asyncio.gather(*waits, coord.close(), return_exceptions=True)

    assert [type(outcome) for outcome in outcomes] == [SessionEnded] * 3


def test_a_conflict_says_whether_the_lock_is_your_own():
    with TempWorkspace() as workspace, workspace.session("amber") as amber, workspace.session("heron") as heron:
        with amber.lock_file("a"):
            with pytest.raises(LockHeld, match="your own session"):
                amber.lock_file("a", wait=0.001)
            with pytest.raises(LockHeld, match="locked by amber; work on something else"):
                heron.lock_file("a")
        assert os.path.isdir(workspace.path)
    assert not os.path.exists(workspace.path)


def test_many_sessions_fit_in_a_temporary_workspace_that_is_deleted_at_exit(home):
    program = """
import resource
from agentcoord import TempWorkspace

resource.setrlimit(resource.RLIMIT_NOFILE, (256, 256))
workspace = TempWorkspace()
sessions = [workspace.session(f"agent-{number}") for number in range(125)]
print(workspace.path)
"""
    # The environment mustn't lead a test into a real workspace.
    elsewhere = {"AGENTCOORD_STATE_DIR": str(home / "real"), "AGENTCOORD_BACKEND": "redis"}
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, env=os.environ | elsewhere)

    assert (done.returncode, done.stderr) == (0, "")
    assert not os.path.exists(done.stdout.strip())
    assert not (home / "real").exists()
