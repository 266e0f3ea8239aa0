"""The durable LangGraph example runs as it is."""

import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

from clients import PATIENCE

pytest_plugins = ["shop_fixtures"]

EXAMPLE = Path(__file__).parents[3] / "examples/frameworks/langgraph_workflow.py"


@contextmanager
def running_example():
    with subprocess.Popen([sys.executable, EXAMPLE, "tides"], stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


def wait_for_review(coord, events):
    while events.next(PATIENCE).verb != "workflow/ask":
        pass
    [request] = coord.approvals.list(status="pending")
    return request.id


def test_each_draft_is_written_once_despite_a_kill(coord, llm, monkeypatch):
    monkeypatch.delenv("OPENAI_API_KEY")
    with coord.events() as events:
        with running_example():
            first = wait_for_review(coord, events)
        coord.approvals.vote(first, "reject", by="ada", note="Mention the moon.")

        with running_example() as program:
            coord.approvals.vote(wait_for_review(coord, events), "approve", by="ada")
            assert program.communicate(timeout=PATIENCE)[0] == "done\n"

    assert len(llm.requests) == 2
    assert b"Mention the moon." in llm.requests[1]
