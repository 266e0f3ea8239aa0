"""Emits a model's text as it arrives."""

from __future__ import annotations

from collections.abc import AsyncIterable, AsyncIterator, Awaitable, Callable
from typing import Any

from pydantic_ai import (
    AgentStreamEvent,
    ModelResponseRejectedEvent,
    PartDeltaEvent,
    PartStartEvent,
    RunContext,
    TextPart,
    TextPartDelta,
)
from pydantic_ai.agent import EventStreamHandler


def emit_text(
    emit: Callable[[str], None], withdraw: Callable[[], Awaitable[None]], handler: EventStreamHandler[Any] | None
) -> EventStreamHandler[Any]:
    """Returns an event handler that emits the text, withdraws a rejected reply, and passes on every event."""

    async def pass_on(events: AsyncIterable[AgentStreamEvent]) -> AsyncIterator[AgentStreamEvent]:
        async for event in events:
            match event:
                case PartStartEvent(part=TextPart(content=text)) if text:
                    emit(text)
                case PartDeltaEvent(delta=TextPartDelta(content_delta=text)) if text:
                    emit(text)
                case ModelResponseRejectedEvent(response=response) if response.text:
                    await withdraw()
                case _:
                    pass
            yield event

    async def handle(ctx: RunContext[Any], events: AsyncIterable[AgentStreamEvent]) -> None:
        remaining = pass_on(events)
        if handler is not None:
            await handler(ctx, remaining)
        async for _ in remaining:
            pass

    return handle
