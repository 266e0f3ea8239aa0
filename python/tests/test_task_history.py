"""On Redis, `tasks show` leaves it to the server to find a task's events."""

import pytest
from terminal import run_agentcoord
from test_long_conversations import port, read_statistic

__all__ = ["port"]


@pytest.fixture
def workspace(home, port, monkeypatch):
    monkeypatch.setenv("AGENTCOORD_BACKEND", "redis")
    monkeypatch.setenv("AGENTCOORD_REDIS_URL", f"redis://127.0.0.1:{port}")
    monkeypatch.setenv("AGENTCOORD_NAMESPACE", "shop")


def test_a_history_is_whole_without_downloading_other_tasks_events(coord, agentcoord, port):
    task_id = coord.create_task("Parse")
    agentcoord("--as", "finch", "tasks", "claim", task_id)
    agentcoord("--as", "wren", "locks", "acquire", "parser.rs")

    # Neither of these events mentions the task.
    run_agentcoord(["agentcoord", "--as", "finch", "locks", "acquire", "parser.rs"])
    run_agentcoord(["agentcoord", "--as", "finch", "approvals", "request", "deploy", "Ship the parser"])

    for _ in range(1200):
        coord.create_task("x" * 150)
    agentcoord("--as", "finch", "tasks", "done", task_id)

    before = read_statistic(port, "total_net_output_bytes")
    history = agentcoord("tasks", "show", task_id)
    # The other tasks' titles alone would take 180 kB.
    assert read_statistic(port, "total_net_output_bytes") - before < 100_000

    entries = ["added it", "claimed it", "parser.rs", "Ship the parser", "completed it"]
    assert all(entry in history for entry in entries), history
