"""A run of each adapter, which a release starts and a later version finishes.

`start` leaves both waiting for the approval of a refund, after they've looked up the order. It serves the scripted
model of `xtask/agents` itself, whereas `finish` uses the one at `OPENAI_BASE_URL`. Each tool call is printed.
"""

import asyncio
import os
import sys
from datetime import timedelta

import agents
import pydantic_ai
from agentcoord import aio
from agentcoord.frameworks.openai_agents import run_durably
from agentcoord.frameworks.pydantic_ai import Durable

PHASE = sys.argv[1]
# The longest duration that's allowed, because the recorded requests have to stay open.
TEN_YEARS = timedelta(days=3650)


def look_up(order: str) -> str:
    print(f"found {order}", flush=True)
    return f"found at {PHASE}"


def refund(order: str) -> str:
    print(f"refunded {order}", flush=True)
    return f"refunded at {PHASE}"


async def run_pydantic_ai(task: aio.Task) -> str:
    tools = [pydantic_ai.Tool(look_up), pydantic_ai.Tool(refund, requires_approval=True)]
    agent = pydantic_ai.Agent("openai:scripted", tools=tools)
    result = await agent.run(task.title, capabilities=[Durable(task, "support", approval_expires_in=TEN_YEARS)])
    return result.output


async def run_openai_agents(task: aio.Task) -> str:
    # The decision of a rule is saved too, unlike `needs_approval=True`.
    async def needs_approval(*_: object) -> bool:
        print("checked the rule", flush=True)
        return True

    tools = [agents.function_tool(look_up), agents.function_tool(refund, needs_approval=needs_approval)]
    agent = agents.Agent("Support", model="scripted", tools=[*tools])
    result = await run_durably(task, "support", agent, task.title, approval_expires_in=TEN_YEARS)
    return str(result.final_output)


RUNS = {"pydantic-ai": run_pydantic_ai, "openai-agents": run_openai_agents}


def serve_model() -> None:
    import model  # type: ignore[import-not-found]

    server = model.serve(0)
    for name in RUNS:
        server.scripts[name] = [{"tool": tool, "input": {"order": name}} for tool in ("look_up", "refund")]
    os.environ.update(OPENAI_BASE_URL=f"http://127.0.0.1:{server.server_port}/v1", OPENAI_API_KEY="test")


async def handle(task: aio.Task) -> str:
    return await RUNS[task.title](task)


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
