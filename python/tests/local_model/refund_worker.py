"""A worker whose agent streams its replies, and asks before a refund: `python refund_worker.py FRAMEWORK`.

If there's a file called `crash`, the worker deletes it, and kills itself in the middle of its next reply.
"""

import asyncio
import os
import signal
import sys
from contextlib import nullcontext
from pathlib import Path

from agentcoord import CoordinationClient, aio

CRASH = Path("crash")


def refund(order: str) -> str:
    """Refunds an order."""
    with open("refunds", "a") as refunds:
        print(order, file=refunds)
    return f"Refunded {order}"


async def ask_pydantic_ai(task):
    from agentcoord.frameworks.pydantic_ai import Durable
    from pydantic_ai import Agent, Tool

    agent = Agent("openai-chat:local", tools=[Tool(refund, requires_approval=True)])
    return (await agent.run(task.title, capabilities=[Durable(task, "support", stream=True)])).output


async def ask_openai_agents(task):
    from agentcoord.frameworks.openai_agents import run_durably
    from agents import Agent, ModelSettings, function_tool, set_default_openai_api

    set_default_openai_api("chat_completions")
    tools, settings = [function_tool(refund, needs_approval=True)], ModelSettings(include_usage=True)
    agent = Agent("Support", model="local", tools=tools, model_settings=settings)
    return (await run_durably(task, "support", agent, task.title, stream=True)).final_output


def crash_in_mid_reply(task):
    emit = task.emit

    def emit_and_crash(text):
        emit(text)
        if CRASH.exists():
            # Reading the text back makes sure that there's something to reset.
            with CoordinationClient.session("reader") as reader:
                next(reader.stream(task.id))
            CRASH.unlink()
            os.kill(os.getpid(), signal.SIGKILL)

    task.emit = emit_and_crash
    return nullcontext()


async def main(framework):
    handler = {"pydantic-ai": ask_pydantic_ai, "openai-agents": ask_openai_agents}[framework]
    async with aio.CoordinationClient.session("worker") as coord:
        await coord.work(handler, limit=1, around=crash_in_mid_reply)


asyncio.run(main(sys.argv[1]))
