"""A provider or a guardrail decides whether and when an agent's task is retried."""

import time
from functools import partial

import agents
import pydantic_ai
import pytest
from agentcoord.frameworks.openai_agents import run_durably
from agentcoord.frameworks.pydantic_ai import Durable
from clients import async_test
from pydantic_ai.exceptions import ModelHTTPError
from pydantic_ai.models.fallback import FallbackModel
from pydantic_ai.models.function import FunctionModel
from shop import CHATS, answer_with, call, effects, refund, work_once

pytest_plugins = ["shop_fixtures"]

HOUR = 3600


def count_hours_to_retry(ticket):
    task = ticket.coord.tasks.get(ticket.id)
    assert task.status in ("pending", "scheduled"), task
    return round((task.scheduled_for.timestamp() - time.time()) / HOUR) if task.scheduled_for else 0


@pytest.mark.parametrize("stream", [False, True])
@pytest.mark.parametrize("framework", CHATS)
@async_test
async def test_a_request_that_the_provider_refuses_fails_the_task(framework, stream, llm, ticket):
    llm.refusal = (400, {}, {"message": "the prompt is too long"})
    assert "too long" in await ticket.fail(answer_with(CHATS[framework](), stream=stream))


@pytest.mark.parametrize("framework", CHATS)
@async_test
async def test_a_task_waits_as_long_as_the_provider_asks(framework, llm, ticket):
    llm.refusal = (429, {"retry-after": str(2 * HOUR)}, {"message": "slow down"})
    await work_once(answer_with(CHATS[framework]()))
    assert count_hours_to_retry(ticket) == 2


def ask(model):
    async def handle(task):
        await pydantic_ai.Agent(model).run("help", capabilities=[Durable(task, "support")])

    return handle


def failing(status, **details):
    def respond(_messages, _info):
        raise ModelHTTPError(status, "scripted", **details)

    return FunctionModel(respond)


@pytest.mark.parametrize(
    ("model", "hours"),
    [
        (failing(400, in_stream=True), 0),
        (failing(429, retry_after=HOUR), 1),
        (FallbackModel(failing(400), failing(429, retry_after=3 * HOUR), failing(429, retry_after=2 * HOUR)), 2),
    ],
    ids=["in a stream", "in the body", "the first fallback to recover"],
)
@async_test
async def test_pydantic_ais_own_details_count(ticket, model, hours):
    await work_once(ask(model))
    assert count_hours_to_retry(ticket) == hours


@async_test
async def test_a_request_that_every_fallback_refuses_fails_the_task(ticket):
    await ticket.fail(ask(FallbackModel(failing(400), failing(404))))


@async_test
async def test_a_content_filters_block_fails_the_task(ticket):
    model = FunctionModel(lambda *_: pydantic_ai.ModelResponse([], finish_reason="content_filter"))
    assert "ContentFilterError" in await ticket.fail(ask(model))


def guard(place):
    """Returns an agent whose guardrail only blocks it the first time, as one that asks a model might."""
    verdicts = [True]

    def check(*_):
        return agents.GuardrailFunctionOutput(None, tripwire_triggered=bool(verdicts and verdicts.pop()))

    def check_tool(_):
        verdict = agents.ToolGuardrailFunctionOutput
        return verdict.raise_exception() if check().tripwire_triggered else verdict.allow()

    tool = agents.function_tool(refund)
    agent = agents.Agent("Support", model="scripted", tools=[tool])
    match place:
        case "Input":
            agent.input_guardrails = [agents.InputGuardrail(check, run_in_parallel=False)]
        case "Output":
            agent.output_guardrails = [agents.OutputGuardrail(check)]
        case "ToolInput":
            tool.tool_input_guardrails = [agents.ToolInputGuardrail(check_tool)]
        case "ToolOutput":
            tool.tool_output_guardrails = [agents.ToolOutputGuardrail(check_tool)]
    return agent


PLACES = ["Input", "Output", "ToolInput", "ToolOutput"]


@pytest.mark.parametrize("place", PLACES)
@async_test
async def test_a_guardrails_block_fails_the_task(llm, ticket, place):
    llm.scripts["help"], agent = [call("refund")], guard(place)
    reason = await ticket.fail(partial(run_durably, name="support", agent=agent, input="help"))
    assert f"{place}GuardrailTripwireTriggered" in reason


@async_test
async def test_a_block_inside_an_ordinary_step_fails_the_task(ticket):
    async def run():
        return (await agents.Runner.run(guard("Input"), "help")).final_output

    async def handle(task):
        return await task.step("run", run)

    assert "InputGuardrailTripwireTriggered" in await ticket.fail(handle)


@pytest.mark.parametrize("place", PLACES)
@async_test
async def test_a_replay_does_not_overturn_a_block(llm, ticket, place):
    llm.scripts["help"], agent = [call("refund")], guard(place)

    async def handle(task):
        try:
            await run_durably(task, "support", agent, "help")
        except agents.AgentsException as error:
            block = error
        await task.approval("review", "Confirm the block")
        raise block

    await work_once(handle)
    ticket.vote()
    assert f"{place}GuardrailTripwireTriggered" in await ticket.fail(handle)
    assert effects() == ([] if place.endswith("Input") else ["refunded A"])
