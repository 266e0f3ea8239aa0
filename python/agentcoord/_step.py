"""The `@step` decorator."""

from __future__ import annotations

import functools
import inspect
from collections.abc import Callable
from typing import Any, ParamSpec, TypeVar, cast, overload

from ._bridge import parse
from ._bridge.parse import Duration
from ._sync import steps as blocking
from ._workflow.identities.description import MAX_LABEL_BYTES, Description, describe_call, register, shorten_label
from ._workflow.inheritance import follow_threads
from ._workflow.run import Run
from ._workflow.steps import StepCall, find_saving_run
from ._workflow.unawaited import get_calls
from .errors import InvalidInput

P = ParamSpec("P")
T = TypeVar("T")

_MAX_RETRIES = 1_000


@overload
def step(function: Callable[P, T], /) -> Callable[P, T]: ...


@overload
def step(
    *, name: str | None = None, key: object = None, retries: int = 0, timeout: Duration | None = None
) -> Callable[[Callable[P, T]], Callable[P, T]]: ...


def step(
    function: Callable[..., Any] | None = None,
    /,
    *,
    name: str | None = None,
    key: object = None,
    retries: int = 0,
    timeout: Duration | None = None,
) -> Any:
    """Makes a function save its result in the task that calls it, so that a replay doesn't call it again.

    ```python
    @step(retries=3, timeout=60)
    def summarize(page: str) -> str:
        return page[:100]

    def handle(task: Task) -> list[str]:
        return [summarize(page) for page in task.payload]
    ```

    It works on functions and methods, with or without `async`, and in the threads and pools that a handler uses.
    Outside a task, or inside another step, the result isn't saved, but `retries` and `timeout` still apply.

    A saved result only goes to a call with the same arguments. If those change between runs, pass `key`, a function
    that takes the same arguments and returns what identifies the call. With a constant `key`, calls are matched in
    order. `name` is what the steps are called in the task's history. It's the function's name by default.

    `retries` is how many more times the function is tried before the caller gets its error. `timeout` limits each try,
    and raises `TimeoutError`. Python can't interrupt a call that blocks, so give a blocking client a timeout too.
    """
    if not 0 <= parse.integer("retries", retries) <= _MAX_RETRIES:
        raise _invalid("retries", retries, f"0 to {_MAX_RETRIES:,}")
    seconds = parse.optional(parse.seconds, "timeout", timeout)
    if seconds is not None and not 0 < seconds < 1e9:
        raise _invalid("timeout", timeout, "a positive duration, or None")
    if name is not None and not _is_valid_name(parse.text("name", name)):
        raise _invalid("name", name, f"1 to {MAX_LABEL_BYTES} bytes of visible text")

    def decorate(function: Callable[..., Any]) -> Callable[..., Any]:
        _check_function(function)
        register(function)
        follow_threads()
        label = name or _name_steps(function)

        def describe(run: Run, call: StepCall) -> Description:
            description = describe_call(run, label, function, call.args, call.kwargs)
            if key is not None:
                description.set_key(key(*call.args, **call.kwargs) if callable(key) else key)
            return description

        def call_blocking(*args: Any, **kwargs: Any) -> Any:
            call = StepCall(label, function, args, kwargs, retries=retries, timeout=seconds)
            if (run := find_saving_run()) is None:
                return blocking.run_unsaved(call)
            return blocking.run_step(run, call, describe(run, call))

        async def call_async(*args: Any, **kwargs: Any) -> Any:
            call = StepCall(label, function, args, kwargs, retries=retries, timeout=seconds)
            if (run := find_saving_run()) is None:
                return await _import_async().run_unsaved(call)
            try:
                return await _import_async().run_step(run, call, describe(run, call))
            except BaseException:
                get_calls(run.task).record_error()
                raise

        return functools.wraps(function)(call_async if inspect.iscoroutinefunction(function) else call_blocking)

    return decorate if function is None else decorate(function)


@functools.cache
def _import_async() -> Any:
    """Importing asyncio up front would slow down blocking programs."""
    from ._async import steps

    return steps


def _check_function(function: object) -> None:
    if isinstance(function, staticmethod | classmethod):
        raise TypeError(f"put @step below @{type(function).__name__}")
    if not callable(function):
        raise TypeError(f"@step takes a function, not {function!r}; pass options by keyword, as in @step(name=...)")
    if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
        raise TypeError("a generator can't be saved; return the whole result, and stream its parts with `task.emit`")


def _name_steps(function: object) -> str:
    name = cast(str, getattr(function, "__qualname__", type(function).__name__)).rpartition("<locals>.")[2]
    return shorten_label(name)


def _is_valid_name(name: str) -> bool:
    return name.isprintable() and name == name.strip() and 0 < len(name.encode()) <= MAX_LABEL_BYTES


def _invalid(field: str, given: object, allowed: str) -> InvalidInput:
    message = f"invalid {field} {given!r}: expected {allowed}"
    return InvalidInput(message, field=field, given=str(given), allowed=allowed)
