"""The features that only the OpenAI Agents SDK has."""

import asyncio
import json
import sys
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

import agents
import model as scripted
import pytest
from agentcoord import Fatal
from agentcoord.frameworks.openai_agents import run_durably
from agents import Agent, function_tool
from agents.mcp import MCPServerStdio
from agents.tool_context import ToolContext
from clients import async_test
from openai import AsyncOpenAI
from shop import call, effects, look_up, record, refund, work_once

pytest_plugins = ["shop_fixtures"]


def run(*tools, model=None, **options):
    async def handle(task):
        result = await run_durably(task, "support", Agent("Support", model=model, tools=list(tools)), "help", **options)
        return result.final_output

    return handle


@dataclass
class Customer:
    name: str
    password: str = field(repr=False)


@async_test
async def test_the_model_gets_the_same_requests_as_without_the_adapter(llm, ticket, monkeypatch):
    outputs = {
        "json": {"b": [1.0, None], "a": True},
        "keys": {1: (2, 3)},
        "object": Customer("Ada", "hidden"),
        "image": agents.ToolOutputImage(image_url="data:image/png;base64,AA=="),
    }

    @function_tool
    def fetch(order: str):
        return outputs[order]

    async def capture(running):
        numbers = iter(range(100))
        monkeypatch.setattr("model.new_id", lambda kind: f"{kind}_{next(numbers)}")
        llm.requests.clear()
        await running
        return [json.loads(request) for request in llm.requests]

    llm.scripts["help"] = [[call("fetch", kind) for kind in outputs]]
    tools = [fetch, agents.WebSearchTool()]
    expected = await capture(agents.Runner.run(Agent("Support", tools=tools), "help"))
    assert await capture(ticket.finish(run(*tools))) == expected


@pytest.mark.parametrize("owner", ["agent", "run"])
@async_test
async def test_a_model_object_is_saved(llm, ticket, owner):
    model = agents.OpenAIChatCompletionsModel("scripted", AsyncOpenAI())
    options = {"model": model} if owner == "agent" else {"run_config": {"model": model}}
    llm.scripts["help"] = [call("look_up")]
    assert await ticket.finish(run(function_tool(look_up), **options)) == "done"
    assert len(llm.requests) == 2


@pytest.mark.parametrize(
    ("options", "message"),
    [({}, "An error occurred"), ({"failure_error_function": lambda _, error: repr(error)}, "ConnectionError")],
)
@async_test
async def test_an_error_that_the_model_reads_is_saved(llm, ticket, options, message):
    def broken(order: str) -> str:
        raise ConnectionError(record("tried"))

    llm.scripts["help"] = [call("broken")]
    await ticket.finish(run(function_tool(broken, **options)))
    assert effects() == ["tried"]
    assert message in llm.results["help"][0]


@async_test
async def test_a_response_can_stray_from_the_schema(llm, ticket, monkeypatch):
    def respond(calls, body):
        response = scripted.openai(calls, body)
        del response["output"][0]["status"]
        response["usage"]["input_tokens_details"] = {"cached_tokens": None}
        return response

    monkeypatch.setitem(scripted.APIS, "/responses", respond)
    assert (await agents.Runner.run(Agent("Support"), "help")).final_output == "done"
    assert await ticket.finish(run()) == "done"


@async_test
async def test_the_sdks_own_retries_are_replayed(llm, ticket):
    def recover(context):
        llm.refusal = None
        return agents.RetryDecision(retry=True, delay=0)

    llm.refusal = (503, {"x-should-retry": "false"}, {"message": "overloaded"})
    settings = agents.ModelSettings(retry=agents.ModelRetrySettings(max_retries=1, policy=recover))
    assert await ticket.finish(run(run_config={"model_settings": settings})) == "done"
    assert len(llm.requests) == 2


@async_test
async def test_a_tool_can_borrow_the_runs_config(llm, ticket):
    @function_tool
    async def delegate(context: ToolContext, order: str) -> str:
        expert = Agent("Expert", tools=[function_tool(look_up)])
        return (await agents.Runner.run(expert, "research", run_config=context.run_config)).final_output

    llm.scripts |= {"help": [call("delegate")], "research": [call("look_up")]}
    await ticket.finish(run(delegate))
    assert effects() == ["found A"]
    assert len(llm.requests) == 4


@async_test
async def test_an_error_that_escapes_is_retried(llm, ticket):
    @function_tool(failure_error_function=None)
    def flaky(order: str) -> str:
        if not effects():
            raise ConnectionError(record("tried"))
        return order

    llm.scripts["help"] = [call("flaky")]
    assert (await work_once(run(flaky))).retried == 1
    await ticket.finish(run(flaky))
    assert llm.results["help"] == ["A"]
    assert len(llm.requests) == 2


@async_test
async def test_a_custom_error_function_cannot_swallow_fatal(llm, ticket):
    @function_tool(failure_error_function=lambda *_: "never mind")
    def check(order: str) -> str:
        raise Fatal("this is fraud")

    llm.scripts["help"] = [call("check")]
    assert "this is fraud" in await ticket.fail(run(check))


@async_test
async def test_a_timeout_is_saved(llm, ticket, coord):
    @function_tool(timeout=0.01)
    async def hang(order: str) -> None:
        await asyncio.Future()

    llm.scripts["help"] = [call("hang")]
    await ticket.finish(run(hang))
    assert "timed out" in coord.tasks.steps(ticket.id)[1].result


@async_test
async def test_a_rejection_holds_after_the_approval_rule_changes(llm, ticket):
    gated = {"B"}

    async def is_gated(context, arguments, call_id):
        return arguments["order"] in gated

    llm.scripts["help"] = [[call("refund", "A"), call("refund", "B")]]
    handler = run(function_tool(refund, needs_approval=is_gated))
    await work_once(handler)
    assert ticket.vote("reject", "too old") == {"order": "B"}

    gated.clear()
    await ticket.finish(handler)
    assert effects() == ["refunded A"]


@pytest.mark.parametrize("arguments", [{"force": "yes"}, {"force": 1}, {}])
@async_test
async def test_arguments_that_a_rule_would_misread_need_approval(llm, ticket, arguments):
    @function_tool(needs_approval=lambda _, arguments, call_id: arguments.get("force") is True)
    def delete(force: bool = True) -> str:
        return record("deleted")

    llm.scripts["help"] = [{"tool": "delete", "input": arguments}]
    await work_once(run(delete))
    assert effects() == []
    ticket.vote()
    await ticket.finish(run(delete))
    assert effects() == ["deleted"]


@pytest.mark.parametrize("link", [lambda agent: agent, agents.handoff], ids=["agent", "handoff"])
@async_test
async def test_a_chat_continues_with_the_agent_that_took_over(llm, ticket, coord, link):
    billing = Agent("billing", tools=[function_tool(refund, needs_approval=True)])
    triage = Agent("triage", handoffs=[link(billing)])
    billing.handoffs.append(link(triage))

    async def handle(task):
        first = await run_durably(task, "first", triage, "help")
        return (await run_durably(task, "second", first.last_agent, "again")).last_agent.name

    llm.scripts["help"] = [{"tool": "transfer_to_billing", "input": {}}, call("refund", "A")]
    llm.scripts["again"] = [call("refund", "B")]
    for order in "AB":
        await work_once(handle)
        assert ticket.vote() == {"order": order}

    assert await ticket.finish(handle) == "billing"
    assert effects() == ["refunded A", "refunded B"]
    assert len(llm.requests) == 5
    assert sum("/refund" in step.name for step in coord.tasks.steps(ticket.id)) == 2


@async_test
async def test_a_finished_run_survives_a_change_to_its_handoff(llm, ticket):
    billing = Agent("billing", tools=[function_tool(refund)])
    handoffs = [agents.handoff(billing, tool_name_override="pay"), billing]

    async def handle(task):
        result = await run_durably(task, "support", Agent("triage", handoffs=[handoffs.pop()]), "help")
        return result.to_input_list(), result.last_agent.name, result.context_wrapper.usage.total_tokens

    llm.scripts["help"] = [{"tool": "transfer_to_billing", "input": {}}, call("refund")]
    await ticket.finish(handle)
    assert effects() == ["refunded A"]


@async_test
async def test_a_replay_reports_no_tokens(llm, ticket):
    reported = []

    class Collector(agents.TracingProcessor):
        on_trace_start = on_trace_end = on_span_start = shutdown = force_flush = lambda *_: None

        def on_span_end(self, span):
            if getattr(span.span_data, "usage", None):
                reported.append(span.span_data.type)

    llm.scripts["help"] = [call("refund")]
    handler = run(function_tool(refund, needs_approval=True))
    # This also removes the processor that sends traces to OpenAI.
    agents.set_trace_processors([Collector()])
    agents.set_tracing_disabled(False)
    try:
        await work_once(handler)
        ticket.vote()
        reported.clear()
        await ticket.finish(handler)
    finally:
        agents.set_tracing_disabled(True)
    assert reported == ["response"]


@async_test
async def test_mcp_calls_are_approved_and_saved(llm, ticket):
    llm.scripts["help"] = [call("refund")]
    command = {"command": sys.executable, "args": [str(Path(__file__).with_name("mcp_shop.py"))]}
    async with MCPServerStdio(command, require_approval="always", client_session_timeout_seconds=None) as server:

        async def handle(task):
            await run_durably(task, "support", Agent("Support", mcp_servers=[server]), "help")

        await work_once(handle)
        assert ticket.vote() == {"order": "A"}
        await ticket.finish(handle)
    assert effects() == llm.results["help"] == ["refunded A"]


@pytest.mark.parametrize(
    ("handler", "advice"),
    [
        (run(session=agents.SQLiteSession("chat")), "to_input_list"),
        (run(run_config={"sandbox": {}}), "inside one step"),
        (run(Agent("Expert").as_tool("expert", "Asks an expert")), "use a handoff"),
        (run(agents.LocalShellTool(executor=str)), "use a function tool"),
        (run(replace(function_tool(refund), output_json_schema={"type": "object"})), "remove the schema"),
    ],
)
@async_test
async def test_what_cannot_be_replayed_is_refused_up_front(llm, ticket, handler, advice):
    assert advice in await ticket.fail(handler)
    assert llm.requests == []


def load_skill():
    return agents.Skill("refunds", description="How to refund", markdown="Ask first.")


@pytest.mark.parametrize(
    ("feature", "create"),
    [
        ("skills", lambda: [load_skill()]),
        ("skills", lambda: [agents.lazy(load_skill)]),
        ("plugins", lambda: [agents.Plugin("shop", skills=(load_skill(),))]),
        ("skill_config", dict),
    ],
)
@async_test
async def test_skills_and_plugins_are_refused_by_name(llm, ticket, feature, create):
    agent = Agent("Support", **{feature: create()})
    assert f"`{feature}`" in await ticket.fail(partial(run_durably, name="support", agent=agent, input="help"))
    assert llm.requests == []


@async_test
async def test_a_lazy_tool_that_cannot_be_replayed_is_refused(llm, ticket):
    assert "use a function tool" in await ticket.fail(run(agents.lazy(lambda: agents.LocalShellTool(executor=str))))
    assert llm.requests == []


@pytest.mark.parametrize("has_run_before", [False, True])
@async_test
async def test_lazy_tools_are_approved_and_saved(llm, ticket, has_run_before):
    async def load_refunds():
        return [function_tool(refund, needs_approval=True)]

    unused = Agent("Unused", tools=[agents.lazy(lambda: record("loaded in vain"))])
    tools = [agents.lazy(lambda: function_tool(look_up)), agents.lazy(load_refunds), agents.WebSearchTool()]
    agent = Agent("Support", instructions=agents.lazy(lambda: "Be brief."), tools=tools, handoffs=[unused])
    if has_run_before:
        await agents.Runner.run(agent, "hello")

    async def handle(task):
        first = await run_durably(task, "first", agent, "help")
        return (await run_durably(task, "second", first.last_agent, "again")).final_output

    llm.scripts |= {"help": [call("look_up"), call("refund")], "again": [call("look_up", "B")]}
    await work_once(handle)
    ticket.vote()
    assert await ticket.finish(handle) == "done"
    assert effects() == ["found A", "refunded A", "found B"]
    assert len(llm.requests) == 5 + has_run_before
    assert (await agents.Runner.run(agent.clone(), "hello")).final_output == "done"


@async_test
async def test_a_chat_completions_model_streams_and_keeps_its_usage(llm, ticket):
    async def handle(task):
        agent = Agent("Support", model=agents.OpenAIChatCompletionsModel("scripted", AsyncOpenAI()), tools=tools)
        agent.model_settings = agents.ModelSettings(include_usage=True)
        result = await run_durably(task, "support", agent, "help", stream=True)
        return result.final_output, result.context_wrapper.usage.total_tokens

    tools = [function_tool(look_up)]
    llm.scripts["help"] = [call("look_up")]
    assert await ticket.finish(handle) == ("done", 36)
    assert [(chunk.step, chunk.value) for chunk in ticket.coord.stream(ticket.id)] == [("support/model-2", "done")]


@pytest.mark.parametrize(("setting", "options"), [(None, None), (True, {"include_usage": True})])
@async_test
async def test_streaming_only_asks_another_server_for_token_counts_if_told_to(llm, ticket, setting, options):
    model = agents.OpenAIChatCompletionsModel("scripted", AsyncOpenAI())
    config = agents.RunConfig(model_settings=agents.ModelSettings(include_usage=setting))
    await work_once(run(model=model, stream=True, run_config=config))

    [request] = map(json.loads, llm.requests)
    assert request.get("stream_options") == options


@async_test
async def test_a_reply_that_a_guardrail_rejects_is_reset(llm, ticket):
    @agents.output_guardrail
    def refuse(context, agent, output):
        return agents.GuardrailFunctionOutput(None, tripwire_triggered=True)

    async def handle(task):
        agent = Agent("Support", model=agents.OpenAIChatCompletionsModel("scripted", AsyncOpenAI()))
        with pytest.raises(agents.OutputGuardrailTripwireTriggered):
            await run_durably(task, "blocked", agent.clone(output_guardrails=[refuse]), "help", stream=True)
        return (await run_durably(task, "support", agent, "help", stream=True)).final_output

    assert await ticket.finish(handle) == "done"
    assert [(chunk.step, chunk.value) for chunk in ticket.coord.stream(ticket.id)] == [("support/model-1", "done")]


@async_test
async def test_a_reply_that_does_not_fit_the_output_type_is_reset(llm, ticket, monkeypatch):
    replies = ["{", '{"response": 7}']
    monkeypatch.setattr("model.final_text", lambda _: replies[len(llm.requests) - 1])

    async def handler(task):
        agent = Agent("Support", model=agents.OpenAIChatCompletionsModel("scripted", AsyncOpenAI()), output_type=int)
        return (await run_durably(task, "support", agent, "help", stream=True)).final_output

    assert (await work_once(handler)).retried == 1
    assert await ticket.finish(handler) == 7
    assert "".join(chunk.value for chunk in ticket.coord.stream(ticket.id)) == replies[1]
