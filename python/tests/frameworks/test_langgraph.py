"""The durable LangGraph example runs as it is."""

from pathlib import Path

from clients import PATIENCE
from worker_command import add, finish, serving, write

pytest_plugins = ["shop_fixtures"]

EXAMPLE = Path(__file__).parents[3] / "examples/frameworks/langgraph_workflow.py"


def wait_for_review(coord, events):
    while events.next(PATIENCE).verb != "workflow/ask":
        pass
    [request] = coord.approvals.list(status="pending")
    return request.id


def test_each_draft_is_written_once_despite_a_kill(coord, llm, monkeypatch):
    monkeypatch.delenv("OPENAI_API_KEY")
    write(EXAMPLE.name, EXAMPLE.read_text())
    post = add(coord, "write_post", "tides")
    with coord.events() as events:
        with serving(EXAMPLE.stem):
            first = wait_for_review(coord, events)
        coord.approvals.vote(first, "reject", by="ada", note="Mention the moon.")

        with serving(EXAMPLE.stem):
            coord.approvals.vote(wait_for_review(coord, events), "approve", by="ada")
            assert finish(coord, post) == "done"

    assert len(llm.requests) == 2
    assert b"Mention the moon." in llm.requests[1]
