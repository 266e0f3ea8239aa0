"""The capability that follows one run, from its first call to its saved result."""

from __future__ import annotations

import copy
from collections.abc import Mapping
from functools import partial
from typing import Any

from pydantic_ai import (
    AgentRunResult,
    DeferredToolRequests,
    DeferredToolResults,
    RunContext,
    ToolDenied,
    UnexpectedModelBehavior,
    UsageLimitExceeded,
)
from pydantic_ai.agent import EventStreamHandler
from pydantic_ai.capabilities import WrapOutputProcessHandler, WrapRunHandler
from pydantic_ai.durable_exec import (
    JSON_CODEC,
    BaseDurabilityCapability,
    DurabilityEngineSpec,
    JournalCallableOperationBackend,
    conversation_id_from_run_id,
    is_non_retryable,
    replay_scope,
)
from pydantic_ai.models import Model, ModelRequestContext
from pydantic_ai.output import OutputContext
from pydantic_ai.result import FinalResult
from pydantic_graph import End

from ..._bridge.parse import Duration
from ..._workflow.failures.severity import mark_permanent
from ...aio import Task
from ...errors import Fatal, Snooze, Suspended
from .._outputs import read_output_leniently
from .._steps import AgentSteps, Diverged
from ._backend import CannotSerialize, StepBackend
from ._results import RunState
from ._streaming import emit_text


class Durable(BaseDurabilityCapability[Any]):
    """Saves one run's model and tool calls as steps of `task`, and asks people about tools that require approval.

        result = await agent.run(prompt, capabilities=[Durable(task, "support")])

    Give each run in a task its own `name`. With `stream`, the model's text goes to the task's stream as it arrives.
    `models` registers any `Model` objects that the run uses besides the agent's own. `event_stream_handler` gets events
    as they arrive, and isn't called again in a replay.
    """

    engine_spec = DurabilityEngineSpec(
        engine_name="AgentCoord",
        durable_unit_noun="step",
        durable_container_noun="task",
        codec=JSON_CODEC,
        serialization_failure=lambda error: CannotSerialize(f"{error}; use a value that pydantic can convert to JSON"),
        control_flow_error_types=(Snooze, Suspended),
        unsupported_runtime_toolset_kinds=frozenset({"function", "mcp", "dynamic"}),
        # This keeps a replay from connecting to MCP servers.
        toolset_lifecycles={"function": "enter-always", "mcp": "enter-in-durable-unit", "dynamic": "enter-never"},
        # Only tool calls have IDs. This stops Pydantic AI from running other work in the background.
        steps_identified_by_start_order=True,
    )

    def __init__(
        self,
        task: Task,
        name: str,
        *,
        stream: bool = False,
        approval_expires_in: Duration | None = None,
        models: Mapping[str, Model] | None = None,
        event_stream_handler: EventStreamHandler[Any] | None = None,
    ) -> None:
        steps = AgentSteps(task, name, approval_expires_in, stream)
        if steps.emit is not None:
            event_stream_handler = emit_text(steps.emit, steps.withdraw_reply, event_stream_handler)
        super().__init__(name=name, models=models, event_stream_handler=event_stream_handler)
        self._steps = steps
        self._has_event_handler = event_stream_handler is not None
        self._default_run_id = f"{task.id}/{name}"
        # Pydantic AI makes a shallow copy of this object for each run, and the copies share this.
        self._state = RunState()

    @property
    def in_durable_context(self) -> bool:
        return True

    def get_durable_operation_backend(self) -> JournalCallableOperationBackend[None]:
        return StepBackend(self._steps)

    def get_default_run_id(self) -> str:
        return self._default_run_id

    def get_default_conversation_id(self, run_id: str) -> str:
        return conversation_id_from_run_id(run_id)

    async def wrap_run(self, ctx: RunContext[Any], *, handler: WrapRunHandler) -> AgentRunResult[Any]:
        self._state.metadata = copy.copy(ctx.metadata)
        with replay_scope(), self._steps.watch_calls():
            return await self._skip_run(ctx) or await super().wrap_run(ctx, handler=handler)

    async def _skip_run(self, ctx: RunContext[Any]) -> AgentRunResult[Any] | None:
        trail = await self._steps.load()
        # If we haven't asked for a stream, the caller has, and may be putting the answer together from its events.
        is_read_by_caller = not self._has_event_handler and trail.has_streamed_replies()
        root = ctx.root_capability
        if root is None or is_read_by_caller or self._state.has_begun:
            return None

        result = await self._steps.skip(partial(self._state.rebuild_exactly, ctx))
        if result is None:
            return None
        # The result was saved before the other capabilities had their chance to change it.
        await root.before_run(ctx)
        return await root.after_run(ctx, result=self._state.adopt(ctx, result))

    async def before_run(self, ctx: RunContext[Any]) -> None:
        if self._state.has_begun:
            raise Fatal(f"Durable(task, {self.name!r}) has already been used; give each run its own, with a new name")
        self._state.has_begun = True
        await super().before_run(ctx)

    async def wrap_node_run(self, ctx: RunContext[Any], *, node: Any, handler: Any) -> Any:
        """Ends a skipped run whose caller advances it by hand, with `AgentRun.next`."""
        result = self._state.rebuilt
        return await handler(node) if result is None else End(FinalResult(result.output))

    async def before_model_request(
        self, ctx: RunContext[Any], request_context: ModelRequestContext
    ) -> ModelRequestContext:
        self._state.messages = ctx.messages
        return await super().before_model_request(ctx, request_context)

    async def wrap_output_validate(
        self, ctx: RunContext[Any], *, output_context: OutputContext, output: Any, handler: Any
    ) -> Any:
        # This is the only sign of an `output_type` that was given to one run.
        self._state.output_types.append(output_context.output_type)
        return await handler(output)

    async def wrap_output_process(
        self, ctx: RunContext[Any], *, output_context: OutputContext, output: Any, handler: WrapOutputProcessHandler
    ) -> Any:
        """Skips the output function of a run that's over, since that often takes the final action."""
        self._state.has_output_function = output_context.has_function
        trail = await self._steps.load()
        if not (output_context.has_function and trail.is_over):
            return await handler(output)
        if not trail.is_finished or trail.count_replies_ahead():
            raise Diverged("its output function would have run again")

        record = await self._steps.read_record()
        if not record.get("can_rebuild_output"):
            name = output_context.function_name or "output"
            self._steps.warn(f"each replay calls the output function `{name}` again; give it a storable return type")
            return await handler(output)
        return read_output_leniently(record["output"], self._state.list_output_types(ctx), self._steps.warn)

    async def after_run(self, ctx: RunContext[Any], *, result: AgentRunResult[Any]) -> AgentRunResult[Any]:
        if self._state.rebuilt is not None:
            return result
        try:
            await self._steps.finish(
                partial(self._state.describe_result, ctx, result), partial(self._state.is_whole, ctx, result)
            )
        except Diverged as error:
            return await self.on_run_error(ctx, error=error)
        return result

    async def on_run_error(self, ctx: RunContext[Any], *, error: BaseException) -> AgentRunResult[Any]:
        is_rejection, is_limit = isinstance(error, UnexpectedModelBehavior), isinstance(error, UsageLimitExceeded)
        try:
            record = await self._steps.recover(error, is_rejection=is_rejection, is_limit=is_limit)
        except Exception as raised:
            # Other engines would replay a rejected reply, whereas our next attempt asks for a new one.
            may_ask_again = is_rejection and not self._steps.has_used_reply
            if is_non_retryable(raised) and not may_ask_again:
                mark_permanent(raised)
            raise
        return self._state.adopt(ctx, self._state.rebuild_leniently(ctx, record, self._steps.warn))

    async def handle_deferred_tool_calls(
        self, ctx: RunContext[Any], *, requests: DeferredToolRequests
    ) -> DeferredToolResults | None:
        results = DeferredToolResults()
        for call in requests.approvals:
            denial = await self._steps.ask_approval(call.tool_name, call.args_as_dict(), call.tool_call_id)
            results.approvals[call.tool_call_id] = ToolDenied(denial) if denial else True
        return results if results.approvals else None
