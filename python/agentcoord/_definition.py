"""A kind of task, with the types of its payload and its result."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from datetime import datetime
from typing import TYPE_CHECKING, Any, Generic, Literal, Protocol, TypedDict, TypeVar, cast, overload

from . import _json
from ._bridge import parse
from ._bridge.parse import Duration, Paths, Priority, Words
from ._new_task import NewTask, encode
from ._typed.annotations import accepts, evaluate_annotation, read_signature, unwrap_partial
from ._typed.plain import has_plain_type, is_plain_type
from .errors import InvalidInput
from .records import TaskOutcome

if TYPE_CHECKING:
    from typing_extensions import Unpack

    from .aio import Task as AsyncTask
    from .blocking import Task

P = TypeVar("P")
R = TypeVar("R")


class Defaults(TypedDict, total=False):
    priority: Priority
    max_attempts: int | None
    backoff: Duration | None
    requires: Words
    group_limit: int | None


class Options(Defaults, total=False):
    title: str
    description: str | None
    tags: Words
    depends_on: Words
    touches: Paths
    delay: Duration | None
    not_before: datetime | None
    key: str | None
    rerun: bool | Literal["queue"]
    group: str | None
    replace: bool


class Definition(Generic[P, R]):
    """A kind of task, whose payload is a `P` and whose result is an `R`. `define` makes one from a function."""

    def __init__(
        self,
        function: Callable[..., Any],
        name: str | None,
        timeout: Duration | None,
        cleanup: Callable[..., Any] | None,
        defaults: Defaults,
        cleanup_attempts: int | None = None,
        cleanup_timeout: Duration | None = None,
    ) -> None:
        self.name: str = _find_name(function) if name is None else parse.text("name", name)
        """The tag of its tasks."""
        self.function: Callable[..., Any] = function
        """The handler, as it was before it was decorated."""
        self._cleanup = cleanup
        self._cleanup_tag = f"{self.name}.cleanup"
        self._cleanup_attempts = parse.optional(_parse_attempts, "cleanup_attempts", cleanup_attempts)
        self._cleanup_timeout = parse.optional(_parse_timeout, "cleanup_timeout", cleanup_timeout)
        self._defaults = defaults
        self._timeout = parse.optional(_parse_timeout, "timeout", timeout)
        self._parameter = _find_payload_parameter(self.name, function, cleanup)
        self._types: dict[str, object] = {}

        if unknown := defaults.keys() - Defaults.__annotations__.keys():
            allowed = ", ".join(
                ["name", "timeout", "cleanup", "cleanup_attempts", "cleanup_timeout", *Defaults.__annotations__]
            )
            raise TypeError(f"define has no option called {min(unknown)}; it takes {allowed}")
        if cleanup is None and (self._cleanup_attempts or self._cleanup_timeout):
            raise TypeError(f"{self.name} sets cleanup_attempts or cleanup_timeout, but has no cleanup; pass one")
        encode(NewTask(self.name, **defaults))

    def __repr__(self) -> str:
        return f"<definition {self.name}>"

    @overload
    def new(self: Definition[None, R], **options: Unpack[Options]) -> NewTask: ...

    @overload
    def new(self, payload: P, **options: Unpack[Options]) -> NewTask: ...

    def new(self, payload: P | None = None, **options: Unpack[Options]) -> NewTask:
        """Builds an ordinary `NewTask`, for `create_task`, `subtasks` or `schedule`. Its title is the name.

        `options` are the fields of `NewTask`, apart from `lease` and `cleanup`, and override the defaults.

        With a `key`, only the name and the payload
        have to match for the task to count as a repeat. Raises `InvalidInput` if the handler couldn't read the payload.
        """
        if unknown := options.keys() - Options.__annotations__.keys():
            allowed = ", ".join(Options.__annotations__)
            raise TypeError(f"{self.name}.new has no option called {min(unknown)}; it takes a payload, and {allowed}")
        self._read_payload(_json.encode("payload", payload))

        fields: dict[str, Any] = {"title": self.name, **self._defaults, **options}
        fields["tags"] = [self.name, *parse.words("tags", options.get("tags", ()))]
        if options.get("group") is None:
            fields["group_limit"] = options.get("group_limit")
        if self._cleanup is not None:
            fields.update(cleanup=self._cleanup_tag, _cleanup_attempts=self._cleanup_attempts)
        return NewTask(payload=payload, _definition=self.name, **fields)

    def result(self, outcome: TaskOutcome) -> R:
        """Like `TaskOutcome.result`, but returns the type that the handler declares."""
        text = parse.instance(TaskOutcome, "outcome", outcome)._require_json()
        return cast(R, _read(self._resolve_type("return"), f"the result of task {outcome.id}", text))

    def _read_payload(self, text: str | None) -> list[Any]:
        """Returns the arguments that follow the task: the payload, unless the handler takes none."""
        if self._parameter is not None:
            return [_read(self._resolve_type(self._parameter), f"the payload of {self.name}", text)]

        if _json.decode(text) is not None:
            raise InvalidInput(f"{self.name} takes no payload", field="payload", given="a payload", allowed="None")
        return []

    def _check_payload_type(self) -> None:
        """Raises `TypeError` if no payload could be read."""
        cls = Any if self._parameter is None else self._resolve_type(self._parameter)
        if not is_plain_type(cls):
            from ._typed.decoding import check_type

            check_type(cls)

    def _resolve_type(self, name: str) -> object:
        """Evaluates an annotation when it's first needed, since its class may be defined after the function."""
        if name not in self._types:
            try:
                self._types[name] = evaluate_annotation(self.function, name)
            except NameError as error:
                raise TypeError(
                    f"the annotation of `{name}` in {self.name} can't be evaluated: {error}; import or define that "
                    "type at the top level of the module, outside `if TYPE_CHECKING`"
                ) from None
        return self._types[name]


def _parse_timeout(name: str, value: Duration) -> float:
    seconds = parse.seconds(name, value)
    if not seconds > 0:
        message = f"{name} must be more than 0 seconds, or None for no limit, not {value!r}"
        raise InvalidInput(message, field=name, given=repr(value), allowed="more than 0 seconds")
    return seconds


def _parse_attempts(name: str, value: int) -> int:
    attempts = parse.integer(name, value)
    if not 1 <= attempts <= 1000:
        message = f"{name} must be from 1 to 1000, not {value!r}"
        raise InvalidInput(message, field=name, given=repr(value), allowed="1 to 1000")
    return attempts


def _read(cls: object, name: str, text: str | None) -> Any:
    if not is_plain_type(cls):
        return _json.decode_as(cls, name, text)

    plain = _json.decode(text)
    if not has_plain_type(plain, cls):
        allowed = cls.__name__ if type(cls) is type else str(cls)
        given = type(plain).__name__
        raise InvalidInput(f"{name} doesn't fit {allowed} (got {given})", field=name, given=given, allowed=allowed)
    return plain


def _find_name(function: Callable[..., Any]) -> str:
    """Returns the name of a function, of the one inside a `partial`, or of a callable object's class."""
    inner = unwrap_partial(function)
    return getattr(function, "__name__", None) or getattr(inner, "__name__", type(inner).__name__)


def _find_payload_parameter(name: str, function: Callable[..., Any], cleanup: Callable[..., Any] | None) -> str | None:
    """Also checks that both functions can be called as a worker calls them."""
    # A parameter that a `partial` has filled in by name is keyword-only.
    declared = read_signature(function).parameters.values()
    parameters = [each.name for each in declared if each.kind not in (each.KEYWORD_ONLY, each.VAR_KEYWORD)]
    arguments = ["task", "payload"][: max(len(parameters), 1)]

    if not accepts(function, arguments):
        raise TypeError(f"{name} must take a task and at most one payload; put several values in a dataclass")
    if cleanup is not None and not accepts(cleanup, [*arguments, "ended"]):
        raise TypeError(f"the cleanup of {name} must take ({', '.join(arguments)}, ended)")
    return parameters[1] if len(parameters) > 1 else None


class Decorator(Protocol):
    @overload
    def __call__(self, function: Callable[[AsyncTask, P], Awaitable[R]], /) -> Definition[P, R]: ...

    @overload
    def __call__(self, function: Callable[[AsyncTask], Awaitable[R]], /) -> Definition[None, R]: ...

    @overload
    def __call__(self, function: Callable[[Task, P], R], /) -> Definition[P, R]: ...

    @overload
    def __call__(self, function: Callable[[Task], R], /) -> Definition[None, R]: ...


class DecoratorWithPayload(Protocol[P]):
    """Makes the handler agree with its cleanup about the payload."""

    @overload
    def __call__(self, function: Callable[[AsyncTask, P], Awaitable[R]], /) -> Definition[P, R]: ...

    @overload
    def __call__(self, function: Callable[[Task, P], R], /) -> Definition[P, R]: ...


@overload
def define(
    *,
    name: str | None = None,
    timeout: Duration | None = None,
    cleanup: Callable[[Any, P, TaskOutcome], object],
    cleanup_attempts: int | None = None,
    cleanup_timeout: Duration | None = None,
    **defaults: Unpack[Defaults],
) -> DecoratorWithPayload[P]: ...


@overload
def define(
    *,
    name: str | None = None,
    timeout: Duration | None = None,
    cleanup: Callable[[Any, TaskOutcome], object] | None = None,
    cleanup_attempts: int | None = None,
    cleanup_timeout: Duration | None = None,
    **defaults: Unpack[Defaults],
) -> Decorator: ...


def define(
    *misplaced: object,
    name: str | None = None,
    timeout: Duration | None = None,
    cleanup: Callable[..., object] | None = None,
    cleanup_attempts: int | None = None,
    cleanup_timeout: Duration | None = None,
    **defaults: Unpack[Defaults],
) -> Any:
    """Turns a function that takes a task, and optionally a payload, into a `Definition`.

    ```python
    @define(timeout=60)
    def draft(task: Task, topic: str) -> str:
        return task.step("ask", ask_model, topic)

    task_id = coord.create_task(draft.new("Tides"))
    coord.work([draft], until_empty=True)
    print(draft.result(coord.wait_task(task_id)))
    ```

    `name` is the tag of its tasks, and defaults to the function's name. `defaults` are `priority`, `max_attempts`,
    `backoff`, `requires` and `group_limit`, as in `NewTask`. `group_limit` only applies to tasks that you put in a
    `group`. Types that JSON doesn't have, such as dataclasses, need pydantic.

    A run that takes longer than `timeout` is stopped as if it had lost its task, and counts as a failed attempt.
    `cleanup` runs as a task of its own, each time that one of these fails for good or is cancelled. It takes the same
    arguments as the handler, followed by that task's `TaskOutcome`. It has ten attempts and no timeout, unless you
    set `cleanup_attempts` and `cleanup_timeout`.
    """
    if misplaced:
        raise TypeError("define only takes keyword arguments; write `@define()`, or `@define(name=...)`")
    return lambda function: Definition[Any, Any](
        function, name, timeout, cleanup, defaults, cleanup_attempts, cleanup_timeout
    )
