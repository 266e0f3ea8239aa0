"""Decides how a step's result is saved, and which type it comes back as.

A plain result, which JSON doesn't change, is saved as it is, and comes back as decoded JSON, whatever its function
declares. Any other result is labelled with the name of its class, so that a replay can tell the two apart. A label only
ever selects one of the types that the program has declared, or one of `STANDARD_TYPES`. If none of those would restore
the result, its own type is saved with it.
"""

from __future__ import annotations

import inspect
import shlex
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from types import MethodType
from typing import Any, NoReturn

from ... import _json, _native
from ..._typed import classes, providers
from ..._typed.bulk import Shape, describe_in_bulk, is_identical
from ..._typed.changes import Change, is_pure_json, try_listing_changes
from ..._typed.classes import get_label
from ..._typed.decoding import check_type, has_pydantic
from ..._typed.encoding import has_one_json_form
from ..._typed.inferring import add_type, read_inferred, try_inferring
from ..._typed.plain import SCALARS, is_vague_json
from ..._typed.restoring import STANDARD_TYPES, read_with_shape
from ..._typed.trailer import encode_trailer, find_shape, replace_shape
from ...errors import InvalidInput
from .annotations import find_return_type, list_members, list_type_arguments
from .changes import Required, describe_missing, list_required, warn_about_changes

# The label of a step whose function has returned, but whose result couldn't be stored.
_LOST = "(lost)"

_UNREAD = object()


@dataclass
class Unstorable:
    """What a function returns if it has done its work, but can't convert its result."""

    problem: str


@dataclass
class ResultCodec:
    """Encodes and decodes the result of one step. Any problem fails the task, since a retry would only repeat it."""

    task: _native.Task
    step: _native.Step
    name: str
    cls: object
    """The type that was passed to `step_as`, or `None`."""
    function: object
    args: Sequence[object]
    kwargs: Mapping[str, object]
    returned: object = _UNREAD
    """What the saved result comes back as, if `encode` has already found that out."""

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
            text = _json.encode_simple(result)
            if text is None:
                text = self._try_encoding_in_bulk(result) or self._encode_and_compare(result)
            elif self.cls is None:
                # A list or a dict is copied, since the function may still be using it.
                self.returned = result if type(result) in SCALARS else _json.decode(text)
            self.step.check_size(text)
        except Exception as error:
            self.returned = _UNREAD
            return self.step.lose_result(str(error), self._is_optional())
        return text

    def decode(self, text: str) -> Any:
        """The first run also calls this once it has saved the result, so that it gets the same value as a replay."""
        result = self._decode(text)
        # A task's handle is saved as its ID, so whatever enqueued the task has to supply the rest.
        if type(self.function) is MethodType and self.function.__name__ in ("enqueue", "aenqueue"):
            owner: Any = self.function.__self__
            if hasattr(type(owner), "_make_task_handle"):
                return owner._make_task_handle(result)
        return result

    def _decode(self, text: str) -> Any:
        if self.returned is not _UNREAD:
            return self.returned

        shape = find_shape(text) or {}
        label, plain = _json.split_label(_json.decode(text, keeps_digits=not shape.pop("floats", False)))
        if label is None and self.cls is None:
            return plain
        if label == _LOST and self.step.check_for_loss(text, self._is_optional()):
            return None

        try:
            result = self._read(label, plain, shape)
            self._require_types(result, shape.get("required", []))
            return result
        except TypeError as error:
            self._stop(str(error))
        except InvalidInput as error:
            self._stop(f"{error}; make the type accept it")

    def _stop(self, problem: str) -> NoReturn:
        retry = f"agentcoord tasks retry {self.task.id}"
        self.step.stop_task(
            f"{problem}. Its result is saved, so once that's fixed, `{retry}` won't repeat the call. If you change "
            f"what the function returns instead, run `{retry} --from-step {shlex.quote(self.name)}`"
        )

    def _try_encoding_in_bulk(self, result: object) -> str | None:
        """Encodes a result with objects in it, if it comes back identical without any remedies."""
        label = get_label(type(result))
        # The slower way meets the same error, and knows what to make of it.
        with suppress(Exception):
            shape, types = describe_in_bulk(result)
            if not shape:
                return None
            if self._is_vague():
                shape = add_type(result, shape)

            if all(map(has_one_json_form, types)):
                encoded = _json.dump(result, label)
            else:
                encoded = _json.convert("its result", result, label=label, is_typed=True)

            returned = self._read(label, encoded.decode()["value"], shape)
            if is_identical(result, returned):
                self.returned = returned
                has_only_floats = float in types and not encoded.has_exact_numbers
                return encoded.text + encode_trailer({**shape, "floats": True} if has_only_floats else shape)
        return None

    def _encode_and_compare(self, result: object) -> str:
        """Reads the result back, and adds any types that it has lost to its shape."""
        encoded = _json.convert("its result", result, label=get_label(type(result)))
        label, plain = _json.split_label(encoded.decode())
        if label is None:
            changes = self._compare(result, plain)
            if not changes or not (any(change.lost_type for change in changes) or has_pydantic()):
                self.returned = plain if self.cls is None else _UNREAD
                return encoded.text
            label = get_label(type(result))
            encoded = _json.convert("its result", result, label=label, is_typed=True)

        text = encoded.text
        if encoded.is_typed:
            text = _json.append_shape("its result", result, text, encoded.decode()["value"], is_step=True)

        shape = find_shape(text) or {}
        try:
            returned = self._read(label, plain, shape)
        except Exception as error:
            if inferred := self._try_own_type(result, text, plain, shape):
                return inferred
            # `decode` will report this. Whichever type the program then declares has to restore the result.
            if isinstance(error, TypeError):
                return _add_required(text, shape, list_required(result, self._compare(result, plain)))
            return text

        changes = self._compare(result, returned)
        if self.cls is not None:
            # `step_as` is meant to convert values, such as a dict to a model.
            changes = [change for change in changes if change.place]

        required = list_required(result, changes)
        needs_own_type = required or (changes and self._is_vague())
        if needs_own_type and (inferred := self._try_own_type(result, text, plain, shape)):
            return inferred
        if required:
            return _add_required(text, shape, required)

        self._accept(returned, changes)
        return text

    def _try_own_type(self, result: object, text: str, plain: object, shape: Shape) -> str | None:
        if self.cls is not None or (inferred := try_inferring(result, plain, shape, self._list_hints())) is None:
            return None
        self._accept(inferred.returned, inferred.changes)
        return replace_shape(text, inferred.shape)

    def _accept(self, returned: object, changes: list[Change]) -> None:
        if changes:
            warn_about_changes(self.name, changes)
        self.returned = returned

    def _read(self, label: str | None, plain: object, shape: Shape) -> Any:
        name, hints = "its saved result", self._list_hints()
        if self.cls is None and "type" in shape:
            return read_inferred(name, plain, shape, hints)
        return read_with_shape(self._choose_type(label), name, plain, shape, hints, is_exact=self.cls is None)

    def _list_hints(self) -> tuple[object, ...]:
        return list_type_arguments([*self.args, *self.kwargs.values()])

    def _require_types(self, result: object, required: Required) -> None:
        if self.cls is not None and required:
            # Naming a type is how a program accepts a conversion, but that type's own fields have to be exact.
            required = [] if is_pure_json(result) else [entry for entry in required if entry[0]]

        if missing := describe_missing(result, required):
            raise TypeError(
                f"its result has {missing}, which its type doesn't restore; declare the exact type, as in "
                "`-> dict[int, str]`, or ask for the JSON with `task.step_as(dict, ...)`"
            )

    def _find_type(self) -> object:
        if self.cls is not None:
            return self.cls
        return find_return_type(self.function, [*self.args, *self.kwargs.values()])

    def _is_vague(self) -> bool:
        return self.cls is None and is_vague_json(self._find_type())

    def _is_optional(self) -> bool:
        return type(None) in list_members(self._find_type())

    def _choose_type(self, label: str | None) -> object:
        declared = self._find_type()
        is_unknown = self.cls is None and declared in (Any, object)

        # Functions such as `datetime.now` and `uuid4` have no annotations at run time.
        candidates = STANDARD_TYPES if is_unknown else list_members(declared)
        matches = [cls for cls in candidates if get_label(cls) == label]
        if len(matches) == 1:
            return matches[0]
        if is_unknown:
            raise TypeError(
                f"its function returned a {label} that can't be restored from the value alone; give the function a "
                "return type that can be resolved at run time, or name the type with task.step_as"
            )
        return declared

    def _compare(self, before: object, after: object) -> list[Change]:
        return try_listing_changes(before, after, lambda: classes.list_members(self._find_type()))


def _add_required(text: str, shape: Shape, required: Required) -> str:
    return replace_shape(text, shape | {"required": required})
