"""Gets a model's whole response, while passing on its text as that arrives."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable

from agents import ModelBehaviorError, ModelResponse, Usage
from agents.items import TResponseOutputItem, TResponseStreamEvent
from openai.types.responses import Response


async def collect_response(events: AsyncIterator[TResponseStreamEvent], emit: Callable[[str], None]) -> ModelResponse:
    response: ModelResponse | None = None
    items: list[TResponseOutputItem] = []
    problem = "the stream ended early"

    async for event in events:
        if event.type == "response.output_text.delta":
            emit(event.delta)
        elif event.type == "response.output_item.done":
            items.append(event.item)
        elif event.type == "response.completed" or event.type == "response.incomplete":
            # This is where `Model.with_turn_decision` puts an adapter's decision.
            decision = getattr(event, "_agents_control", None)
            checkpoint_reason = getattr(decision, "checkpoint_reason", None)
            problem = f"it's incomplete or was rejected: {event.response.incomplete_details}"
            if (event.type == "response.completed" or checkpoint_reason) and not getattr(decision, "rejected", False):
                response = ModelResponse([], _read_usage(event.response), event.response.id)
                # Some providers only send the items one by one. Assigning them skips the validation.
                response.output = event.response.output or items
                response.checkpoint_reason = checkpoint_reason
                response.end_turn = getattr(decision, "end_turn", None)
        elif event.type == "response.failed":
            problem = str(event.response.error)
        elif event.type == "error":
            problem = event.message

    if response is None:
        raise ModelBehaviorError(f"The model didn't finish its response: {problem}")
    return response


def _read_usage(response: Response) -> Usage:
    if (usage := response.usage) is None:
        return Usage(requests=1)
    return Usage(
        requests=1,
        input_tokens=usage.input_tokens or 0,
        input_tokens_details=usage.input_tokens_details,
        output_tokens=usage.output_tokens or 0,
        output_tokens_details=usage.output_tokens_details,
        total_tokens=usage.total_tokens or 0,
    )
