"""Maps a handler's parameters to what its tasks store. The first is the bare payload, and the others go by name."""

from __future__ import annotations

import functools
from collections.abc import Callable
from inspect import Parameter, Signature, iscoroutine
from typing import Any

from .. import _json
from .._typed.annotations import evaluate_annotation, read_signature
from .._typed.classes import list_members
from .._typed.plain import SCALARS, has_plain_type, is_plain_type, is_vague_type
from .._typed.trailer import find_shape, replace_shape
from ..errors import InvalidInput

_RESULT = "the handler's result"


class Parameters:
    """The parameters that follow a handler's task."""

    def __init__(self, name: str, function: Callable[..., Any]) -> None:
        self._name = name
        self._function = function
        self._types: dict[str, object] = {}

        filled_in = _list_filled_in(function)
        declared = [each for each in read_signature(function).parameters.values() if each.name not in filled_in]
        positional = [each for each in declared if each.kind not in (each.KEYWORD_ONLY, each.VAR_KEYWORD)]
        if not positional or any(
            each.kind is each.POSITIONAL_ONLY and each.default is each.empty for each in positional[2:]
        ):
            raise TypeError(f"{name} must take a task, and any parameters after its payload must accept keywords")
        if positional[0].annotation in (int, str, "int", "str"):
            raise TypeError(f"{name} would get its task as `{positional[0].name}`; put `task: Task` before it")

        self.first = positional[1] if len(positional) > 1 else None
        further = [each for each in declared if each not in positional[:2]]
        self.named = {
            each.name: each for each in further if each.kind in (each.POSITIONAL_OR_KEYWORD, each.KEYWORD_ONLY)
        }
        self._rest = next((each for each in further if each.kind is each.VAR_KEYWORD), None)

        # `*args` only stands for the payload.
        if self.first is not None and self.first.kind is Parameter.VAR_POSITIONAL:
            self.first = self.first.replace(kind=Parameter.POSITIONAL_ONLY)
        self.signature = Signature([each for each in (self.first, *self.named.values(), self._rest) if each])
        self.names = (self.first.name, *self.named) if self.first else ()
        """The names of the payload and the parameters that follow it."""
        self.default = self.first.default if self.first else Parameter.empty
        """The payload's default."""

    def bind(self, args: tuple[object, ...], kwargs: dict[str, object]) -> dict[str, Any]:
        """Checks a call, and returns the fields of its `NewTask`. These don't depend on how an argument was passed."""
        try:
            arguments = self.signature.bind(*args, **kwargs).arguments
        except TypeError as error:
            raise TypeError(f"{self._name}: {error}") from None

        payload, stores_none = None, False
        if self.first is not None and self.first.name in arguments:
            payload = arguments.pop(self.first.name)
            stores_none = payload is None and self.default is not None and self.default is not Parameter.empty
            [returned] = self.read_payload(_json.encode_input("payload", payload) or ("null" if stores_none else None))
            self._require_whole(self.first.name, payload, returned)
        if self._rest is not None:
            arguments.update(arguments.pop(self._rest.name, {}))

        for name, returned in self.read_arguments(_json.encode_input("arguments", arguments or None)).items():
            self._require_whole(name, arguments[name], returned)
        return {"payload": payload, "_stores_none": stores_none, "_arguments": arguments or None}

    def _require_whole(self, name: str, value: object, returned: object) -> None:
        if losses := self._describe_losses(self._find_parameter(name), value, returned):
            message = f"`{name}` wouldn't reach {self._name} as it is: {losses}"
            raise TypeError(f"{message}; annotate the parameter with its full type, or pass JSON")

    def _describe_losses(self, parameter: str, value: object, returned: object) -> str:
        if type(value) in SCALARS:
            return ""

        from .._typed.changes import KEY_PREFIX, summarize, try_listing_changes

        cls = self._resolve_type(parameter)
        losses = [each for each in try_listing_changes(value, returned, lambda: list_members(cls)) if each.lost_type]
        if is_plain_type(cls) and not is_vague_type(cls):
            # Declaring `float` for a `Decimal` asks for a conversion. But a lookup would silently miss a converted key.
            losses = [each for each in losses if each.lost_type.startswith(KEY_PREFIX)]
        return summarize(losses)

    def encode_result(self, result: object) -> str | None:
        """Adds the result's own type if the declared one wouldn't restore it. Raises an error if neither would."""
        if result is None:
            return None
        if simple := _json.encode_simple(result):
            return simple

        from .._typed.changes import try_listing_changes

        text = _json.encode(_RESULT, result) or "null"
        plain = _json.decode(text)
        return self._make_restorable(result, text, plain) if try_listing_changes(result, plain, tuple) else text

    def _make_restorable(self, result: object, text: str, plain: object) -> str:
        from .._typed.decoding import has_pydantic
        from .._typed.inferring import add_type, try_inferring

        shape = find_shape(text) or {}
        try:
            problem = self._describe_losses("return", result, self.read("return", _RESULT, text))
        except InvalidInput as error:
            problem = str(error)
        except TypeError:
            # This process can't read the declared type. A reader either can, or gets the same error.
            inferred = try_inferring(result, plain, shape)
            return replace_shape(text, inferred.shape) if inferred else text

        if not problem:
            return text
        if not has_pydantic():
            # There's no way to check it here, and the reader may only want the JSON.
            return replace_shape(text, add_type(result, shape))
        if inferred := try_inferring(result, plain, shape):
            return replace_shape(text, inferred.shape)
        raise TypeError(f"{_RESULT} wouldn't come back as it is: {problem}; declare its exact type, or return JSON")

    def read_result(self, subject: str, text: str | None) -> Any:
        if "type" not in (shape := find_shape(text or "") or {}):
            return self.read("return", subject, text)

        from .._typed.inferring import read_inferred

        return read_inferred(subject, _json.decode(text), shape)

    def are_optional(self) -> bool:
        return all(each.default is not each.empty for each in filter(None, [self.first, *self.named.values()]))

    def check_payload(self, payload: str | None) -> None:
        if self.first is None and _json.decode(payload) is not None:
            raise InvalidInput(f"{self._name} takes no payload", field="payload", given="a payload", allowed="None")

    def check_names(self, payload: str | None, arguments: str | None, created_for: list[str]) -> None:
        """Raises `InvalidInput` if a task was created for a version of the handler that has other parameters."""
        self.check_payload(payload)
        if payload is not None and self.first is not None and created_for:
            old, new = created_for[0], self.first.name
            if old != new:
                message = f"the task can't run because its payload is `{old}`, but this worker's {self._name} takes"
                advice = f"keep `{old}` first until such tasks have finished"
                raise InvalidInput(f"{message} `{new}` first; {advice}", field="payload", given=old, allowed=new)

        given = _json.decode(arguments) or {}
        allowed = ", ".join(self.named)
        for name in given:
            is_payload = self.first is not None and name == self.first.name
            if name not in self.named and (self._rest is None or is_payload):
                message = f"the task has the argument `{name}`, which this worker's {self._name} doesn't take by name"
                raise InvalidInput(message, field="arguments", given=name, allowed=allowed)
        for name, parameter in self.named.items():
            if parameter.default is parameter.empty and name not in given:
                message = f"the task lacks the argument `{name}`, which this worker's {self._name} needs"
                raise InvalidInput(message, field="arguments", given=", ".join(given), allowed=allowed)

    def read_payload(self, text: str | None) -> list[Any]:
        """Returns the positional arguments that follow the task: the payload, unless the handler takes none."""
        if self.first is None:
            return []
        if text is None and self.default is not Parameter.empty:
            return [self.default]
        return [self.read(self.first.name, f"the payload of {self._name}", text)]

    def read_arguments(self, text: str | None) -> dict[str, Any]:
        """Returns the keyword arguments, which must all be ones that the handler takes."""
        if text is None:
            return {}

        arguments = {}
        for name, member in _json.split_members(text).items():
            arguments[name] = self.read(self._find_parameter(name), f"the argument `{name}` of {self._name}", member)
        return arguments

    def read(self, parameter: str, subject: str, text: str | None) -> Any:
        """Reads JSON as the type of a parameter, or of the result if `parameter` is `"return"`."""
        cls = self._resolve_type(parameter)
        if not is_plain_type(cls):
            return _json.decode_as(cls, subject, text)

        plain = _json.decode(text)
        if not has_plain_type(plain, cls):
            allowed = cls.__name__ if type(cls) is type else str(cls)
            given = type(plain).__name__
            message = f"{subject} doesn't fit {allowed} (got {given})"
            raise InvalidInput(message, field=subject, given=given, allowed=allowed)
        return plain

    def check_types(self) -> None:
        """Raises `TypeError` if no task could be read. A further parameter with a default may never be passed."""
        required = [each for each in self.named.values() if each.default is each.empty]
        for parameter in filter(None, [self.first, *required]):
            if not is_plain_type(cls := self._resolve_type(parameter.name)):
                from .._typed.decoding import check_type

                check_type(cls)

    def _find_parameter(self, argument: str) -> str:
        return self._rest.name if self._rest and argument not in self.signature.parameters else argument

    def _resolve_type(self, name: str) -> object:
        """Evaluates an annotation when it's first needed, since its class may be defined after the function."""
        if name not in self._types:
            try:
                self._types[name] = evaluate_annotation(self._function, name)
            except NameError as error:
                raise TypeError(
                    f"the annotation of `{name}` in {self._name} can't be evaluated: {error}; import or define that "
                    "type at the top level of the module, outside `if TYPE_CHECKING`"
                ) from None
        return self._types[name]


class Cleanup:
    """Calls a cleanup with the payload, whichever further arguments it has parameters for, and the outcome."""

    def __init__(self, name: str, function: Callable[..., Any], handler: Parameters) -> None:
        self._function = function
        signature = read_signature(function)
        declared = [each for each in signature.parameters if each not in _list_filled_in(function)]
        leading = ["task", "payload"] if handler.first else ["task"]
        others = declared[len(leading) :]

        self._defaults = {each: handler.named[each].default for each in others if each in handler.named}
        self._outcome = next((each for each in others if each not in handler.named), "ended")
        try:
            self._apply(signature.bind, leading, {}, "ended")
        except TypeError:
            expected = ", ".join([*leading, *handler.named, "ended"])
            raise TypeError(f"the cleanup of {name} must take ({expected})") from None

    def __call__(self, leading: list[Any], arguments: dict[str, Any], ended: object) -> Any:
        return self._apply(self._function, leading, arguments, ended)

    def _apply(self, function: Callable[..., Any], leading: list[Any], arguments: dict[str, Any], ended: object) -> Any:
        if not self._defaults:
            return function(*leading, ended)
        shared = {name: arguments.get(name, default) for name, default in self._defaults.items()}
        return function(*leading, **shared, **{self._outcome: ended})


def require_finished(name: str, result: object) -> object:
    """Fails the attempt if a decorator has hidden an asyncio handler. The worker's other definitions are fine."""
    if iscoroutine(result):
        result.close()
        raise TypeError(f"{name} has returned a coroutine; make its decorators `async def`, and have them await it")
    return result


def _list_filled_in(function: Callable[..., Any]) -> set[str]:
    """Returns the parameters that a `partial` has filled in by name, which no task may override."""
    return {*function.keywords, *_list_filled_in(function.func)} if isinstance(function, functools.partial) else set()
