"""Asks Claude for the next reply, or a stand-in if there's no API key."""

import os
import re
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Literal

from pydantic import BaseModel

INSTRUCTIONS = """You're a kitchen shop's support agent. Write your next reply in this chat, and keep it short.
To ask a manager for a refund, set order_to_refund. The shop will then report the outcome, so don't promise one."""
SECONDS_PER_WORD = 0.1


@dataclass(frozen=True)
class Line:
    speaker: Literal["customer", "agent", "shop"]
    text: str


class Reply(BaseModel):
    text: str
    order_to_refund: int | None = None


def ask_model(history: list[Line], emit: Callable[[str], None]) -> Reply:
    """Returns the reply, and passes its text to `emit` as that arrives."""
    if os.environ.get("ANTHROPIC_API_KEY"):
        return ask_claude(history, emit)

    reply = ask_stand_in(history[-1])
    for word in re.findall(r"\S+\s*", reply.text):
        emit(word)
        time.sleep(SECONDS_PER_WORD)
    return reply


def ask_claude(history: list[Line], emit: Callable[[str], None]) -> Reply:
    from anthropic import Anthropic

    transcript = "\n".join(f"{line.speaker}: {line.text}" for line in history)
    text = ""
    with (
        Anthropic() as claude,
        claude.messages.stream(
            model="claude-sonnet-5-6",
            max_tokens=4096,
            system=INSTRUCTIONS,
            messages=[{"role": "user", "content": transcript}],
            output_format=Reply,
        ) as events,
    ):
        for event in events:
            # The model writes JSON, so this is its `text` field so far.
            if event.type == "text" and (longer := event.parsed_snapshot().get("text", "")) != text:
                emit(longer.removeprefix(text))
                text = longer
        response = events.get_final_message()
    return response.parsed_output or Reply(text="Sorry, I can't help with that.")


def ask_stand_in(line: Line) -> Reply:
    if line.speaker == "shop":
        return Reply(text=f"{line.text} Anything else?")
    if number := re.search(r"\b\d{4}\b", line.text):
        return Reply(text="Let me see if we can refund that.", order_to_refund=int(number[0]))
    return Reply(text="I can help with refunds. What's your order number? (Try 1001.)")
