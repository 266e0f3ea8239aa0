"""Choosing a backend by name."""

import json

import pytest
from agentcoord import CoordinationClient


@pytest.mark.parametrize("name", ["sqlite", "files"])
def test_both_names_select_sqlite(home, agentcoord, name):
    with CoordinationClient.session(name="Agent-1", backend=name):
        agents = json.loads(agentcoord("--backend", "sqlite", "--json", "agents"))

    assert "Agent-1" in json.dumps(agents)
