"""Runs the workflow in a real worker, with the stand-in model."""

from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path

import pytest
from agent import support
from agentcoord.testing import WorkflowTest
from chat import read_transcript
from payments import REFUNDS


@pytest.fixture
def chat(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[WorkflowTest]:
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("ANTHROPIC_API_KEY", raising=False)
    monkeypatch.delenv("ANTHROPIC_BASE_URL", raising=False)
    with WorkflowTest(support) as test:
        test.start(support.new())
        yield test


def read_last_line(chat: WorkflowTest) -> str:
    return list(read_transcript(chat.coord, chat.task_id).values())[-1]


def test_an_order_is_refunded_once_and_only_after_approval(chat: WorkflowTest) -> None:
    chat.send("Please refund order 1001")
    assert "$24.50" in chat.request().description
    assert not REFUNDS.exists()

    chat.approve()
    assert (REFUNDS / "1001").read_text() == "$24.50\n"

    chat.send("Please refund order 1001 again")
    assert "already been refunded" in read_last_line(chat)


def test_the_customer_only_sees_the_reply_as_the_manager_has_edited_it(chat: WorkflowTest) -> None:
    chat.send("Please refund order 1001")
    assert chat.request().payload == "We've refunded $24.50 for your teapot. Anything else?"
    assert chat.coord.tasks.get(chat.task_id).state == {"phase": "reviewing", "item": "teapot"}

    chat.reply("Sorry about the teapot! Your money is on its way.")
    assert list(read_transcript(chat.coord, chat.task_id).values())[1:] == [
        "Agent: Let me see if we can refund that.",
        "Agent: Sorry about the teapot! Your money is on its way.",
    ]
    assert (REFUNDS / "1001").exists()


def test_the_customer_hears_why_a_refund_was_rejected(chat: WorkflowTest) -> None:
    chat.send("Please refund order 1001")
    chat.reject("it's out of warranty")

    assert "out of warranty" in read_last_line(chat)
    assert not REFUNDS.exists()


def test_a_request_expires_after_a_week(chat: WorkflowTest) -> None:
    chat.send("Please refund order 1001")
    chat.skip_time(timedelta(days=6))
    assert "Waiting for a manager" in read_last_line(chat)

    chat.skip_time(timedelta(days=1))
    assert "expired" in read_last_line(chat)
    assert not REFUNDS.exists()


def test_a_quiet_chat_closes_after_three_days(chat: WorkflowTest) -> None:
    chat.send("Hello")
    chat.skip_time(timedelta(days=3))

    assert "closed this chat" in chat.result()
