"""A handler that lets Claude call a tool, and asks a person before each refund.

Start `agentcoord worker tool_loop`, and call `support_agent.enqueue`. For a local model, set ANTHROPIC_BASE_URL.
"""

import os

import anthropic
from agentcoord import Denied, Fatal, Snooze, Task, define
from anthropic.types import Message, MessageParam, ToolParam, ToolResultBlockParam, ToolUseBlock

if "ANTHROPIC_BASE_URL" in os.environ:
    # A local server needs no key, but the SDK insists on one.
    os.environ.setdefault("ANTHROPIC_API_KEY", "unused")

claude = anthropic.Anthropic(timeout=60)
REFUND: ToolParam = {"name": "refund", "input_schema": {"type": "object", "properties": {"order": {"type": "string"}}}}


def think(messages: list[MessageParam]) -> Message:
    try:
        return claude.messages.create(model="claude-sonnet-4-5", max_tokens=1024, tools=[REFUND], messages=messages)
    except anthropic.RateLimitError as limited:
        # A billing problem can be a 429 too, but waiting won't fix it.
        if "retry-after" not in limited.response.headers:
            raise
        raise Snooze(float(limited.response.headers["retry-after"]), "rate limited") from limited


def refund(order: str) -> str:
    return f"Refunded {order}"


def use_tool(task: Task, name: str, call: ToolUseBlock) -> ToolResultBlockParam:
    try:
        task.approval(f"allow-{name}", "Refund an order", payload=call.input)
        output = task.step(name, refund, str(call.input["order"]))
    except Denied as denied:
        output = f"Not allowed: {denied.note or denied.status}"
    except ConnectionError as error:
        output = f"The refund failed: {error}"
    return {"type": "tool_result", "tool_use_id": call.id, "content": output}


@define()
def support_agent(task: Task, question: str) -> str:
    messages: list[MessageParam] = [{"role": "user", "content": question}]
    for turn in range(20):
        blocks = task.step(f"think-{turn}", think, messages).content
        calls = [block for block in blocks if block.type == "tool_use"]
        results = [use_tool(task, f"tool-{turn}-{number}", call) for number, call in enumerate(calls)]
        if not results:
            return "".join(block.text for block in blocks if block.type == "text")
        messages.append({"role": "assistant", "content": blocks})
        messages.append({"role": "user", "content": results})
    raise Fatal("the agent didn't finish in 20 turns")
