"""Choosing a backend by name."""

import json

import pytest
from agentcoord import CoordinationClient


def test_sqlite_has_one_name(home, agentcoord):
    with CoordinationClient.session(name="Agent-1", backend="sqlite"):
        agents = json.loads(agentcoord("--backend", "sqlite", "--json", "agents"))
    assert "Agent-1" in json.dumps(agents)
    assert agents["meta"]["backend"] == "sqlite"

    with pytest.raises(ValueError, match="one of auto, sqlite, redis, fallback"):
        CoordinationClient.session(name="Agent-1", backend="files")
