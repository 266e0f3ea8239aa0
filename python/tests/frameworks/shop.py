"""A support agent on either framework, with a scripted model and a real worker.

As a program, this is a worker that kills itself in its first refund: `python shop.py FRAMEWORK`.
"""

import asyncio
import os
import signal
import sys
from pathlib import Path

import agents
import pydantic_ai
from agentcoord import aio
from agentcoord.frameworks.openai_agents import run_durably
from agentcoord.frameworks.pydantic_ai import Durable

agents.set_tracing_disabled(True)


class PydanticChat:
    def __init__(self, *tools, gated=()):
        tools = [pydantic_ai.Tool(tool, requires_approval=tool in gated) for tool in [*tools, *gated]]
        self.agent = pydantic_ai.Agent("openai:scripted", tools=tools)

    async def ask(self, task, name, prompt, history=(), **options):
        result = await self.agent.run(prompt, message_history=history, capabilities=[Durable(task, name, **options)])
        return result.output, result.all_messages()


class OpenAIChat:
    def __init__(self, *tools, gated=()):
        tools = [agents.function_tool(tool, needs_approval=tool in gated) for tool in [*tools, *gated]]
        self.agent = agents.Agent("Support", model="scripted", tools=tools)

    async def ask(self, task, name, prompt, history=(), **options):
        result = await run_durably(task, name, self.agent, [*history, {"role": "user", "content": prompt}], **options)
        return result.final_output, result.to_input_list()


CHATS = {"pydantic-ai": PydanticChat, "openai-agents": OpenAIChat}


def call(tool, order="A"):
    return {"tool": tool, "input": {"order": order}}


def record(effect):
    with open("effects", "a") as file:
        file.write(f"{effect}\n")
    return effect


def effects():
    return Path("effects").read_text().splitlines() if Path("effects").exists() else []


def look_up(order: str) -> str:
    return record(f"found {order}")


async def refund(order: str) -> str:
    return record(f"refunded {order}")


def answer_with(chat, **options):
    async def handle(task):
        output, _ = await chat.ask(task, "support", task.title, **options)
        return output

    return handle


async def work_once(handler):
    async with aio.CoordinationClient.session("worker") as coord:
        return await coord.work(handler, limit=1)


class Ticket:
    """A task whose handler the test runs one time after another."""

    def __init__(self, coord):
        self.coord = coord
        self.id = coord.create_task("help", max_attempts=3, backoff=0.001)

    def outcome(self):
        assert self.coord.tasks.get(self.id).finished_at
        return self.coord.wait_task(self.id)

    def vote(self, decision="approve", note=None):
        """Decides the only open request, and returns its payload."""
        [request] = self.coord.approvals.list(status="pending")
        self.coord.approvals.vote(request.id, decision, by="ada", note=note)
        return self.coord.approvals.get(request.id).payload

    async def finish(self, handler):
        """Runs a handler, replays it, and returns the result that both runs must agree on."""
        results = []

        async def handle(task):
            results.append(await handler(task))
            await task.approval("replay", "Run the handler again")

        await work_once(handle)
        assert results, self.coord.tasks.get(self.id)
        self.vote()
        await work_once(handle)
        self.outcome().result()
        assert results[0] == results[1]
        return results[0]

    async def fail(self, handler):
        """Runs a handler that must fail without a retry, and returns the reason."""
        assert (await work_once(handler)).failed == 1
        return self.outcome().reason


def main(framework):
    def refund(order: str) -> None:
        record("killed")
        os.kill(os.getpid(), signal.SIGKILL)

    asyncio.run(work_once(answer_with(CHATS[framework](look_up, refund))))


if __name__ == "__main__":
    main(sys.argv[1])
