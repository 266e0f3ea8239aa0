"""Makes a Pydantic AI agent durable."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from typing import Any

from .._bridge.parse import Duration
from ..aio import Task
from ..errors import Fatal, Snooze, Suspended
from ._steps import AgentSteps

try:
    from pydantic_ai import DeferredToolRequests, DeferredToolResults, RunContext, ToolDenied
    from pydantic_ai.agent import EventStreamHandler
    from pydantic_ai.durable_exec import (
        JSON_CODEC,
        BaseDurabilityCapability,
        DurabilityEngineSpec,
        DurableOperationId,
        JournalCallableOperationBackend,
        ModelRequestId,
        RoleBasedOperationConfig,
        ToolsetCallToolId,
        conversation_id_from_run_id,
    )
    from pydantic_ai.models import Model
except ImportError as error:
    raise ImportError(f"{error}; install agentcoord with its `pydantic-ai` extra") from error

__all__ = ["Durable"]


class Durable(BaseDurabilityCapability[Any]):
    """Saves one run's model and tool calls as steps of `task`, and asks people about tools that require approval.

        result = await agent.run(prompt, capabilities=[Durable(task, "support")])

    Give each run in a task its own `name`. `models` registers any `Model` objects that the run uses besides the
    agent's own. `event_stream_handler` gets events as they arrive, and isn't called again in a replay.
    """

    engine_spec = DurabilityEngineSpec(
        engine_name="AgentCoord",
        durable_unit_noun="step",
        durable_container_noun="task",
        codec=JSON_CODEC,
        serialization_failure=lambda error: Fatal(f"{error}; return a value that pydantic can convert to JSON"),
        control_flow_error_types=(Snooze, Suspended),
        unsupported_runtime_toolset_kinds=frozenset({"function", "mcp", "dynamic"}),
        # Only tool calls have IDs. This stops Pydantic AI from running other work in the background.
        steps_identified_by_start_order=True,
    )

    def __init__(
        self,
        task: Task,
        name: str,
        *,
        approval_expires_in: Duration | None = None,
        models: Mapping[str, Model] | None = None,
        event_stream_handler: EventStreamHandler[Any] | None = None,
    ) -> None:
        super().__init__(name=name, models=models, event_stream_handler=event_stream_handler)
        self._steps = AgentSteps(task, name, approval_expires_in)
        self._default_run_id = f"{task.id}/{name}"
        # Pydantic AI makes a shallow copy of this object for each run, and the copies share this list.
        self._run_ids: list[str | None] = []

    @property
    def in_durable_context(self) -> bool:
        return True

    def get_durable_operation_backend(self) -> JournalCallableOperationBackend[None]:
        return _StepBackend(self._steps)

    def get_default_run_id(self) -> str:
        return self._default_run_id

    def get_default_conversation_id(self, run_id: str) -> str:
        return conversation_id_from_run_id(run_id)

    async def before_run(self, ctx: RunContext[Any]) -> None:
        if self._run_ids:
            raise Fatal(f"Durable(task, {self.name!r}) has already been used; give each run its own, with a new name")
        self._run_ids.append(ctx.run_id)
        await super().before_run(ctx)

    async def handle_deferred_tool_calls(
        self, ctx: RunContext[Any], *, requests: DeferredToolRequests
    ) -> DeferredToolResults | None:
        results = DeferredToolResults()
        for call in requests.approvals:
            denial = await self._steps.ask_approval(call.tool_name, call.args_as_dict(), call.tool_call_id)
            results.approvals[call.tool_call_id] = ToolDenied(denial) if denial else True
        return results if results.approvals else None


class _StepBackend(JournalCallableOperationBackend[None]):
    def __init__(self, steps: AgentSteps) -> None:
        config = RoleBasedOperationConfig(model=None, event=None, capability=None, tool=None)
        super().__init__(agent_name="", config=config)
        self._steps = steps

    async def execute(
        self,
        *,
        operation_id: DurableOperationId,
        name: str,
        body: Callable[[], Awaitable[object]],
        cache_key: tuple[object, ...],
        config: None,
    ) -> object:
        ctx = next((part for part in cache_key if isinstance(part, RunContext)), None)

        match operation_id:
            case ModelRequestId(streaming=streaming):
                # The default name includes the model, so deploying another one would restart the conversation.
                label = "model-stream" if streaming else "model"
            case ToolsetCallToolId() if ctx and ctx.tool_name:
                label = ctx.tool_name
            case _:
                label = name.lstrip("_")

        return await self._steps.save(label, lambda: _call_with_plain_errors(body), ctx.tool_call_id if ctx else None)


async def _call_with_plain_errors(body: Callable[[], Awaitable[object]]) -> object:
    """Drops the objects, such as timings, that Pydantic AI attaches to an error, since a replay can't rebuild them."""
    try:
        return await body()
    except Exception as error:
        for name, value in list(vars(error).items()):
            if name.startswith("_pydantic_ai_") and not isinstance(value, str | int):
                del vars(error)[name]
        raise
