"""Copies an agent, without loading the parts that it has declared with `lazy`."""

from __future__ import annotations

import copy
from collections.abc import Callable, Sequence
from typing import Any

import agents
from agents import Agent, Tool

from ...errors import Fatal


def copy_agent(agent: Agent[Any], wrap: Callable[[Tool], Tool]) -> Agent[Any]:
    """Returns a copy whose tools have gone through `wrap`, or will once they're loaded."""
    declared = _get_lazy_fields(agent)
    if not declared:
        # Unlike `clone`, this works for a subclass with a constructor of its own.
        copied = copy.copy(agent)
        copied.tools = [wrap(tool) for tool in agent.tools]
        return copied

    def wrap_entry(entry: Any) -> Any:
        async def load() -> list[Tool]:
            loaded = await entry.resolve()
            return [wrap(tool) for tool in (loaded if isinstance(loaded, Sequence) else [loaded])]

        return agents.lazy(load) if isinstance(entry, agents.Lazy) else wrap(entry)

    # A plain copy would share the record of what has been loaded.
    entries = agent.tools if "tools" in vars(agent) else declared["tools"]
    return agent.clone(tools=[wrap_entry(entry) for entry in entries])


def require_no_skills(agent: Agent[Any]) -> None:
    """The SDK adds their tools by itself, so each replay would call those again."""
    for feature in ("skills", "plugins", "skill_config"):
        if vars(agent).get(feature) or feature in _get_lazy_fields(agent):
            raise Fatal(
                f"a durable run can't replay the `{feature}` of agent `{agent.name}`; "
                "use function tools or MCP servers instead, or call `Runner.run` inside one step"
            )


def _get_lazy_fields(agent: Agent[Any]) -> dict[str, Any]:
    config = getattr(agent, "_lazy_config", None)
    return config.fields if config else {}
