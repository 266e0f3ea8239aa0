"""Saves a finished run's result, and rebuilds it."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any

from pydantic import TypeAdapter
from pydantic_ai import (
    AgentRunResult,
    ModelMessage,
    ModelMessagesTypeAdapter,
    NativeOutput,
    PromptedOutput,
    RunContext,
    TextOutput,
    ToolOutput,
)
from pydantic_ai.messages import repair_messages

from ..._typed.changes import list_changes
from ..._workflow.results.annotations import find_return_type
from .._outputs import describe_output, read_output, read_output_exactly, read_output_leniently
from ._usage import catch_up, describe_usage

_RESULT = TypeAdapter(AgentRunResult[Any])


@dataclass
class RunState:
    """What the hooks of one run have seen."""

    has_begun: bool = False
    messages: list[ModelMessage] | None = None
    """The run's own list. The context of a hook at its end only has the messages that it started with."""
    metadata: dict[str, Any] | None = None
    """What the run started with."""
    output_types: list[object] = field(default_factory=list)
    has_output_function: bool = False
    rebuilt: AgentRunResult[Any] | None = None

    def list_output_types(self, ctx: RunContext[Any]) -> list[object]:
        """Lists the types that the output may have. An output function's argument isn't among them."""
        declared = _list_agent_types(ctx)
        return declared if self.has_output_function else [*filter(None, self.output_types), *declared]

    def describe_result(self, ctx: RunContext[Any], result: AgentRunResult[Any]) -> dict[str, Any]:
        output = describe_output(result.output)
        return {
            # Saving the history with each turn would make a chat's size grow with the square of its length.
            "messages": result.new_messages_json().decode(),
            "output": output,
            "can_rebuild_output": not self.has_output_function or _fits(output, self.list_output_types(ctx)),
            "output_tool_name": _dump_details(result)["output_tool_name"],
            "usage": describe_usage(result.usage),
        }

    def is_whole(self, ctx: RunContext[Any], result: AgentRunResult[Any], record: dict[str, Any]) -> bool:
        """It isn't if a history processor has changed the earlier messages, for example."""
        again = self.rebuild_exactly(ctx, record)
        return (
            again.all_messages() == result.all_messages()
            and _dump_details(again) == _dump_details(result)
            and not list_changes(result.output, again.output, "output")
        )

    def rebuild_exactly(self, ctx: RunContext[Any], record: dict[str, Any]) -> AgentRunResult[Any]:
        # A run starts by doing this, which merges a tool's result at the end of one turn with the next turn's prompt.
        history = repair_messages(ctx.messages, repair_last_response=False)
        return self._build(ctx, record, history, read_output_exactly(record["output"], _list_agent_types(ctx)))

    def rebuild_leniently(
        self, ctx: RunContext[Any], record: dict[str, Any], warn: Callable[[str], None]
    ) -> AgentRunResult[Any]:
        messages = ctx.messages if self.messages is None else self.messages
        history = [message for message in messages if message.run_id != ctx.run_id]
        output = read_output_leniently(record["output"], self.list_output_types(ctx), warn)
        return self._build(ctx, record, history, output)

    def adopt(self, ctx: RunContext[Any], result: AgentRunResult[Any]) -> AgentRunResult[Any]:
        """Leaves the run as though it had produced a rebuilt result."""
        self.rebuilt = result
        # `run_stream` and `capture_run_messages` read this list instead of the result.
        messages = ctx.messages if self.messages is None else self.messages
        messages[:] = result.all_messages()
        # The caller may share this with other runs, under one limit.
        catch_up(ctx.usage, describe_usage(result.usage))
        return result

    def _build(
        self, ctx: RunContext[Any], record: dict[str, Any], history: list[ModelMessage], output: object
    ) -> AgentRunResult[Any]:
        return _RESULT.validate_python(
            {
                "output": output,
                "output_tool_name": record.get("output_tool_name"),
                "messages": history + ModelMessagesTypeAdapter.validate_json(record["messages"]),
                "new_message_index": len(history),
                "usage": record["usage"],
                "run_id": ctx.run_id,
                "conversation_id": ctx.conversation_id,
                "metadata": self.metadata,
            }
        )


def _dump_details(result: AgentRunResult[Any]) -> dict[str, Any]:
    details: dict[str, Any] = _RESULT.dump_python(result, exclude={"output", "messages", "traceparent"})
    return details


def _list_agent_types(ctx: RunContext[Any]) -> list[object]:
    return list(_list_types(ctx.agent.output_type)) if ctx.agent else []


def _fits(output: dict[str, Any], types: list[object]) -> bool:
    try:
        read_output(output, types)
    except LookupError:
        return False
    return True


def _list_types(spec: object) -> Iterator[object]:
    match spec:
        case Sequence():
            for part in spec:
                yield from _list_types(part)
        case ToolOutput(output=inner) | TextOutput(output_function=inner):
            yield from _list_types(inner)
        case NativeOutput(outputs=inner) | PromptedOutput(outputs=inner):
            yield from _list_types(inner)
        case _:
            yield find_return_type(spec, [])
