"""A run of each adapter that has ended under a release, in a task that then waits for a message.

At `finish`, the agents have lost the tool that they called, so they can't be replayed and return their saved outputs.
Only an output's shape says that its `note` wasn't set. Each output is printed with the fields that were.
"""

import asyncio
import os
import sys

import agents
import pydantic_ai
from agentcoord import aio
from agentcoord.frameworks.openai_agents import run_durably
from agentcoord.frameworks.pydantic_ai import Durable
from pydantic import BaseModel

PHASE = sys.argv[1]


class Verdict(BaseModel):
    refund: int
    note: str = ""


def look_up(order: str) -> str:
    return f"found {order}"


TOOLS = [look_up] if PHASE == "start" else []


async def run_pydantic_ai(task: aio.Task) -> object:
    agent = pydantic_ai.Agent("openai:scripted", tools=TOOLS, output_type=pydantic_ai.PromptedOutput(Verdict))
    result = await agent.run(task.title, capabilities=[Durable(task, "support")])
    return result.output


async def run_openai_agents(task: aio.Task) -> object:
    tools = [agents.function_tool(tool) for tool in TOOLS]
    agent = agents.Agent("Support", model="scripted", tools=[*tools], output_type=Verdict)
    result = await run_durably(task, "support", agent, task.title)
    return result.final_output


RUNS = {"pydantic-ai": run_pydantic_ai, "openai-agents": run_openai_agents}


def serve_model() -> None:
    import model  # type: ignore[import-not-found]

    model.final_text = lambda _: '{"refund": 20}'
    server = model.serve(0)
    for name in RUNS:
        server.scripts[name] = [{"tool": "look_up", "input": {"order": name}}]
    os.environ.update(OPENAI_BASE_URL=f"http://127.0.0.1:{server.server_port}/v1", OPENAI_API_KEY="test")


async def handle(task: aio.Task) -> None:
    verdict = await RUNS[task.title](task)
    assert isinstance(verdict, Verdict)
    print(task.title, verdict.model_dump_json(exclude_unset=True), flush=True)
    await task.receive("close")


async def main() -> None:
    async with aio.CoordinationClient.session("worker") as coord:
        if PHASE == "start":
            serve_model()
            for name in RUNS:
                await coord.create_task(name, max_attempts=1)

        worked = await coord.work(handle, limit=len(RUNS))
        assert worked.failed == 0


agents.set_tracing_disabled(True)
asyncio.run(main())
