"""Agents that a release left waiting for approval finish, without repeating a model call, a tool call or a request."""

import pytest
from recordings import BACKENDS, RELEASES_SINCE_DEFINITIONS, RELEASES_SINCE_FLOW_CONTROL, approve_all, finish, restore
from shop import call

pytest_plugins = ["shop_fixtures"]

FRAMEWORKS = ["openai-agents", "pydantic-ai"]


@pytest.mark.parametrize("backend", BACKENDS)
@pytest.mark.parametrize("release", RELEASES_SINCE_FLOW_CONTROL)
def test_waiting_agents_finish(release, backend, home, monkeypatch, llm):
    llm.scripts |= {name: [call("look_up", name), call("refund", name)] for name in FRAMEWORKS}

    with restore(release, "agents", backend, home, monkeypatch) as coord:
        tasks = {task.title: task for task in coord.tasks.list()}
        payloads = {title: coord.approvals.get(task.waiting_for.approval_id).payload for title, task in tasks.items()}
        assert payloads == {name: {"order": name} for name in FRAMEWORKS}

        approve_all(coord)

        assert finish("frameworks/waiting_agents.py") == [f"refunded {name}" for name in FRAMEWORKS]
        for name in FRAMEWORKS:
            assert coord.wait_task(tasks[name].id, timeout=0).result() == "done"
            assert llm.results[name] == ["found at start", "refunded at finish"]
        assert len(llm.requests) == len(coord.approvals.list()) == len(FRAMEWORKS)


@pytest.mark.parametrize("backend", BACKENDS)
@pytest.mark.parametrize("release", RELEASES_SINCE_DEFINITIONS)
def test_changed_agents_return_their_saved_outputs_with_their_shapes(release, backend, home, monkeypatch, llm):
    with restore(release, "agent-outputs", backend, home, monkeypatch) as coord:
        tasks = coord.tasks.list()
        for task in tasks:
            coord.send_to_task(task.id, "Thanks")

        assert finish("frameworks/finished_agents.py") == [f'{name} {{"refund":20}}' for name in FRAMEWORKS]
        assert llm.requests == []
        for task in tasks:
            assert coord.wait_task(task.id, timeout=0).is_completed
            # A later release's finished run isn't replayed at all.
            has_warning = any("returned its saved result" in warning for warning in coord.tasks.get(task.id).warnings)
            assert has_warning == (release in ("0e3c8a75", "6d425f0a"))
