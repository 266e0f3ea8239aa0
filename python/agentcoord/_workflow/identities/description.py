"""Describes a step for the replay, which matches it with a saved one, and notices what its function has changed."""

from __future__ import annotations

import shlex
import weakref
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from types import CellType, CodeType, MethodType
from typing import Any

from ... import _native
from ..._typed.plain import SCALARS
from ..run import Run
from .arguments import Argument, is_handlers_variable, list_arguments, unbind
from .values import Encoder, digest, has_lost_data, hide_times, name_function

# See `StepIdentity` in the core crate for both.
_MAX_DIGESTS = 32
_ANY = 0

# This leaves room for a number within the limit on a step's name.
MAX_LABEL_BYTES = 120

step_functions: set[int] = set()
"""The digests of this process's `@step` functions."""


class Description:
    """A step's function and arguments. The native module reads the public attributes."""

    label: str | None = None
    key: int | None = None
    is_complete = False
    is_enqueue = False
    has_reliable_name = False
    missing_functions: list[int] = []  # noqa: RUF012, since it's only ever replaced.
    _allows_new_keys = True

    def __init__(self, run: Run, function: object, arguments: Sequence[Argument]) -> None:
        self._run = run
        self._name = name_function(function)
        self._encoder = Encoder()
        self._watched: list[tuple[int, Argument, str]] = []
        self.function = digest(self._name)
        self.names = [argument.name for argument in arguments[:_MAX_DIGESTS]]

        texts = [self._write(position, argument) for position, argument in enumerate(arguments)]
        if len(texts) > _MAX_DIGESTS:
            texts[_MAX_DIGESTS - 1 :] = [repr(texts[_MAX_DIGESTS - 1 :])]
        self.arguments = [_ANY if text is None else digest(text) for text in texts]

        timeless = [text and hide_times(text, run.began) for text in texts]
        self.timeless = [] if timeless == texts else [_ANY if text is None else digest(text) for text in timeless]

    def _write(self, position: int, argument: Argument) -> str | None:
        """Returns `None` for a captured variable that may well be different in a replay."""
        value, run = argument.value, self._run
        is_scalar = type(value) in SCALARS

        if argument.is_captured and id(argument.cell if is_scalar else value) in run.changed_variables:
            return None
        if argument.cell is not None and not is_scalar and not is_handlers_variable(argument.name, run.entry):
            # It may be a cache or a log that outlives the run, so its contents don't count.
            return self._encoder.write_identity(value)

        text = self._encoder.write(value)
        if argument.cell is not None or not is_scalar:
            self._watched.append((position, argument, text))
        return f"{argument.slot} {text}"

    def watch(self, name: str, value: object) -> None:
        """Stops a replay if the step changes this value in any way. The value isn't part of the step's identity."""
        self._allows_new_keys = False
        self._watched.append((-1, Argument(name, "", value), Encoder().write(value)))

    def record_changes(self, step: _native.Step) -> None:
        """Call this once the function has returned."""
        changed_argument, variables = None, []

        for position, argument, before in self._watched:
            value = argument.value if argument.cell is None else _read_cell(argument.cell)
            if (value is argument.value and type(value) in SCALARS) or (after := Encoder().write(value)) == before:
                continue

            if argument.is_captured and type(argument.value) in SCALARS:
                variables.append(position)
                self._run.changed_variables[id(argument.cell)] = argument.cell
            elif argument.is_captured:
                self._run.changed_variables[id(value)] = value
            elif changed_argument is None:
                package = self._name.partition(".")[0]
                if has_lost_data(before, after, own_package=package, allows_new_keys=self._allows_new_keys):
                    changed_argument = argument.name

        if changed_argument or variables:
            step.record_changes(changed_argument and changed_argument.encode(errors="replace").decode(), variables)

    def require_distinct(self, step: _native.Step) -> None:
        """Stops the task if an earlier call of this `@step` function only differed in objects that look alike."""
        if self.label is None or self.is_enqueue or not (objects := self._encoder.nameless):
            return

        call = (self.function, self.key or tuple(self.timeless or self.arguments))
        first, earlier = self._run.nameless_objects.setdefault(call, (step.name, [*map(_refer_to, objects)]))
        # This is the first such call, or another try of it.
        if first == step.name:
            return

        for reference, value in zip(earlier, objects, strict=False):
            kind = "lambda" if type(value) is CodeType else type(value).__name__
            if reference() is not value:
                problem = f"in having another {kind}, which has no `id`. Add `key=` to its `@step`"
            elif hasattr(type(value), "__next__"):
                problem = f"in how far its {kind} has been read. Pass it the items instead"
            else:
                continue
            step.stop_task(
                f"a replay couldn't tell it from `{first}`, since they only differ {problem}, and then run "
                f"`agentcoord tasks retry {self._run.task.id} --from-step {shlex.quote(first)}`"
            )

    def set_key(self, key: object) -> None:
        self._encoder = Encoder()
        self.key = digest(self._encoder.write(key))


def describe_step(run: Run, function: Any, args: Sequence[object], kwargs: Mapping[str, object]) -> Description:
    """Describes a step that the handler has named."""
    owner = function.__self__ if type(function) is MethodType else None
    function, args, kwargs = unbind(function, args, kwargs)
    description = Description(run, function, list_arguments(function, args, kwargs))

    # A method's object is usually just a client, and a closure may depend on much more than its variables.
    has_arguments = any(value is not owner or value is None for value in (*args, *kwargs.values()))
    description.is_complete = has_arguments and all(value is owner for value in description._encoder.objects)
    return description


def describe_call(
    run: Run, label: str, function: Any, args: Sequence[object], kwargs: Mapping[str, object]
) -> Description:
    """Describes a call of a `@step` function."""
    unbound, args, kwargs = unbind(function, args, kwargs)
    description = Description(run, unbound, list_arguments(unbound, args, kwargs))
    description.label = label
    description.missing_functions = [saved for saved in run.saved_functions if saved not in step_functions]
    return description


def describe_enqueue(run: Run, definition: str, key: str | None, arguments: Mapping[str, object]) -> Description:
    named = [Argument(name, f"{name}=", value) for name, value in sorted(arguments.items())]
    description = Description(run, describe_enqueue, named)
    if key is not None:
        description.set_key([key, description.arguments])
    description.label = shorten_label(f"{definition}.enqueue")
    description.function = digest(f"enqueue {definition}")
    description.is_enqueue = True
    return description


def describe_section(run: Run, function: Any, args: Sequence[object], kwargs: Mapping[str, object]) -> Description:
    """Leaves out lists, because a chat passes its whole history to each section, and skipping those has to be quick."""
    function, args, kwargs = unbind(function, args, kwargs)
    arguments = [argument for argument in list_arguments(function, args, kwargs) if type(argument.value) is not list]
    return describe_by_name(run, function, arguments)


def describe_by_name(run: Run, function: object, arguments: Sequence[Argument] = ()) -> Description:
    """Describes a call that keeps its result whatever its arguments are, even if its name ends in a number."""
    description = Description(run, function, arguments)
    description.has_reliable_name = True
    return description


def shorten_label(label: str) -> str:
    return label.encode()[-MAX_LABEL_BYTES:].decode(errors="ignore")


def register(function: Any) -> None:
    step_functions.add(digest(name_function(unbind(function, (), {})[0])))


def _read_cell(cell: CellType) -> object:
    with suppress(ValueError):
        return cell.cell_contents
    return None


def _refer_to(value: object) -> Callable[[], object]:
    """Doesn't keep it alive, if possible, because it may be large."""
    try:
        return weakref.ref(value)
    except TypeError:
        return lambda: value
