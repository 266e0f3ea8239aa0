"""Decides how a step's result is saved, and which type it comes back as.

A plain result is saved as it is, and comes back as decoded JSON, whatever its function declares. Any other result is
labelled with the name of its class, so that a replay can tell the two apart. A label only ever selects one of the types
that the program has declared, or one of `_STANDARD_TYPES`.
"""

from __future__ import annotations

import inspect
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import date, datetime, time, timedelta
from typing import Any
from uuid import UUID

from ... import _json, _native
from ..._typed import providers
from ..._typed.classes import get_label
from ..._typed.decoding import check_type
from ..._typed.plain import SCALARS
from ..._typed.restoring import read_with_shape
from ..._typed.trailer import find_shape
from ...errors import InvalidInput
from .annotations import find_return_type, list_members, list_type_arguments
from .changes import warn_if_changed

# Functions such as `datetime.now` and `uuid4` have no annotations at run time.
_STANDARD_TYPES = (bytes, date, datetime, time, timedelta, UUID)

# The label of a step whose function has returned, but whose result couldn't be stored.
_LOST = "(lost)"


@dataclass
class Unstorable:
    """What a function returns if it has done its work, but can't convert its result."""

    problem: str


@dataclass
class ResultCodec:
    """Encodes and decodes the result of one step. Any problem fails the task, since a retry would only repeat it."""

    step: _native.Step
    name: str
    cls: object
    """The type that was passed to `step_as`, or `None`."""
    function: object
    args: Sequence[object]
    kwargs: Mapping[str, object]
    is_simple: bool = False
    """Whether the result that `encode` was given is sure to come back as it is."""

    def check_call(self) -> None:
        """Refuses a call whose result is sure to be unusable, before it's paid for."""
        if not callable(self.function):
            self.step.fail_task("pass the function and then its arguments, instead of calling it")
        if providers.will_stream(self.function, self.kwargs):
            self.step.fail_task("a stream can't be saved; pass a function that reads it and returns the whole answer")
        if self.cls is not None:
            try:
                check_type(self.cls)
            except TypeError as error:
                self.step.fail_task(str(error))

    def encode(self, result: object) -> str:
        if inspect.iscoroutine(result):
            result.close()
            self.step.fail_task("its function returned a coroutine; await it, in a handler that uses agentcoord.aio")

        if isinstance(result, Unstorable):
            return self.step.lose_result(result.problem, self._is_optional())

        try:
            simple = _json.encode_simple(result)
            text = simple or _json.encode("its result", result, label=get_label(type(result))) or "null"
            self.step.check_size(text)
        except Exception as error:
            return self.step.lose_result(str(error), self._is_optional())

        self.is_simple = simple is not None
        return text

    def decode(self, text: str) -> Any:
        label, plain = _json.split_label(_json.decode(text))
        if label is None and self.cls is None:
            return plain
        if label == _LOST and self.step.check_for_loss(text, self._is_optional()):
            return None

        try:
            hints = list_type_arguments([*self.args, *self.kwargs.values()])
            return read_with_shape(self._choose_type(label), "its saved result", plain, find_shape(text), hints)
        except TypeError as error:
            self.step.fail_task(f"{error}. Its result is saved, so retrying the task won't repeat the call")
        except InvalidInput as error:
            self.step.fail_task(
                f"{error}; make the type accept it and retry the task, "
                "or repeat the call with `agentcoord tasks retry --from-step`"
            )

    def read_back(self, text: str, original: object) -> Any:
        """Decodes a result that has just been saved, so that the first run gets the same value as a replay."""
        if self.is_simple and self.cls is None:
            # A list or a dict is copied, since the function may still be using it.
            return original if type(original) in SCALARS else _json.decode(text)

        result = self.decode(text)
        # `step_as` is meant to convert plain values, such as a dict to a model.
        if self.cls is None or _json.has_label(text):
            warn_if_changed(self.name, original, result)
        return result

    def _find_type(self) -> object:
        if self.cls is not None:
            return self.cls
        return find_return_type(self.function, [*self.args, *self.kwargs.values()])

    def _is_optional(self) -> bool:
        return type(None) in list_members(self._find_type())

    def _choose_type(self, label: str | None) -> object:
        declared = self._find_type()
        is_unknown = self.cls is None and declared in (Any, object)

        candidates = _STANDARD_TYPES if is_unknown else list_members(declared)
        matches = [cls for cls in candidates if get_label(cls) == label]
        if len(matches) == 1:
            return matches[0]
        if is_unknown:
            raise TypeError(
                f"its function returned {label}, but has no return type that can be resolved at run time; "
                "annotate it, or name the type with task.step_as"
            )
        return declared
