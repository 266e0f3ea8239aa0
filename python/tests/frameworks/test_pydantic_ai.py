"""The features that only Pydantic AI has."""

from pathlib import Path

import pytest
from agentcoord import Fatal
from agentcoord.frameworks.pydantic_ai import Durable
from clients import async_test
from opentelemetry.sdk.metrics import MeterProvider
from opentelemetry.sdk.metrics.export import InMemoryMetricReader
from opentelemetry.sdk.trace import TracerProvider
from pydantic import BaseModel
from pydantic_ai import Agent, ApprovalRequired, FunctionToolset, ModelRetry, RunContext, Tool, UsageLimits, UserError
from pydantic_ai.capabilities import Hooks, Instrumentation, LocalWorkspace, ModelFallback
from pydantic_ai.exceptions import RetryModelRequest, UnexpectedModelBehavior, UsageLimitExceeded
from pydantic_ai.mcp import MCPToolset
from pydantic_ai.messages import ModelMessage
from pydantic_ai.models.function import FunctionModel
from pydantic_ai.models.instrumented import InstrumentationSettings
from shop import call, effects, look_up, record, refund, work_once

pytest_plugins = ["shop_fixtures"]

MODEL = "openai-chat:scripted"


def run(agent, **options):
    async def handle(task):
        result = await agent.run("help", capabilities=[Durable(task, "support")], **options)
        return result.output

    return handle


@async_test
async def test_a_tools_error_is_retried_and_model_retry_is_saved(llm, ticket):
    def flaky(order: str) -> str:
        record("tried")
        raise ConnectionError if len(effects()) == 1 else ModelRetry("no such order")

    llm.scripts["help"] = [call("flaky")]
    handler = run(Agent(MODEL, tools=[flaky]))
    assert (await work_once(handler)).retried == 1

    await ticket.finish(handler)
    assert effects() == ["tried", "tried"]
    assert "no such order" in llm.results["help"][0]
    assert len(llm.requests) == 2


@async_test
async def test_a_tools_error_that_a_hook_handles_is_replayed(llm, ticket):
    def broken(order: str) -> str:
        raise ConnectionError(record("tried"))

    llm.scripts["help"] = [call("broken")]
    hooks = Hooks(tool_execute_error=lambda ctx, error, **_: repr(error))
    await ticket.finish(run(Agent(MODEL, tools=[broken], capabilities=[hooks])))
    assert effects() == ["tried"]


@async_test
async def test_a_fallback_after_a_rate_limit_is_replayed(llm, ticket):
    def limit_first_request(ctx, request):
        llm.refusal = None if llm.requests else (429, {"x-should-retry": "false"}, {"message": "slow down"})
        return request

    capabilities = [ModelFallback("openai-chat:other"), Hooks(prepare_model_request=limit_first_request)]
    assert await ticket.finish(run(Agent(MODEL, capabilities=capabilities))) == "done"
    assert len(llm.requests) == 2


@async_test
async def test_a_tool_can_ask_for_approval_and_continue_on_another_model(llm, ticket):
    def pay(ctx: RunContext, order: str) -> str:
        if not ctx.tool_call_approved:
            raise ApprovalRequired
        return record(ctx.run_id)

    llm.scripts["help"] = [call("pay")]
    await work_once(run(Agent(MODEL, tools=[pay])))
    ticket.vote()
    await ticket.finish(run(Agent("openai-chat:other", tools=[pay])))
    assert effects() == [f"{ticket.id}/support"]
    assert len(llm.requests) == 2


@async_test
async def test_a_tool_outside_a_step_can_wait(llm, ticket):
    async def handle(task):
        async def escalate(order: str) -> str:
            return (await task.approval("escalate", "Escalate the order", payload=order)).status

        return await run(Agent(MODEL, tools=[Tool(escalate, durable=False)]))(task)

    llm.scripts["help"] = [call("escalate")]
    await work_once(handle)
    ticket.vote()
    await ticket.finish(handle)
    assert llm.results["help"] == ["approved"]


@async_test
async def test_structured_output_keeps_its_type(llm, ticket):
    class Claim(BaseModel):
        order: str

    llm.scripts["help"] = [call("final_result")]
    assert await ticket.finish(run(Agent(MODEL, output_type=Claim))) == Claim(order="A")


@async_test
async def test_a_stream_is_replayed(llm, ticket):
    agent = Agent(MODEL, tools=[Tool(refund, requires_approval=True)])

    async def handle(task):
        async with agent.run_stream("help", capabilities=[Durable(task, "support")]) as stream:
            return [text async for text in stream.stream_text()]

    llm.scripts["help"] = [call("refund")]
    await work_once(handle)
    ticket.vote()
    assert await ticket.finish(handle) == ["done"]
    assert effects() == ["refunded A"]
    assert len(llm.requests) == 2


@pytest.mark.parametrize("stream", [False, True])
@async_test
async def test_live_events_are_not_replayed(llm, ticket, stream):
    seen = []

    async def show(ctx, events):
        seen.extend([event.event_kind async for event in events])

    async def handle(task):
        durable = Durable(task, "support", stream=stream, event_stream_handler=show)
        await Agent(MODEL, tools=[look_up]).run("help", capabilities=[durable])
        return list(seen)

    llm.scripts["help"] = [[call("look_up", "A"), call("look_up", "B")]]
    assert {"part_start", "function_tool_result"} <= set(await ticket.finish(handle))


@async_test
async def test_mcp_calls_are_saved(llm, ticket):
    llm.scripts["help"] = [call("refund")]
    await ticket.finish(run(Agent(MODEL, toolsets=[MCPToolset(Path(__file__).with_name("mcp_shop.py"), id="shop")])))
    assert effects() == ["refunded A"]
    assert Path("starts").read_text() == "started\n"


@async_test
async def test_a_toolset_for_one_run_is_refused(ticket):
    async def handle(task):
        with pytest.raises(UserError, match="agent constructor"):
            await run(Agent(MODEL), toolsets=[FunctionToolset([refund], id="late")])(task)

    await ticket.finish(handle)


@async_test
async def test_a_result_that_cannot_be_saved_is_fatal_and_its_tool_is_not_repeated(llm, ticket, coord):
    llm.scripts["help"] = [call("odd")]
    handler = run(Agent(MODEL, tools=[Tool(lambda order: record(order) and object(), name="odd")]))
    for _ in range(2):
        assert "JSON" in await ticket.fail(handler)
        coord.retry_task(ticket.id)
    assert effects() == ["A"]


class Receipt(BaseModel):
    order: str


def file_claim(order: str) -> Receipt:
    return Receipt(order=record(order))


def file_untyped_claim(order: str):
    return file_claim(order)


def file_known_claim(order: str) -> Receipt:
    if order == "A":
        raise ModelRetry(record("unknown"))
    return file_claim(order)


@pytest.mark.parametrize("function", [file_claim, file_untyped_claim, file_known_claim])
@async_test
async def test_a_finished_run_skips_its_output_function(llm, ticket, function):
    llm.scripts["help"] = [call("final_result", "A"), call("final_result", "B")]
    receipt = await ticket.finish(run(Agent(MODEL), output_type=function))
    assert isinstance(receipt, Receipt)
    assert effects() == (["unknown", "B"] if function is file_known_claim else ["A"])


@async_test
async def test_an_output_that_cannot_be_stored_is_made_again_with_a_warning(llm, ticket, coord):
    llm.scripts["help"] = [call("final_result")]

    def look(order: str):
        return record

    assert await ticket.finish(run(Agent(MODEL, output_type=look))) is record
    assert "calls the output function `look` again" in coord.tasks.get(ticket.id).warnings[0]


@async_test
async def test_a_retry_stays_within_the_usage_limit(llm, ticket):
    async def research(ctx: RunContext, order: str) -> str:
        return (await Agent(MODEL).run("read", usage=ctx.usage)).output

    llm.scripts["help"] = [call("research")] * 5
    handler = run(Agent(MODEL, tools=[research]), usage_limits=UsageLimits(request_limit=4))
    for _ in range(2):
        assert "UsageLimitExceeded" in await ticket.fail(handler)
        assert len(llm.requests) == 4
        ticket.coord.retry_task(ticket.id)


@async_test
async def test_a_replay_reports_no_tokens(llm, ticket):
    reader = InMemoryMetricReader()
    settings = InstrumentationSettings(tracer_provider=TracerProvider(), meter_provider=MeterProvider([reader]))
    await ticket.finish(run(Agent("openai:scripted", capabilities=[Instrumentation(settings)])))

    [scope] = reader.get_metrics_data().resource_metrics[0].scope_metrics
    [tokens] = [metric for metric in scope.metrics if "token.usage" in metric.name]
    assert [point.sum for point in tokens.data.data_points] == [9, 9]


@pytest.mark.parametrize("change", [{"tools": []}, {"output_type": Receipt}])
@async_test
async def test_a_finished_stream_survives_a_deploy(llm, ticket, change):
    changes = [change, {}]

    async def handle(task):
        agent = Agent(MODEL, **{"tools": [refund], **changes.pop()})
        async with agent.run_stream("help", capabilities=[Durable(task, "support")]) as stream:
            output = await stream.get_output()
        return output, stream.all_messages()[2].parts[0].content

    llm.scripts["help"] = [call("refund")]
    assert await ticket.finish(handle) == ("done", "refunded A")
    assert len(llm.requests) == 2


@async_test
async def test_two_runs_cannot_share_a_capability(ticket):
    async def handle(task):
        durable = Durable(task, "support")
        for _ in range(2):
            await Agent(MODEL).run("help", capabilities=[durable])

    assert "give each run its own" in await ticket.fail(handle)


@pytest.mark.parametrize("rejecter", ["validator", "hook", "second attempt"])
@async_test
async def test_a_rejected_reply_is_reset_once(ticket, rejecter):
    replies = iter([["Go ", "away"], ["Good ", "day"]])
    cursors = []

    async def reply(messages, info):
        for word in next(replies):
            yield word

    def require_manners(text: str) -> str:
        if "away" in text:
            raise RetryModelRequest() if rejecter == "second attempt" else ModelRetry("Be polite")
        return text

    def check(ctx, *, response, **_):
        # A reader that starts after the reset would never see the rejected text.
        if not cursors:
            cursors.append(next(ticket.coord.stream(ticket.id)).cursor)
        if rejecter != "validator":
            require_manners(response.text)
        return response

    agent = Agent(FunctionModel(stream_function=reply), capabilities=[Hooks(after_model_request=check)])
    agent.output_validator(require_manners)

    async def handle(task):
        return (await agent.run("help", capabilities=[Durable(task, "support", stream=True)])).output

    assert await ticket.finish(handle) == "Good day"
    chunks = ticket.coord.stream(ticket.id, after=cursors[0])
    assert [(chunk.kind, chunk.step, chunk.value) for chunk in chunks] == [
        ("reset", "support/model-stream-1", None),
        ("value", "support/model-stream-2", "Good "),
        ("value", "support/model-stream-2", "day"),
    ]


@async_test
async def test_a_command_that_times_out_fails_the_task_and_is_not_repeated(llm, ticket, tmp_path):
    async def send(ctx: RunContext, order: str) -> None:
        record("sent")
        await ctx.workspace.run(["sleep", "60"], timeout=0.1)

    llm.scripts["help"] = [call("send")]
    agent = Agent(MODEL, tools=[send], capabilities=[LocalWorkspace(str(tmp_path))])
    assert "WorkspaceTimeoutError" in await ticket.fail(run(agent))
    assert effects() == ["sent"]


@async_test
async def test_a_tool_that_is_out_of_retries_fails_the_task(llm, ticket):
    def find(order: str) -> str:
        raise ModelRetry("no such order")

    llm.scripts["help"] = [call("find"), call("find")]
    assert "ToolRetriesExceeded" in await ticket.fail(run(Agent(MODEL, tools=[find])))


@async_test
async def test_a_handler_can_still_catch_a_permanent_error(llm, ticket):
    llm.scripts["help"] = [call("look_up")]
    over_limit = run(Agent(MODEL, tools=[look_up]), usage_limits=UsageLimits(request_limit=1))

    async def handle(task):
        try:
            return await over_limit(task)
        except UsageLimitExceeded:
            return "too long"

    assert await ticket.finish(handle) == "too long"


@async_test
async def test_a_section_can_return_a_runs_messages(llm, ticket):
    async def ask(task) -> list[ModelMessage]:
        result = await Agent(MODEL, tools=[look_up]).run("help", capabilities=[Durable(task, "support")])
        return result.all_messages()

    llm.scripts["help"] = [call("look_up")]
    messages = await ticket.finish(lambda task: task.section("turn", ask, task))
    assert messages[-1].text == "done"


@async_test
async def test_a_retry_resets_what_was_streamed_before_a_rejected_reply(ticket):
    greetings = ["Hi", "Hello"]

    async def reply(messages, info):
        yield "not a number"

    async def handle(task):
        await task.step("greet", lambda: task.emit(greetings.pop(0)))
        if greetings:
            agent = Agent(FunctionModel(stream_function=reply), output_type=int, retries=0)
            with pytest.raises(UnexpectedModelBehavior):
                await agent.run("help", capabilities=[Durable(task, "support", stream=True)])
            raise Fatal("no answer")

    await ticket.fail(handle)
    ticket.coord.retry_task(ticket.id, from_step="greet")
    await work_once(handle)
    assert [chunk.value for chunk in ticket.coord.stream(ticket.id)] == ["Hello"]
