"""Saves a finished run's result, and rebuilds it if the agent can no longer replay the run."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from agents import Agent, AgentOutputSchema, RunContextWrapper, RunItem, RunResult, TResponseInputItem, Usage, items
from openai.types.responses import Response
from pydantic import BaseModel, TypeAdapter

from .._outputs import describe_output, read_output_leniently

_USAGE = TypeAdapter(Usage)
_ITEM_CLASSES: dict[str, Callable[..., Any]] = {cls.__name__: cls for cls in items.RunItemBase.__subclasses__()}
_AGENT_FIELDS = ("agent", "source_agent", "target_agent")

FindAgent = Callable[[str], Agent[Any]]


def describe_result(result: RunResult, given: str | list[TResponseInputItem]) -> dict[str, Any]:
    return {
        # Saving the history with each turn would make a chat's size grow with the square of its length.
        "input": None if result.input == given else result.input,
        "items": [_describe_item(item) for item in result.new_items],
        "output": describe_output(result.final_output),
        "agent": result.last_agent.name,
        "usage": _USAGE.dump_python(result.context_wrapper.usage, mode="json"),
    }


def _describe_item(item: RunItem) -> dict[str, Any]:
    raw = item.raw_item
    return {
        "class": type(item).__name__,
        "raw": raw.model_dump(mode="json", exclude_unset=True, warnings=False) if isinstance(raw, BaseModel) else raw,
        "is_typed": isinstance(raw, BaseModel),
        "agents": {field: getattr(item, field).name for field in _AGENT_FIELDS if hasattr(item, field)},
    }


def rebuild_result(
    record: dict[str, Any],
    given: str | list[TResponseInputItem],
    context: object,
    find_agent: FindAgent,
    warn: Callable[[str], None],
) -> RunResult:
    """The result has no raw responses, and no results from guardrails."""
    agent = find_agent(record["agent"])
    declared = agent.output_type.output_type if isinstance(agent.output_type, AgentOutputSchema) else agent.output_type
    return RunResult(
        input=given if record["input"] is None else record["input"],
        new_items=[_rebuild_item(item, find_agent) for item in record["items"]],
        raw_responses=[],
        final_output=read_output_leniently(record["output"], [declared], warn),
        input_guardrail_results=[],
        output_guardrail_results=[],
        tool_input_guardrail_results=[],
        tool_output_guardrail_results=[],
        context_wrapper=RunContextWrapper(context, _USAGE.validate_python(record["usage"])),
        _last_agent=agent,
    )


def _rebuild_item(saved: dict[str, Any], find_agent: FindAgent) -> Any:
    raw = Response.construct(output=[saved["raw"]]).output[0] if saved["is_typed"] else saved["raw"]
    fields: dict[str, Any] = {field: find_agent(name) for field, name in saved["agents"].items()}
    if saved["class"] == items.ToolCallOutputItem.__name__:
        fields["output"] = saved["raw"].get("output")
    return _ITEM_CLASSES[saved["class"]](raw_item=raw, **fields)
