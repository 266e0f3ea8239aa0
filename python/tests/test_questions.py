"""`ask`, and the numbers in an approval's description."""

import hashlib
import subprocess
from dataclasses import dataclass
from datetime import datetime, timedelta

import pytest
from agentcoord import CoordinationClient, InvalidInput, Refused, TaskFailed
from agentcoord.testing import AsyncWorkflowTest, WorkflowTest
from clients import async_test
from pydantic import BaseModel, Field


@dataclass
class Reply:
    text: str
    refund: int = 0


def review(task):
    edit = task.ask("review", "Check this reply", payload=Reply("Sorry"), reply=Reply)
    return f"{edit.text} {edit.refund + 1}"


def answer(coord, handler, **options):
    [request] = coord.approvals.list(status="pending")
    coord.approvals.vote(request.id, "approve", by="ada", **options)
    coord.work(handler, limit=1)
    return coord.approvals.get(request.id)


def test_a_question_returns_the_reply_in_its_type(coord):
    task_id = coord.create_task("ticket")
    coord.work(review, limit=1)
    asked = answer(coord, review, reply=Reply("So sorry", 40))

    assert coord.wait_task(task_id, timeout=0).result() == "So sorry 41"
    assert (asked.is_question, asked.payload["text"], asked.reply["text"]) == (True, "Sorry", "So sorry")
    assert asked.schema["required"] == ["text"]
    [vote] = [entry for entry in coord.audit.read() if "reply_digest" in (entry.details or {})]
    assert vote.details["reply_digest"] == hashlib.sha256(b'{"text": "So sorry", "refund": 40}').hexdigest()


def test_a_reply_that_does_not_fit_reopens_the_question(coord):
    task_id = coord.create_task("ticket")
    coord.work(review, limit=1)
    assert answer(coord, review, reply={"text": "Hi", "refund": "lots"}).problem is None
    assert "refund" in answer(coord, review, reply=[]).problem
    assert "doesn't fit Reply" in answer(coord, review).problem

    task = coord.tasks.get(task_id)
    assert (task.result, task.attempt) == ("Sorry 1", 1)


@pytest.mark.parametrize(
    ("options", "wrong", "right"),
    [
        ({"payload": "draft"}, ["text"], "edited"),
        ({"payload": 40}, True, 12.5),
        ({"payload": {"to": "ada"}}, "ada", {"to": "eve"}),
        ({"reply": int}, 1.5, 2),
        ({"reply": list[int]}, ["x"], [1]),
    ],
)
@async_test
async def test_the_reply_has_the_named_type_or_the_payloads(home, options, wrong, right):
    async def handle(task):
        reply = await task.ask("review", "Check this", **options)
        await task.sleep("replay", 60)
        return reply

    async with AsyncWorkflowTest(handle) as test:
        await test.start()
        await test.reply(wrong)
        assert (await test.request()).problem
        await test.reply(right)
        await test.skip_wait()
        assert await test.result() == right


@pytest.mark.parametrize("payload", [[Reply("a")], {"first": Reply("a")}, (1, 2), {"pair": [1, None]}])
def test_a_payload_that_is_accepted_comes_back_as_it_was(home, payload):
    with WorkflowTest(lambda task: task.ask("review", "Check this", payload=payload) == payload) as test:
        test.start()
        test.approve()
        assert test.result() is True


class Refund(BaseModel):
    amount: int
    account: str = Field("main", exclude=True)


@pytest.mark.parametrize(
    ("payload", "advice"),
    [(Refund(amount=5, account="escrow"), "excluded or secret"), ({"lines": [Reply("a")]}, "name the reply's type")],
)
def test_a_payload_that_would_come_back_changed_is_refused_before_anyone_is_asked(home, payload, advice):
    with WorkflowTest(lambda task: task.ask("review", "Check this", payload=payload)) as test:
        test.start()
        assert (advice in test.task().error, test.coord.approvals.list()) == (True, [])


def test_a_rejection_raises_denied(home):
    with WorkflowTest(review) as test:
        test.start()
        test.reject("Too curt")
        with pytest.raises(TaskFailed, match="Too curt"):
            test.result()


def test_a_question_takes_one_vote(home):
    with WorkflowTest(lambda task: task.ask("review", "Check this", payload="x", quorum=2)) as test:
        test.start()
        assert "one person's reply" in test.task().error
        assert test.coord.approvals.list() == []


def test_a_reply_is_refused_or_required_as_the_request_says(home):
    def handle(task):
        task.approval("go", "Go on")
        return task.ask("name", "Name it")

    with WorkflowTest(handle) as test:
        test.start()
        with pytest.raises(InvalidInput, match="yes or a no"):
            test.reply("x")
        test.approve()
        with pytest.raises(InvalidInput, match="no draft"):
            test.approve()
        test.reply(False)
        assert test.result() is False


def test_a_signature_covers_the_reply(home):
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", "ada"], check=True)
    (home / "signers").write_text("ada " + (home / "ada.pub").read_text())

    with CoordinationClient.session("amber", approvers="signers") as coord:
        task_id = coord.create_task("ticket")
        coord.work(review, limit=1)
        statement = coord.approvals.statement(coord.approvals.list()[0].id, "approve", reply=Reply("Hi", 4))
        sign = ["ssh-keygen", "-q", "-Y", "sign", "-n", "agentcoord-approval", "-f", "ada"]
        signature = subprocess.run(sign, input=statement, capture_output=True, text=True, check=True).stdout

        for forged in [Reply("Hi", 4000), None]:
            with pytest.raises(Refused):
                answer(coord, review, reply=forged, signature=signature)
        answer(coord, review, reply=Reply("Hi", 4), signature=signature)
        assert coord.wait_task(task_id, timeout=0).result() == "Hi 5"


NOW = datetime.now().replace(hour=8, minute=0, second=1, microsecond=250)
LATER = NOW + timedelta(days=40, hours=3, minutes=7)


@pytest.mark.parametrize(
    ("before", "after", "is_refused"),
    [
        ("Refund $40", "Refund $4,000", True),
        ("Refund $40", "Please refund $40", False),
        (f"Refund $40 at {NOW}", f"Refund $40 at {LATER}", False),
        (f"Refund $40 at {NOW:%c}", f"Refund $41 at {LATER:%c}", True),
        (f"Refund $40 at {NOW.timestamp()}", f"Refund $40 at {LATER.timestamp()}", False),
    ],
)
def test_an_approval_is_refused_if_its_numbers_change(home, before, after, is_refused):
    descriptions, payments = [before], []

    def handle(task):
        task.approval("refund", descriptions[-1], payload={"order": 7})
        task.step("pay", payments.append, descriptions[-1])

    with WorkflowTest(handle) as test:
        test.start()
        descriptions.append(after)
        test.approve()
        assert payments == ([] if is_refused else [after])
        assert ("numbers in its description" in (test.task().error or "")) == is_refused
