"""Saves each tool call as a step."""

from __future__ import annotations

import copy
import functools
import inspect
import json
from collections.abc import Awaitable, Callable
from typing import Any

from agents import RunContextWrapper
from agents import tool as sdk
from agents.function_schema import function_schema
from agents.tool import FunctionTool, Tool
from agents.tool_context import ToolContext
from pydantic import ValidationError
from pydantic_core import to_jsonable_python

from ..._workflow.failures.severity import unwrap
from ...errors import Fatal, LeaseLost, SessionEnded, Snooze
from .._steps import AgentSteps

ApprovalRule = Callable[[RunContextWrapper[Any], dict[str, Any], str], Awaitable[bool]]

# The provider runs these, so they're saved as part of the model's response.
_HOSTED_TOOLS = (
    sdk.CodeInterpreterTool,
    sdk.FileSearchTool,
    sdk.HostedMCPTool,
    sdk.ImageGenerationTool,
    sdk.WebSearchTool,
)
_RICH_OUTPUTS = (sdk.ToolOutputFileContent, sdk.ToolOutputImage, sdk.ToolOutputText)


def is_for_worker(error: BaseException) -> bool:
    """Returns whether an exception has to end the handler, instead of being reported to the model."""
    return isinstance(unwrap(error), Fatal | Snooze | LeaseLost | SessionEnded)


def wrap_tool(steps: AgentSteps, tool: Tool) -> Tool:
    """Returns a durable copy of a tool."""
    if isinstance(tool, _HOSTED_TOOLS):
        return tool
    original = _require_replayable(tool)

    async def invoke(context: ToolContext[Any], arguments: str) -> object:
        call = functools.partial(_call_tool, original, context, arguments)
        return await steps.save(tool.name, call, context.tool_call_id, watched=("context", context.context))

    # Errors and timeouts are handled inside the step, which saves the error message that the model sees.
    durable = sdk.set_function_tool_failure_error_function(copy.copy(original), None)
    durable.timeout_seconds = None
    durable.on_invoke_tool = invoke
    if callable(original.needs_approval):
        durable.needs_approval = _wrap_approval_rule(steps, original, original.needs_approval)
    return durable


def _require_replayable(tool: Tool) -> FunctionTool:
    problem = f"a durable run can't replay the tool `{tool.name}`"
    if not isinstance(tool, FunctionTool):
        raise Fatal(f"{problem}, which is a {type(tool).__name__}; use a function tool or an MCP server instead")
    if tool.output_json_schema is not None:
        raise Fatal(f"{problem}, because it has an output schema; remove the schema")

    origin = sdk.get_function_tool_origin(tool)
    if origin and origin.type is sdk.ToolOriginType.AGENT_AS_TOOL:
        raise Fatal(f"{problem}, which comes from `as_tool`; use a handoff, or call `run_durably` in a function tool")
    return tool


async def _call_tool(tool: FunctionTool, context: ToolContext[Any], arguments: str) -> object:
    async def report_error(context: RunContextWrapper[Any], error: Exception) -> str | None:
        if is_for_worker(error):
            raise error
        return await sdk.maybe_invoke_function_tool_failure_error_function(
            function_tool=tool, context=context, error=error
        )

    guarded = sdk.set_function_tool_failure_error_function(copy.copy(tool), report_error)
    return _encode_output(await sdk.invoke_function_tool(function_tool=guarded, context=context, arguments=arguments))


def _encode_output(output: object) -> object:
    """Converts a tool's output to JSON without changing what the model sees, which is usually `str(output)`."""
    parts = output if isinstance(output, list | tuple) else [output]
    if any(isinstance(part, _RICH_OUTPUTS) for part in parts):
        return to_jsonable_python(output)

    try:
        decoded = json.loads(json.dumps(output, allow_nan=False))
    except (TypeError, ValueError):
        return str(output)
    return decoded if decoded == output else str(output)


def _wrap_approval_rule(steps: AgentSteps, tool: FunctionTool, rule: ApprovalRule) -> ApprovalRule:
    """Saves a rule's decisions. Otherwise, a replay could decide not to ask, and run a call that was rejected."""

    async def needs_approval(context: RunContextWrapper[Any], arguments: dict[str, Any], call_id: str) -> bool:
        async def decide() -> bool:
            # The SDK has the same safeguard, but can't apply it to a wrapped tool.
            if _validation_changes(tool, arguments):
                return True
            decision = rule(context, arguments, call_id)
            return bool(await decision if inspect.isawaitable(decision) else decision)

        return bool(await steps.save(f"needs-approval-{tool.name}", decide, call_id))

    return needs_approval


def _validation_changes(tool: FunctionTool, arguments: dict[str, Any]) -> bool:
    """Returns whether the tool's function would get different values than its rule, such as `True` for `"yes"`."""
    if not hasattr(tool, "__wrapped__"):
        return False

    parameters = function_schema(tool.__wrapped__, name_override=tool.name, strict_json_schema=False)
    try:
        validated = parameters.params_pydantic_model.model_validate_json(json.dumps(arguments), strict=True)
    except ValidationError:
        return True
    return validated.model_dump(mode="json") != arguments
