"""A finished run returns its saved result at once, unless that would differ from what a replay returns."""

import asyncio
from dataclasses import replace

import agents
import pydantic_ai
import pytest
from agentcoord.frameworks.openai_agents import run_durably
from agentcoord.frameworks.pydantic_ai import Durable
from clients import async_test
from pydantic import BaseModel
from pydantic_ai.capabilities import Hooks, ProcessHistory
from pydantic_graph import End
from shop import CHATS, call, effects, look_up, record, refund, work_once

pytest_plugins = ["shop_fixtures"]


class Answer(BaseModel):
    text: str
    mood: str = "fine"


def count_prompts(chat, hook=None):
    """Returns a list that grows whenever the framework prepares a request, even for a saved reply."""
    prompts = []

    async def instruct(*_context):
        prompts.append(await hook() if hook else None)
        return "Be brief."

    if isinstance(chat.agent, agents.Agent):
        chat.agent.instructions = lambda context, agent: instruct()
    else:
        chat.agent.instructions(instruct)
    return prompts


@pytest.mark.parametrize("stream", [False, True])
@pytest.mark.parametrize("framework", CHATS)
@async_test
async def test_a_chat_only_runs_its_latest_turn(framework, stream, llm, ticket):
    llm.scripts["help"] = [call("look_up")]
    chat = CHATS[framework](look_up)
    prompts, histories = count_prompts(chat), []

    async def handle(task):
        history = []
        for number in range(3):
            _, history = await chat.ask(task, f"turn-{number}", "help", history, stream=stream)
            histories.append(history)
            await task.receive(f"next-{number}")

    for _ in range(4):
        await work_once(handle)
        if not ticket.coord.tasks.get(ticket.id).finished_at:
            ticket.coord.send_to_task(ticket.id, "more")

    assert ticket.outcome().is_completed
    assert len(prompts) == len(llm.requests)
    assert histories[-3:] == [histories[0], histories[2], histories[5]]
    assert not ticket.coord.tasks.get(ticket.id).warnings


@pytest.mark.parametrize("decision", ["approve", "reject"])
@pytest.mark.parametrize("framework", CHATS)
@async_test
async def test_the_approvals_of_a_skipped_run_count_as_reached(framework, decision, llm, ticket):
    llm.scripts["help"] = [call("refund")]
    chat = CHATS[framework](gated=[refund])
    prompts = count_prompts(chat)

    async def handle(task):
        await chat.ask(task, "support", "help")
        await task.receive("next")
        await task.step("close", record, "closed")

    await work_once(handle)
    ticket.vote(decision, "as agreed")
    await work_once(handle)
    prompts.clear()
    ticket.coord.send_to_task(ticket.id, "thanks")
    await work_once(handle)

    assert (ticket.outcome().is_completed, effects()[-1], prompts) == (True, "closed", [])


@pytest.mark.parametrize("framework", CHATS)
@async_test
async def test_concurrent_runs_are_skipped_in_the_order_in_which_they_finished(framework, llm, ticket):
    llm.scripts["slow"] = [call("wait")]
    has_finished, starts = asyncio.Event(), []

    async def wait(order: str) -> str:
        await has_finished.wait()
        return order

    chat = CHATS[framework](wait)
    prompts = count_prompts(chat)

    async def handle(task):
        starts.append(len(prompts))
        order = []

        async def ask(name):
            await chat.ask(task, name, name)
            order.append(await task.step(f"after-{name}", str, name))
            has_finished.set()

        await asyncio.gather(ask("slow"), ask("quick"))
        return order

    assert await ticket.finish(handle) == ["quick", "slow"]
    # A replay that stalls is restarted.
    assert starts == [0, len(prompts)]


@pytest.mark.parametrize("framework", CHATS)
@async_test
async def test_a_run_whose_hook_makes_steps_is_replayed(framework, ticket):
    async def handle(task):
        chat, checks = CHATS[framework](), []

        async def check():
            checks.append(await task.step(f"check-{len(checks)}", record, "checked"))

        count_prompts(chat, check)
        await chat.ask(task, "support", "help")
        return checks

    assert await ticket.finish(handle) == effects() == ["checked"]


@pytest.mark.parametrize("has_guardrail", [False, True])
@async_test
async def test_openais_result_comes_back_whole(has_guardrail, llm, ticket, monkeypatch):
    llm.scripts["help"] = [call("find")]
    monkeypatch.setattr("model.final_text", lambda _: '{"text": "done"}')

    def find(order: str) -> dict:
        """Finds an order."""
        return {"order": order}

    @agents.output_guardrail
    def check(_context, _agent, _output):
        return agents.GuardrailFunctionOutput("polite", tripwire_triggered=False)

    chat = CHATS["openai-agents"](find)
    chat.agent.output_type, chat.agent.output_guardrails = Answer, [check] if has_guardrail else []
    prompts = count_prompts(chat)

    async def handle(task):
        result = await run_durably(task, "support", chat.agent, "help")
        checks = [found.output.output_info for found in result.output_guardrail_results]
        return result.final_output, result.new_items, result.raw_responses, result.context_wrapper.usage, checks

    output, items, responses, _, checks = await ticket.finish(handle)
    assert (output, items[1].output, len(responses)) == (Answer(text="done"), {"order": "A"}, 2)
    assert (checks, len(prompts)) == ((["polite"], 4) if has_guardrail else ([], 2))


@async_test
async def test_a_hook_still_changes_the_result_of_a_skipped_run(ticket):
    async def shout(_ctx, *, result):
        return replace(result, output=f"{result.output}!")

    chat = CHATS["pydantic-ai"]()
    prompts = count_prompts(chat)

    async def handle(task):
        capabilities = [Hooks(after_run=shout), Durable(task, "support")]
        result = await chat.agent.run("help", metadata={"shop": 7}, capabilities=capabilities)
        return result.output, result.metadata, result.usage

    output, metadata, _ = await ticket.finish(handle)
    assert (output.count("!"), metadata, len(prompts)) == (1, {"shop": 7}, 1)


@async_test
async def test_a_history_that_a_processor_has_shortened_stays_short(ticket):
    agent = pydantic_ai.Agent("openai:scripted", capabilities=[ProcessHistory(lambda messages: messages[-1:])])

    async def handle(task):
        history = []
        for name in ("first", "second"):
            history = (
                await agent.run(name, message_history=history, capabilities=[Durable(task, name)])
            ).all_messages()
        return len(history)

    assert await ticket.finish(handle) == 2


@async_test
async def test_a_chat_with_structured_output_keeps_its_transcript(ticket):
    """Each turn ends with a tool's result, which Pydantic AI later merges with the next prompt."""
    chat = CHATS["pydantic-ai"]()
    chat.agent = pydantic_ai.Agent("test", output_type=Answer)
    prompts = count_prompts(chat)

    async def handle(task):
        history = []
        for number in range(4):
            _, history = await chat.ask(task, f"turn-{number}", "help", history)
        return history

    await ticket.finish(handle)
    assert len(prompts) == 4


async def advance_by_hand(agent, durable):
    async with agent.iter("help", capabilities=[durable]) as run:
        node = run.next_node
        while not isinstance(node, End):
            node = await run.next(node)
        return node.data.output, len(run.all_messages())


async def read_text(agent, durable):
    async with agent.run_stream("help", capabilities=[durable]) as stream:
        return "".join([text async for text in stream.stream_text(delta=True)]), len(stream.all_messages())


async def count_events(agent, durable):
    async with agent.run_stream_events("help", capabilities=[durable]) as events:
        return len([event async for event in events if isinstance(event, pydantic_ai.PartStartEvent)])


@pytest.mark.parametrize(("drive", "stream"), [(advance_by_hand, False), (read_text, True), (count_events, False)])
@async_test
async def test_a_caller_that_drives_the_run_gets_the_same_answer(drive, stream, ticket):
    agent = pydantic_ai.Agent("openai:scripted")
    assert await ticket.finish(lambda task: drive(agent, Durable(task, "support", stream=stream)))
