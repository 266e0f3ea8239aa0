"""Asks Claude or a local model for the next reply, or a stand-in if neither has been set up."""

import os
import re
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Literal

from pydantic import BaseModel

INSTRUCTIONS = """You're a kitchen shop's support agent. Write your next reply in this chat, and keep it short.
To ask a manager for a refund, call the refund tool. The shop will then report the outcome, so don't promise one."""
CHECKING = "Let me see if we can refund that."
# How long the server may be silent before the attempt fails.
TIMEOUT_SECONDS = 60
SECONDS_PER_WORD = 0.1


@dataclass(frozen=True)
class Line:
    speaker: Literal["customer", "agent", "shop"]
    text: str


class Reply(BaseModel):
    text: str
    order_to_refund: int | None = None


class Refund(BaseModel):
    order: int


def ask_model(history: list[Line], emit: Callable[[str], None] = lambda _: None) -> Reply:
    """Returns the reply, and passes its text to `emit` as that arrives."""
    if os.environ.get("ANTHROPIC_API_KEY") or os.environ.get("ANTHROPIC_BASE_URL"):
        return ask_server(history, emit)

    reply = ask_stand_in(history[-1])
    for word in re.findall(r"\S+\s*", reply.text):
        emit(word)
        time.sleep(SECONDS_PER_WORD)
    return reply


def ask_server(history: list[Line], emit: Callable[[str], None]) -> Reply:
    from anthropic import Anthropic, omit
    from anthropic.types import MessageParam, ToolParam

    tool = ToolParam(name="refund", description="Asks a manager for a refund.", input_schema=Refund.model_json_schema())
    messages: list[MessageParam] = []
    for line in history:
        if line.speaker == "agent":
            messages.append({"role": "assistant", "content": line.text})
        else:
            prefix = "The shop reports: " if line.speaker == "shop" else ""
            # The API refuses a blank message.
            messages.append({"role": "user", "content": prefix + (line.text.strip() or "...")})

    with (
        # A local server needs no key, but the SDK insists on one.
        Anthropic(api_key=os.environ.get("ANTHROPIC_API_KEY") or "unused", timeout=TIMEOUT_SECONDS) as client,
        client.messages.stream(
            model=os.environ.get("ANTHROPIC_MODEL", "claude-sonnet-5-6"),
            max_tokens=4096,
            system=INSTRUCTIONS,
            messages=messages,
            # After the shop has reported an outcome, the model only has to pass it on.
            tools=[tool] if history[-1].speaker == "customer" else omit,
        ) as stream,
    ):
        for piece in stream.text_stream:
            emit(piece)
        blocks = stream.get_final_message().content

    text = "".join(block.text for block in blocks if block.type == "text").strip()
    for block in blocks:
        if block.type == "tool_use":
            return Reply(text=text or CHECKING, order_to_refund=Refund.model_validate(block.input).order)
    return Reply(text=text or "Sorry, I can't help with that.")


def ask_stand_in(line: Line) -> Reply:
    if line.speaker == "shop":
        return Reply(text=f"{line.text} Anything else?")
    if number := re.search(r"\b\d{4}\b", line.text):
        return Reply(text=CHECKING, order_to_refund=int(number[0]))
    return Reply(text="I can help with refunds. What's your order number? (Try 1001.)")
