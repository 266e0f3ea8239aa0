"""Chats through each adapter, with a model that calls one tool and then answers at once.

Each line on stdin names a framework and a turn, and is answered with the seconds that this turn of a new chat took.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable
from typing import Any

import agents
import pydantic_ai
from agentcoord.aio import CoordinationClient, Task
from agentcoord.frameworks.openai_agents import run_durably
from agentcoord.frameworks.pydantic_ai import Durable
from openai.types.responses import ResponseFunctionToolCall, ResponseOutputMessage, ResponseOutputText
from pydantic_ai.models.function import FunctionModel
from workflows import serve

ANSWER = "word " * 120

Ask = Callable[[Task, str, list[Any], str], Awaitable[list[Any]]]


async def look_up() -> str:
    """Finds the customer's order."""
    return "word " * 400


async def reply(messages: list[pydantic_ai.ModelMessage], _info: object) -> pydantic_ai.ModelResponse:
    if isinstance(messages[-1].parts[-1], pydantic_ai.UserPromptPart):
        return pydantic_ai.ModelResponse([pydantic_ai.ToolCallPart("look_up", {}, f"call_{len(messages)}")])
    return pydantic_ai.ModelResponse([pydantic_ai.TextPart(ANSWER)])


class ScriptedModel(agents.Model):
    async def get_response(self, *_args: Any, input: Any, **_options: Any) -> agents.ModelResponse:
        item: Any
        if input[-1].get("role") == "user":
            call_id = f"call_{len(input)}"
            item = ResponseFunctionToolCall(type="function_call", name="look_up", arguments="{}", call_id=call_id)
        else:
            text = ResponseOutputText(type="output_text", text=ANSWER, annotations=[])
            item = ResponseOutputMessage(
                type="message", id=f"message_{len(input)}", role="assistant", status="completed", content=[text]
            )
        return agents.ModelResponse([item], agents.Usage(requests=1), None)

    def stream_response(self, *_args: Any, **_options: Any) -> Any:
        raise NotImplementedError


PYDANTIC_AGENT = pydantic_ai.Agent(FunctionModel(reply), tools=[look_up])
OPENAI_AGENT = agents.Agent("Support", model=ScriptedModel(), tools=[agents.function_tool(look_up)])


async def ask_pydantic_ai(task: Task, name: str, history: list[Any], question: str) -> list[Any]:
    result = await PYDANTIC_AGENT.run(question, message_history=history, capabilities=[Durable(task, name)])
    return result.all_messages()


async def ask_openai_agents(task: Task, name: str, history: list[Any], question: str) -> list[Any]:
    result = await run_durably(task, name, OPENAI_AGENT, [*history, {"role": "user", "content": question}])
    return result.to_input_list()


async def time_turn(ask: Ask, turns: int) -> float:
    async def chat(task: Task) -> None:
        history: list[Any] = []
        for number in range(turns):
            history = await ask(task, f"turn-{number}", history, await task.receive(f"question-{number}"))

    async with CoordinationClient.session("chat", backend="sqlite", state_dir="state") as coord:
        task_id = await coord.create_task("chat")
        for _ in range(turns):
            started = time.perf_counter()
            await coord.send_to_task(task_id, "Where is my order?")
            worked = await coord.work(chat, limit=1)
        assert worked.completed == 1, worked
        return time.perf_counter() - started


if __name__ == "__main__":
    agents.set_tracing_disabled(True)
    serve(
        {
            "pydantic-ai": lambda turns: asyncio.run(time_turn(ask_pydantic_ai, turns)),
            "openai-agents": lambda turns: asyncio.run(time_turn(ask_openai_agents, turns)),
        }
    )
