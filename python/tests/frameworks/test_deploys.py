"""A deploy changes an agent while its task waits, and nothing that the agent has done is repeated."""

import json
from dataclasses import dataclass, replace
from functools import partial

import agents
import pydantic_ai
import pytest
from agentcoord.frameworks.openai_agents import run_durably
from agentcoord.frameworks.pydantic_ai import Durable
from clients import async_test
from pydantic import BaseModel, create_model
from shop import CHATS, call, effects, look_up, record, refund, work_once

pytest_plugins = ["shop_fixtures"]

Answer = create_model("Answer", text=str)


def ship(order: str) -> str:
    return record(f"shipped {order}")


async def refund_with_reason(order: str, reason: str) -> str:
    return await refund(order)


async def refund_with_note(order: str, note: str = "") -> str:
    return await refund(order)


async def ignore_events(_ctx, events):
    async for _ in events:
        pass


@dataclass
class Release:
    """One version of an agent that refunds an order, and then ships another, which needs approval."""

    framework: str
    refunds: tuple = (("refund", refund),)
    shipping: str = "ship"
    gated: tuple = ("ship",)
    model: str = "scripted"
    instructions: str = "Be brief."
    output: type = Answer
    max_turns: int = 10
    is_streamed: bool = False

    async def handle(self, task):
        return (await self.ask(task, "support", []))[0]

    async def ask(self, task, name, history):
        """Returns the output's text, and the history."""
        tools = [*self.refunds, (self.shipping, ship)]
        ask = self.ask_pydantic_ai if self.framework == "pydantic-ai" else self.ask_openai
        output, history = await ask(task, name, history, tools)
        return json.loads(output)["text"] if isinstance(output, str) else output.text, history

    async def ask_pydantic_ai(self, task, name, history, tools):
        agent = pydantic_ai.Agent(
            f"openai-chat:{self.model}",
            instructions=self.instructions,
            tools=[pydantic_ai.Tool(tool, name=name, requires_approval=name in self.gated) for name, tool in tools],
            output_type=pydantic_ai.PromptedOutput(self.output) if issubclass(self.output, BaseModel) else str,
        )
        durable = Durable(task, name, event_stream_handler=ignore_events if self.is_streamed else None)
        limits = pydantic_ai.UsageLimits(request_limit=self.max_turns)
        result = await agent.run("help", message_history=history, usage_limits=limits, capabilities=[durable])
        return result.output, result.all_messages()

    async def ask_openai(self, task, name, history, tools):
        agent = agents.Agent(
            "Support",
            model=self.model,
            instructions=self.instructions,
            tools=[
                agents.function_tool(tool, name_override=name, needs_approval=name in self.gated)
                for name, tool in tools
            ],
            output_type=self.output,
        )
        prompt = [*history, {"role": "user", "content": "help"}]
        result = await run_durably(task, name, agent, prompt, max_turns=self.max_turns)
        return result.final_output, result.to_input_list()


# Each change is the difference from the usual agent before the deploy, and after it.
CHANGES = {
    "renames a tool": ({}, {"refunds": (("pay_back", refund),)}),
    "removes a tool": ({}, {"refunds": ()}),
    "adds a tool": ({}, {"refunds": (("refund", refund), ("look_up", look_up))}),
    "adds a required argument": ({}, {"refunds": (("refund", refund_with_reason),)}),
    "adds an optional argument": ({}, {"refunds": (("refund", refund_with_note),)}),
    "requires approval": ({}, {"gated": ("refund", "ship")}),
    "stops requiring approval": ({}, {"gated": ()}),
    "switches the model": ({}, {"model": "other"}),
    "rewrites the instructions": ({}, {"instructions": "Be thorough."}),
    "adds an optional output field": ({}, {"output": create_model("Answer", text=str, mood=(str, ""))}),
    "adds a required output field": ({}, {"output": create_model("Answer", text=str, mood=str)}),
    "returns text": ({}, {"output": str}),
    "lowers the limit": ({}, {"max_turns": 1}),
    "turns streaming on": ({}, {"is_streamed": True}),
    "turns streaming off": ({"is_streamed": True}, {}),
}
CASES = [(name, change) for name in CHATS for change in CHANGES if "streaming" not in change or name == "pydantic-ai"]

# These stop a run in progress. OpenAI's SDK only validates a tool's arguments inside the step.
STOPPING = {
    "pydantic-ai": {"renames a tool", "removes a tool", "adds a required argument", "lowers the limit"},
    "openai-agents": {"renames a tool", "removes a tool", "lowers the limit"},
}


@pytest.fixture
def script(llm, monkeypatch):
    llm.scripts["help"] = [call("refund"), call("ship", "B")]
    monkeypatch.setattr(
        "model.final_text",
        lambda body: '{"text": "done", "mood": "fine"}' if "mood" in json.dumps(body) else '{"text": "done"}',
    )


async def work_until_idle(ticket, handler):
    while not ticket.coord.tasks.get(ticket.id).finished_at:
        await work_once(handler)
    return ticket.coord.tasks.get(ticket.id)


@pytest.mark.parametrize(("framework", "change"), CASES)
@async_test
async def test_a_finished_turn_keeps_its_history(framework, change, llm, ticket, script):
    before, after = (Release(framework, **difference) for difference in CHANGES[change])
    releases = [before]

    async def chat(task):
        first, history = await releases[-1].ask(task, "turn-1", [])
        await task.receive("next")
        return [first, (await releases[-1].ask(task, "turn-2", history))[0]]

    await work_once(chat)
    ticket.vote()
    await work_once(chat)
    releases.append(after)
    ticket.coord.send_to_task(ticket.id, "thanks")
    await work_once(chat)

    assert ticket.outcome().result() == ["done", "done"]
    assert effects() == ["refunded A", "shipped B"]
    assert llm.results["help"] == ["refunded A", "shipped B"]
    assert len(llm.requests) == 4


@pytest.mark.parametrize(("framework", "change"), CASES)
@async_test
async def test_a_waiting_run_continues_or_stops_until_the_change_is_undone(framework, change, llm, ticket, script):
    before, after = (Release(framework, **difference) for difference in CHANGES[change])

    await work_once(before.handle)
    ticket.vote()
    task = await work_until_idle(ticket, after.handle)

    assert task.status == ("failed" if change in STOPPING[framework] else "completed"), task.error
    if task.status == "failed":
        assert "Restore the tool or setting" in task.error
        assert (effects(), len(llm.requests)) == (["refunded A"], 2)
        ticket.coord.retry_task(ticket.id)
        await work_once(before.handle)

    assert ticket.outcome().result() == "done"
    assert effects() == ["refunded A", "shipped B"]
    assert len(llm.requests) == 3


@pytest.mark.parametrize("change", [{"max_turns": 10}, {"refunds": ()}])
@pytest.mark.parametrize("framework", CHATS)
@async_test
async def test_a_turn_whose_error_was_caught_keeps_that_error(framework, change, llm, ticket, script):
    limited = Release(framework, max_turns=1)
    releases = [replace(limited, **change), limited, limited]

    async def chat(task):
        with pytest.raises((pydantic_ai.UsageLimitExceeded, agents.MaxTurnsExceeded)):
            await releases.pop().ask(task, "turn-1", [])
        return [await task.receive("first"), await task.receive("second")]

    for message in "AB":
        await work_once(chat)
        ticket.coord.send_to_task(ticket.id, message)
    await work_once(chat)

    assert ticket.outcome().result() == ["A", "B"]
    assert (effects(), len(llm.requests)) == (["refunded A"], 1)


@pytest.mark.parametrize("change", [{"gated": ()}, {"gated": (), "shipping": "send"}, {"shipping": "send"}])
@pytest.mark.parametrize("framework", CHATS)
@async_test
async def test_a_rejected_call_stays_rejected(framework, change, ticket, script):
    release = Release(framework)
    await work_once(release.handle)
    ticket.vote("reject", "not this one")

    reason = await ticket.fail(replace(release, **change).handle)
    assert "--from-step support/approve-ship-" in reason
    assert effects() == ["refunded A"]


@pytest.mark.parametrize("framework", CHATS)
@async_test
async def test_a_rejected_reply_is_asked_for_again_unless_the_handler_has_moved_on(framework, llm, ticket, monkeypatch):
    replies = ["{"] * (4 if framework == "pydantic-ai" else 2) + ['{"text": "done"}']
    monkeypatch.setattr("model.final_text", lambda _: replies[len(llm.requests) - 1])
    release = Release(framework)

    async def handle(task):
        with pytest.raises((pydantic_ai.UnexpectedModelBehavior, agents.ModelBehaviorError)):
            await release.ask(task, "caught", [])
        await task.step("apologize", record, "apologized")
        return (await release.ask(task, "escapes", []))[0]

    assert (await work_once(handle)).retried == 1
    assert await ticket.finish(handle) == "done"
    assert len(llm.requests) == len(replies)


@pytest.mark.parametrize("framework", CHATS)
@async_test
async def test_rejected_replies_use_up_attempts(framework, llm, ticket):
    task = await work_until_idle(ticket, Release(framework).handle)
    assert (task.status, len(llm.requests)) == ("dead", 4 if framework == "pydantic-ai" else 3)


@async_test
async def test_a_step_inside_a_finished_run_is_not_taken_for_a_renamed_one(ticket, script):
    async def handle(task, max_turns):
        agent = pydantic_ai.Agent("openai-chat:scripted", tools=[refund, ship])

        @agent.output_validator
        async def audit(output: str) -> str:
            await task.step("audit", record, "audited")
            return output

        limits = pydantic_ai.UsageLimits(request_limit=max_turns)
        await agent.run("help", usage_limits=limits, capabilities=[Durable(task, "support")])
        await task.approval("close", "Close the ticket")
        await task.step("audit-again", record, "audited")

    await work_once(partial(handle, max_turns=10))
    ticket.vote()
    await work_once(partial(handle, max_turns=1))
    assert (ticket.outcome().is_completed, effects().count("audited")) == (True, 2)
