"""What an agent does in one process."""

from __future__ import annotations

import inspect
import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timezone
from pathlib import Path

import pytest
from conftest import Command

from agentcoord import (
    CoordinationClient,
    Deadlock,
    Denied,
    InvalidInput,
    LeaseLost,
    LockHeld,
    NotFound,
    SessionEnded,
)

# Longer than anything takes that works.
PATIENCE = 60.0


def session(name: str = "Agent-1", role: str = "Engineer") -> CoordinationClient:
    return CoordinationClient.session(name=name, role=role)


def test_refused_lock_names_its_holder(workspace: Path) -> None:
    with session("amber") as amber, session("heron") as heron:
        with amber.lock_file("src/token.rs", intent="key rotation", ttl=3600):
            with pytest.raises(LockHeld, match="src/token.rs is locked by amber") as refused:
                heron.lock_file(Path("src") / "token.rs")
            assert refused.value.path == "src/token.rs"
            assert refused.value.holder == "amber"
            assert refused.value.intent == "key rotation"
            assert refused.value.until is not None
            assert refused.value.until > datetime.now(timezone.utc)
        heron.lock_file("src/token.rs").release()


def test_waiting_lock_is_granted_when_the_holder_releases(workspace: Path) -> None:
    with session("amber") as amber, session("heron") as heron:
        held = amber.lock_file("a", "b")
        order: list[str] = []

        def wait() -> None:
            with heron.lock_file("b", wait=PATIENCE):
                order.append("heron")

        waiter = threading.Thread(target=wait)
        waiter.start()
        order.append("amber")
        held.release()
        waiter.join()
        assert order == ["amber", "heron"]


def test_lock_below_a_lock_does_not_conflict(workspace: Path) -> None:
    with session() as coord, coord.lock_file("src/") as lock:
        with pytest.raises(LockHeld):
            coord.lock_file("src/a.py")
        with lock.lock_file("src/a.py") as inner:
            assert inner.paths == ["src/a.py"]


def test_lock_that_was_lost_is_reported_at_the_end_of_its_block(workspace: Path) -> None:
    with session() as coord:
        with pytest.raises(LeaseLost) as lost:
            with coord.lock_file("a", ttl=0.05) as lock:
                while lock.is_held():
                    pass
        assert lost.value.noun == "lock"
        with pytest.raises(KeyError):
            with coord.lock_file("a", ttl=0.05) as lock:
                while lock.is_held():
                    pass
                raise KeyError("the error of the block is the one that counts")
        coord.lock_file("a").release()


def test_one_of_two_waits_that_would_never_end_is_refused(workspace: Path) -> None:
    refused: list[str] = []
    both_hold = threading.Barrier(2)

    def cross(coord: CoordinationClient, own: str, other: str) -> None:
        with coord.lock_file(own):
            both_hold.wait()
            try:
                coord.lock_file(other, wait=PATIENCE).release()
            except Deadlock as error:
                refused.append(str(error))

    with session("amber") as amber, session("heron") as heron:
        threads = [threading.Thread(target=cross, args=given) for given in [(amber, "a", "b"), (heron, "b", "a")]]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        (text,) = refused
        assert "amber needs b but is blocked by heron" in text
        assert "heron needs a but is blocked by amber" in text


def test_task_carries_its_payload_and_keeps_its_result(workspace: Path, agentcoord: Command) -> None:
    with session() as coord:
        assert coord.claim_task() is None
        payload = {"files": ["a.py"], "number": 10**30}
        task_id = coord.create_task("Rotate keys", tags=["backend", "keys"], priority=5, payload=payload)
        assert coord.claim_task(tags=["docs"]) is None
        task = coord.claim_task(tags="backend")
        assert task is not None
        assert (task.id, task.title, task.priority, task.attempt) == (task_id, "Rotate keys", 5, 1)
        assert task.payload == payload
        task.progress("half", 50)
        with task.lock_file("a.py"):
            pass
        task.complete({"commit": "abc123"})
        with pytest.raises(LeaseLost) as lost:
            task.complete()
        assert lost.value.noun == "task"
        assert "abc123" in agentcoord("tasks", "show", task_id)


def test_failed_task_is_tried_again(workspace: Path) -> None:
    with session() as coord:
        coord.create_task("Flaky")
        first = coord.claim_task()
        assert first is not None
        first.fail("the network was down")
        second = coord.claim_task(wait=PATIENCE)
        assert second is not None
        assert second.attempt == 2
        second.release()


def test_task_whose_files_are_locked_comes_later(workspace: Path) -> None:
    with session("amber") as amber, session("heron") as heron:
        amber.create_task("Parse times", touches="src/time.py")
        amber.create_task("Parse numbers", touches=[str(workspace / "src" / "number.py")])
        with amber.lock_file("src/time.py"):
            task = heron.claim_task()
        assert task is not None
        assert task.title == "Parse numbers"


def test_messages_reach_their_addressee_until_they_are_read(workspace: Path) -> None:
    with session("amber") as amber, session("heron", "Reviewer") as heron:
        thread = amber.post_thread("Review", "Please look at a.py", "high", to="Reviewer")
        (message,) = heron.inbox()
        assert (message.thread, message.title, message.text) == (thread, "Review", "Please look at a.py")
        assert message.author == "agent:amber"
        heron.mark_read(message)
        assert heron.inbox() == []
        heron.reply(thread, "Looks good")
        assert [reply.text for reply in amber.inbox()] == ["Looks good"]
        with pytest.raises(NotFound):
            heron.reply("00000000", "to nothing")


def test_approval_is_given_once_and_everything_else_is_denied(workspace: Path, agentcoord: Command) -> None:
    with session() as coord:
        approval = coord.request_approval("deployment", "Deploy v2", payload={"version": 2})
        with pytest.raises(Denied) as denied:
            approval.wait(timeout=0)
        assert denied.value.status == "pending"
        agentcoord("approve", approval.id)
        approval.wait()
        with pytest.raises(Denied) as denied:
            approval.wait()
        assert denied.value.status == "used"
        rejected = coord.request_approval("deployment", "Deploy v3")
        agentcoord("reject", rejected.id, "-m", "not on a Friday")
        with pytest.raises(Denied, match="not on a Friday") as denied:
            rejected.wait()
        assert denied.value.status == "rejected"


def test_decorated_tool_holds_the_file_that_its_argument_names(workspace: Path) -> None:
    with session("amber") as amber, session("heron") as heron:

        @amber.locks("{path}", intent="write")
        def write(path: str, text: str = "") -> str:
            """Writes a file."""
            with pytest.raises(LockHeld):
                heron.lock_file(path)
            return path + text

        assert write("a.py", text="!") == "a.py!"
        heron.lock_file("a.py").release()
        # Frameworks describe a tool to the model by these.
        assert write.__doc__ == "Writes a file."
        assert list(inspect.signature(write).parameters) == ["path", "text"]

        async def later(path: str) -> None: ...

        with pytest.raises(TypeError, match="agentcoord.aio"):
            amber.locks("{path}")(later)


def test_wrong_types_and_values_are_refused_by_name(workspace: Path) -> None:
    with session() as coord:
        with pytest.raises(TypeError, match="title"):
            coord.create_task(7)  # type: ignore[arg-type]
        with pytest.raises(TypeError):
            coord.lock_file(7)  # type: ignore[arg-type]
        with pytest.raises(TypeError, match="wait"):
            coord.lock_file("a", wait="long")  # type: ignore[arg-type]
        with pytest.raises(TypeError):
            coord.create_task("x", payload=object())
        with pytest.raises(ValueError, match="priority") as refused:
            coord.create_task("x", priority=9)
        assert isinstance(refused.value, InvalidInput)
        assert refused.value.field == "priority"
        with pytest.raises(InvalidInput, match="wait"):
            coord.lock_file("a", wait=-1)
        with pytest.raises(InvalidInput, match="inside"):
            coord.lock_file("/etc/passwd")
        with pytest.raises(InvalidInput, match="high, normal, low"):
            coord.post_thread("a", "b", "urgent")  # type: ignore[arg-type]
        assert coord.claim_task() is None
        coord.lock_file("a").release()


def test_closed_session_refuses_everything_and_holds_nothing(workspace: Path) -> None:
    with session("amber") as amber:
        lock = amber.lock_file("a")
        amber.create_task("left over")
        assert amber.claim_task() is not None
    for use in (lambda: amber.lock_file("b"), lambda: amber.claim_task(), lambda: amber.inbox()):
        with pytest.raises(SessionEnded, match="open a new one"):
            use()
    amber.close()
    with session("heron") as heron:
        heron.lock_file("a").release()
        assert heron.claim_task() is not None
    with pytest.raises((SessionEnded, LeaseLost)):
        lock.release()


def test_long_wait_for_an_own_lock_warns_once_with_the_programs_line(coord, caplog):
    def wait():
        with pytest.raises(LockHeld):
            coord.lock_file("a.py", wait=6)

    with coord.lock_file("a.py"), ThreadPoolExecutor() as pool:
        for waiter in [pool.submit(wait) for _ in range(3)]:
            waiter.result()

    [warning] = caplog.messages
    assert warning.count(f"{__file__}:") == 2
