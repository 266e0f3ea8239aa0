"""Saves a finished run's result, and rebuilds it."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable
from typing import Any

from agents import (
    Agent,
    AgentOutputSchema,
    ModelResponse,
    RunContextWrapper,
    RunItem,
    RunResult,
    ToolOrigin,
    TResponseInputItem,
    Usage,
    items,
)
from openai.types.responses import Response
from pydantic import BaseModel, TypeAdapter

from ..._typed.changes import list_changes
from .._outputs import describe_output, read_output_exactly

_USAGE = TypeAdapter(Usage)
_RESPONSE = TypeAdapter(ModelResponse)
_ITEM_CLASSES: dict[str, Callable[..., Any]] = {cls.__name__: cls for cls in items.RunItemBase.__subclasses__()}
_AGENT_FIELDS = ("agent", "source_agent", "target_agent")
_DETAIL_FIELDS = ("description", "title", "_resolved_tool_name")
_COMPARED_FIELDS = [field.name for field in dataclasses.fields(RunResult) if field.name.endswith("_guardrail_results")]
_COMPARED_FIELDS += ["input", "raw_responses", "last_agent", "checkpoint_reason"]

FindAgent = Callable[[str], Agent[Any]]


def describe_result(result: RunResult, given: str | list[TResponseInputItem]) -> dict[str, Any]:
    return {
        # Saving the history with each turn would make a chat's size grow with the square of its length.
        "input": None if result.input == given else result.input,
        "items": [_describe_item(item) for item in result.new_items],
        "responses": [_describe_response(response, result.new_items) for response in result.raw_responses],
        "output": describe_output(result.final_output),
        "agent": result.last_agent.name,
        "usage": _USAGE.dump_python(result.context_wrapper.usage, mode="json"),
    }


def _describe_response(response: ModelResponse, new_items: list[RunItem]) -> dict[str, Any]:
    # A call's approval has the same raw item as the call.
    raw_items = [None if isinstance(item, items.ToolApprovalItem) else item.raw_item for item in new_items]
    positions = [position for position, raw in enumerate(raw_items) if raw in response.output]
    return {**_RESPONSE.dump_python(response, mode="json", exclude={"output"}), "output": positions}


def _describe_item(item: RunItem) -> dict[str, Any]:
    raw, origin = item.raw_item, getattr(item, "tool_origin", None)
    details = {field: getattr(item, field) for field in _DETAIL_FIELDS if getattr(item, field, None) is not None}
    # Text is already in the raw item.
    if isinstance(item, items.ToolCallOutputItem) and not isinstance(item.output, str):
        details["output"] = item.output
    return {
        "class": type(item).__name__,
        "raw": raw.model_dump(mode="json", exclude_unset=True, warnings=False) if isinstance(raw, BaseModel) else raw,
        "is_typed": isinstance(raw, BaseModel),
        "agents": {field: getattr(item, field).name for field in _AGENT_FIELDS if hasattr(item, field)},
        "details": details,
        "origin": origin.to_json_dict() if origin else None,
    }


def rebuild_result(
    record: dict[str, Any],
    given: str | list[TResponseInputItem],
    context: object,
    find_agent: FindAgent,
    read_output: Callable[[dict[str, Any], list[object]], object] = read_output_exactly,
) -> RunResult:
    """The result has no results from guardrails."""
    agent = find_agent(record["agent"])
    declared = agent.output_type.output_type if isinstance(agent.output_type, AgentOutputSchema) else agent.output_type
    new_items = [_rebuild_item(item, find_agent) for item in record["items"]]
    return RunResult(
        input=given if record["input"] is None else record["input"],
        new_items=new_items,
        raw_responses=[_rebuild_response(response, new_items) for response in record.get("responses", ())],
        final_output=read_output(record["output"], [declared]),
        input_guardrail_results=[],
        output_guardrail_results=[],
        tool_input_guardrail_results=[],
        tool_output_guardrail_results=[],
        context_wrapper=RunContextWrapper(context, _USAGE.validate_python(record["usage"])),
        _last_agent=agent,
    )


def is_whole(result: RunResult, again: RunResult) -> bool:
    return (
        all(getattr(result, field) == getattr(again, field) for field in _COMPARED_FIELDS)
        and list(map(_list_fields, result.new_items)) == list(map(_list_fields, again.new_items))
        and result.to_input_list(mode="normalized") == again.to_input_list(mode="normalized")
        and not list_changes(result.final_output, again.final_output, "output")
    )


def _list_fields(item: RunItem) -> list[object]:
    """An approval only equals itself."""
    return [getattr(item, field.name) for field in dataclasses.fields(item)]


def _rebuild_response(saved: dict[str, Any], new_items: list[Any]) -> ModelResponse:
    response = _RESPONSE.validate_python(saved | {"output": []})
    response.output = [new_items[position].raw_item for position in saved["output"]]
    return response


def _rebuild_item(saved: dict[str, Any], find_agent: FindAgent) -> Any:
    raw = Response.construct(output=[saved["raw"]]).output[0] if saved["is_typed"] else saved["raw"]
    fields: dict[str, Any] = {field: find_agent(name) for field, name in saved["agents"].items()}
    if saved.get("origin"):
        fields["tool_origin"] = ToolOrigin.from_json_dict(saved["origin"])
    if saved["class"] == items.ToolCallOutputItem.__name__:
        fields["output"] = saved["raw"].get("output")
    return _ITEM_CLASSES[saved["class"]](raw_item=raw, **fields | saved.get("details", {}))
