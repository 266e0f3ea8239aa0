"""Saves each response from a model as a step."""

from __future__ import annotations

import copy
from typing import Any, TypeVar

from agents import Model, ModelProvider, ModelResponse
from openai.types.responses import Response
from pydantic import TypeAdapter

from .._steps import AgentSteps
from ._streaming import collect_response

M = TypeVar("M", bound=Model | str | None)

_RESPONSE = TypeAdapter(ModelResponse)


def wrap_model(steps: AgentSteps, model: M) -> M:
    """Returns a durable copy of a model. A model's name is left for `DurableProvider` to look up."""
    if not isinstance(model, Model):
        return model

    async def get_response(*args: Any, **kwargs: Any) -> ModelResponse:
        async def request() -> object:
            if steps.emit is not None:
                events = model.stream_response(*args, **kwargs)
                return _encode_response(await collect_response(events, steps.emit))
            return _encode_response(await model.get_response(*args, **kwargs))

        return _decode_response(await steps.save_reply(request))

    # A wrapper class would change the requests, because the SDK picks default settings by the model's class.
    durable = copy.copy(model)
    durable.get_response = get_response  # type: ignore[method-assign]
    return durable


def _encode_response(response: ModelResponse) -> object:
    fields = _RESPONSE.dump_python(response, mode="json", exclude={"output"})
    return fields | {"output": [item.to_dict(mode="json", warnings=False) for item in response.output]}


def _decode_response(fields: dict[str, Any]) -> ModelResponse:
    response = _RESPONSE.validate_python(fields | {"output": []})
    # Providers stray from the schema, so OpenAI's client doesn't validate their output, and neither can we.
    response.output = Response.construct(output=fields["output"]).output
    return response


class DurableProvider(ModelProvider):
    def __init__(self, steps: AgentSteps, provider: ModelProvider) -> None:
        self._steps = steps
        self._provider = provider

    def get_model(self, model_name: str | None) -> Model:
        return wrap_model(self._steps, self._provider.get_model(model_name))
