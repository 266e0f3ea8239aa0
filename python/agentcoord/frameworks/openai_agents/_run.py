"""Runs an agent to its final output, through handoffs and approvals."""

from __future__ import annotations

import copy
import json
from contextlib import closing
from dataclasses import replace
from functools import partial
from typing import Any

from agents import (
    Agent,
    Handoff,
    MaxTurnsExceeded,
    ModelBehaviorError,
    OutputGuardrailTripwireTriggered,
    RunConfig,
    RunContextWrapper,
    Runner,
    RunResult,
    RunState,
    Tool,
    TResponseInputItem,
    UserError,
)
from agents.tracing import TracingConfig

from ..._bridge.parse import Duration
from ...aio import Task
from ...errors import Fatal
from .._outputs import read_output_leniently
from .._steps import AgentSteps
from .._trail import Trail
from ._copies import copy_agent, require_no_skills
from ._models import DurableProvider, wrap_model
from ._results import describe_result, is_whole, rebuild_result
from ._tools import is_for_worker, wrap_tool


async def run_durably(
    task: Task,
    name: str,
    agent: Agent[Any],
    input: str | list[TResponseInputItem],
    *,
    stream: bool = False,
    approval_expires_in: Duration | None = None,
    run_config: RunConfig | dict[str, Any] | None = None,
    **options: Any,
) -> RunResult:
    """Like `Runner.run`, but saves model and tool calls as steps, and asks people about tools that need approval.

        result = await run_durably(task, "support", agent, prompt)

    Give each run in a task its own `name`. With `stream`, the model's text goes to the task's stream as it arrives.
    Other options are passed on to `Runner.run`. Raises `Fatal` if the agent uses a feature that can't be replayed.
    """
    config = run_config if isinstance(run_config, RunConfig) else RunConfig(**(run_config or {}))
    _require_replayable(config, options)

    steps = AgentSteps(task, name, approval_expires_in, stream)
    provider = DurableProvider(steps, config.model_provider)
    config = replace(config, model=wrap_model(steps, config.model), model_provider=provider)

    with closing(_DurableAgents(steps)) as agents:
        agent = agents.wrap(agent)
        rebuild = partial(rebuild_result, given=input, context=options.get("context"))
        if saved := await steps.skip(partial(rebuild, find_agent=agents.find_copy)):
            return saved

        config = _keep_replay_out_of_traces(config, await steps.load())
        try:
            with steps.watch_calls():
                result = await _run_to_end(steps, agent, input, config, options)
            await steps.finish(
                lambda: describe_result(result, input),
                lambda record: is_whole(result, rebuild(record, find_agent=agents.find_copy)),
            )
            return result
        except Exception as caught:
            error = caught

        if isinstance(error, OutputGuardrailTripwireTriggered) and not (await steps.load()).is_over:
            await steps.withdraw_reply()

        # Inside `except`, the steps of a concurrent run would count as reacting to this error.
        is_rejection, is_limit = isinstance(error, ModelBehaviorError), isinstance(error, MaxTurnsExceeded)
        record = await steps.recover(error, is_rejection=is_rejection, is_limit=is_limit)
        return rebuild(record, find_agent=agents.find, read_output=partial(read_output_leniently, warn=steps.warn))


async def _run_to_end(
    steps: AgentSteps,
    agent: Agent[Any],
    input: str | list[TResponseInputItem],
    config: RunConfig,
    options: dict[str, Any],
) -> RunResult:
    try:
        result = await Runner.run(agent, input, run_config=config, **options)
        while result.interruptions:
            state = await _ask_approvals(steps, result)
            result = await Runner.run(agent, state, run_config=config, **options)
        return result
    except UserError as error:
        # The SDK wraps any exception that escapes from a tool.
        cause = error.__cause__
        if cause is None or not is_for_worker(cause):
            raise
    raise cause


def _keep_replay_out_of_traces(config: RunConfig, trail: Trail) -> RunConfig:
    if not trail.count_replies_ahead():
        return config
    # These spans would add up the tokens of saved replies again. A new reply has a span of its own.
    tracing: TracingConfig = {**(config.tracing or {}), "include_task_and_turn_spans": False}
    return replace(config, tracing=tracing, tracing_disabled=config.tracing_disabled or trail.is_over)


def _require_replayable(config: RunConfig, options: dict[str, Any]) -> None:
    if options.get("session") is not None:
        raise Fatal(
            "a durable run can't use `session`, because each replay would add its messages again; "
            "start the input with the previous result's `to_input_list()` instead"
        )
    for setting in ("sandbox", "input_queue"):
        if getattr(config, setting) is not None:
            raise Fatal(f"a durable run can't replay `{setting}`; remove it, or call `Runner.run` inside one step")


async def _ask_approvals(steps: AgentSteps, result: RunResult) -> RunState[Any]:
    state = result.to_state()
    for call in result.interruptions:
        try:
            arguments = json.loads(call.arguments or "{}")
        except ValueError:
            arguments = call.arguments

        if denial := await steps.ask_approval(call.qualified_name or "tool", arguments, call.call_id):
            state.reject(call, rejection_message=denial)
        else:
            state.approve(call)
    return state


class _DurableAgents:
    """Durable copies of the agents in one run. The originals are left alone, since other runs share them."""

    def __init__(self, steps: AgentSteps) -> None:
        self._steps = steps
        self._copies: list[tuple[Agent[Any], Agent[Any]]] = []

    def wrap(self, agent: Agent[Any]) -> Agent[Any]:
        # Agents can hand off to each other in a cycle.
        for original, durable in self._copies:
            if agent is original or agent is durable:
                return durable

        async def get_mcp_tools(run_context: RunContextWrapper[Any]) -> list[Tool]:
            return [wrap_tool(self._steps, tool) for tool in await agent.get_mcp_tools(run_context)]

        require_no_skills(agent)
        durable = copy_agent(agent, partial(wrap_tool, self._steps))
        self._copies.append((agent, durable))
        durable.model = wrap_model(self._steps, agent.model)
        durable.handoffs = [self._wrap_handoff(handoff) for handoff in agent.handoffs]
        durable.get_mcp_tools = get_mcp_tools  # type: ignore[method-assign]
        return durable

    def find_copy(self, name: str) -> Agent[Any]:
        """Raises `LookupError` if no agent has this name."""
        return {durable.name: durable for _, durable in self._copies[::-1]}[name]

    def find(self, name: str) -> Agent[Any]:
        """Returns the agent with this name, or else the one that the run started with."""
        found = next((agent for agent, _ in self._copies if agent.name == name), None)
        if found is None:
            self._steps.warn(f"the saved result of a run names its first agent instead of `{name}`, which has gone")
        return found or self._copies[0][0]

    def _wrap_handoff(self, handoff: Agent[Any] | Handoff[Any, Any]) -> Agent[Any] | Handoff[Any, Any]:
        if isinstance(handoff, Agent):
            return self.wrap(handoff)

        # This lets `find` see the target without invoking the handoff, which may have effects.
        reference = getattr(handoff, "_agent_ref", None)
        if reference and isinstance(target := reference(), Agent):
            self.wrap(target)

        async def invoke(context: RunContextWrapper[Any], arguments: str) -> Agent[Any]:
            return self.wrap(await handoff.on_invoke_handoff(context, arguments))

        durable = copy.copy(handoff)
        durable.on_invoke_handoff = invoke
        return durable

    def close(self) -> None:
        """Turns the copies back into ordinary agents, so that a result's `last_agent` can start another run."""
        for original, durable in self._copies:
            durable.__dict__ = vars(copy_agent(original, lambda tool: tool))
