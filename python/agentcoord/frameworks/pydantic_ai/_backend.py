"""Runs each of Pydantic AI's durable operations as a step."""

from __future__ import annotations

from typing import Any

from pydantic_ai import RunContext
from pydantic_ai.durable_exec import (
    DurableOperationId,
    EventStreamHandlerId,
    JournalCallableOperationBackend,
    ModelRequestId,
    RoleBasedOperationConfig,
    ToolsetCallToolId,
    record_durable_unit,
)

from ..._workflow.results.codec import Unstorable
from ...errors import Fatal
from .._steps import AgentSteps, Function
from ._usage import catch_up, describe_usage

# Pydantic AI ignores this key in a tool's result, so earlier releases can still read it.
_USAGE_KEY = "agentcoord_usage"


class CannotSerialize(Fatal):
    """Pydantic AI can't convert a value to JSON."""


class StepBackend(JournalCallableOperationBackend[None]):
    def __init__(self, steps: AgentSteps) -> None:
        config = RoleBasedOperationConfig(model=None, event=None, capability=None, tool=None)
        super().__init__(agent_name="", config=config)
        self._steps = steps

    async def execute(
        self,
        *,
        operation_id: DurableOperationId,
        name: str,
        body: Function,
        cache_key: tuple[object, ...],
        config: None,
    ) -> object:
        ctx = next((part for part in cache_key if isinstance(part, RunContext)), None)
        has_run = False

        async def call() -> object:
            nonlocal has_run
            has_run = True
            return await _call_with_plain_errors(body)

        try:
            match operation_id:
                case ModelRequestId(streaming=streaming):
                    # The default name includes the model, so deploying another one would restart the conversation.
                    reply = await self._steps.save_reply(call, is_streamed=streaming)
                    # A reply that was streamed may come wrapped, with its output mode.
                    return reply if streaming else reply.get("response", reply)
                case ToolsetCallToolId() if ctx and ctx.tool_name:
                    return await self._call_tool(ctx.tool_name, call, ctx)
                case _:
                    is_optional = isinstance(operation_id, EventStreamHandlerId)
                    call_id = ctx.tool_call_id if ctx else None
                    return await self._steps.save(name.lstrip("_"), call, call_id, is_optional=is_optional)
        finally:
            record_durable_unit(executed=has_run)

    async def _call_tool(self, tool: str, function: Function, ctx: RunContext[Any]) -> object:
        """A tool that runs another agent adds to the usage, which a replay would otherwise forget."""

        def read_totals() -> dict[str, Any]:
            # A replay counts these itself.
            return describe_usage(ctx.usage) | {"tool_calls": 0}

        async def call() -> object:
            before = read_totals()
            result = await function()
            after = read_totals()
            return result | {_USAGE_KEY: after} if after != before and isinstance(result, dict) else result

        result = await self._steps.save(tool, call, ctx.tool_call_id, watched=("deps", ctx.deps))
        if isinstance(result, dict) and _USAGE_KEY in result:
            catch_up(ctx.usage, result.pop(_USAGE_KEY))
        return result


async def _call_with_plain_errors(body: Function) -> object:
    """Drops the objects, such as timings, that Pydantic AI attaches to an error, since a replay can't rebuild them."""
    try:
        return await body()
    except CannotSerialize as error:
        return Unstorable(str(error))
    except Exception as error:
        for name, value in list(vars(error).items()):
            if name.startswith("_pydantic_ai_") and not isinstance(value, str | int):
                del vars(error)[name]
        raise
