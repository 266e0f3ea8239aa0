"""A kind of task, with the types of its arguments and its result."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from datetime import datetime
from inspect import Parameter
from types import GenericAlias
from typing import TYPE_CHECKING, Any, Concatenate, Generic, Literal, Protocol, TypedDict, TypeVar, cast, overload

from . import _json, _native
from ._bridge import parse
from ._bridge.parse import Duration, Paths, Priority, Words
from ._calling.builder import TaskBuilder, TaskHandle
from ._calling.modules import name_module
from ._calling.parameters import Cleanup, Parameters
from ._new_task import NewTask, encode
from ._typed.annotations import unwrap_partial
from .errors import InvalidInput
from .records import TaskOutcome

if TYPE_CHECKING:
    from typing_extensions import ParamSpec, Unpack

    from .aio import Task as AsyncTask
    from .blocking import Task

    A = ParamSpec("A", default=...)
else:
    from typing import ParamSpec

    A = ParamSpec("A")

B = ParamSpec("B")
P = TypeVar("P")
R = TypeVar("R")
P_contra = TypeVar("P_contra", contravariant=True)
R_co = TypeVar("R_co", covariant=True)
T_contra = TypeVar("T_contra", contravariant=True)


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


class BuilderOptions(Options, total=False):
    topic: str | None
    message_key: str | None


class Definition(Generic[P, R, A]):
    """A kind of task, whose payload is a `P` and whose result is an `R`. `define` makes one from a function."""

    if not TYPE_CHECKING:
        # `A`, the handler's parameters, may be left out. Before Python 3.13, `Generic` doesn't allow that.
        __class_getitem__ = classmethod(GenericAlias)

    def __init__(
        self,
        function: Callable[..., Any],
        name: str | None,
        timeout: Duration | None,
        cleanup: Callable[..., Any] | None,
        defaults: Defaults,
        cleanup_attempts: int | None = None,
        cleanup_timeout: Duration | None = None,
        schedule: str | None = None,
        zone: str | None = None,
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
        self._schedule = parse.optional(parse.text, "schedule", schedule)
        self._zone = parse.optional(parse.text, "zone", zone) or "UTC"
        self._module = name_module(getattr(unwrap_partial(function), "__module__", None) or "__main__")
        self._parameters = Parameters(self.name, function)
        self._call_cleanup = None if cleanup is None else Cleanup(self.name, cleanup, self._parameters)

        if unknown := defaults.keys() - Defaults.__annotations__.keys():
            own = ["name", "timeout", "schedule", "zone", "cleanup", "cleanup_attempts", "cleanup_timeout"]
            allowed = ", ".join([*own, *Defaults.__annotations__])
            raise TypeError(f"define has no option called {min(unknown)}; it takes {allowed}")
        if cleanup is None and (self._cleanup_attempts or self._cleanup_timeout):
            raise TypeError(f"{self.name} sets cleanup_attempts or cleanup_timeout, but has no cleanup; pass one")
        if schedule is None and zone is not None:
            raise TypeError(f"{self.name} sets a zone, but has no schedule; pass one")
        if schedule is not None and not self._parameters.are_optional():
            raise TypeError(f"{self.name} has a schedule, which passes no arguments; give its parameters defaults")
        _native.check_tag(self.name)
        encode(NewTask(self.name, **defaults))

    def __repr__(self) -> str:
        return f"<definition {self.name}>"

    def enqueue(self, /, *args: A.args, **kwargs: A.kwargs) -> TaskHandle[R]:
        """Creates a task that calls the handler with these arguments. Raises `InvalidInput` if one doesn't fit.

        It opens one session for the process, which follows your settings. A handler uses its worker's, and its replays
        and retries don't create the task again. A test needs a `WorkflowTest`, or a session that's in a `TempWorkspace`
        or called `test`.
        """
        return self.using().enqueue(*args, **kwargs)

    async def aenqueue(self, /, *args: A.args, **kwargs: A.kwargs) -> TaskHandle[R]:
        """Like `enqueue`, for asyncio. Either one works with either kind of handler."""
        return await self.using().aenqueue(*args, **kwargs)

    def using(self, **options: Unpack[BuilderOptions]) -> TaskBuilder[A, R]:
        """Sets a task's options, as in `bill.using(key="order/7", delay=60).enqueue(7)`.

        They're the fields of `NewTask`, apart from `lease` and `cleanup`, and override the defaults. With a `key`, only
        the name and the arguments have to match for the task to count as a repeat. `topic` and `message_key` are for
        `TaskBuilder.send`.
        """
        if unknown := options.keys() - BuilderOptions.__annotations__.keys():
            allowed = ", ".join(BuilderOptions.__annotations__)
            raise TypeError(f"{self.name} has no option called {min(unknown)}; its options are {allowed}")

        fields: dict[str, Any] = {"title": self.name, **self._defaults, **options}
        fields.update(_definition=self.name, _module=self._module, _parameters=self._parameters.names)
        fields["tags"] = [self.name, *parse.words("tags", options.get("tags", ()))]
        if options.get("group") is None:
            fields["group_limit"] = options.get("group_limit")
        if self._cleanup is not None:
            fields.update(cleanup=self._cleanup_tag, _cleanup_attempts=self._cleanup_attempts)
        return TaskBuilder(self._parameters, fields, self.result)

    @overload
    def new(self, /, *args: A.args, **kwargs: A.kwargs) -> NewTask: ...

    @overload
    def new(self: Definition[None, R, ...], /, **options: Unpack[Options]) -> NewTask: ...

    @overload
    def new(self, /, payload: P, **options: Unpack[Options]) -> NewTask: ...

    def new(self, /, *args: Any, **keywords: Any) -> NewTask:
        """Builds a `NewTask` from the handler's arguments, for `subtasks`, `create_task` or `schedule`.

        It also takes the options of `using`, unless one has the same name as a parameter.
        """
        first, names = self._parameters.first, set(self._parameters.named)
        if not args and "payload" in keywords.keys() - names:
            args = (keywords.pop("payload"),)
        if not args and first is not None:
            names.add(first.name)

        if clashes := keywords.keys() & names & Options.__annotations__.keys():
            advice = f"write {self.name}.using(OPTIONS).new(ARGUMENTS)"
            raise TypeError(f"`{min(clashes)}` is both an option and a parameter of {self.name}; {advice}")
        kwargs = {name: keywords.pop(name) for name in keywords.keys() & names}
        builder: TaskBuilder[..., R] = self.using(**keywords)

        # Here, a payload of `None` is the same as none.
        if first is None and len(args) == 1:
            self._parameters.check_payload(_json.encode_input("payload", args[0]))
            args = ()
        elif first is not None and not args and first.name not in kwargs and first.default is Parameter.empty:
            args = (None,)
        return builder.new(*args, **kwargs)

    def result(self, outcome: TaskOutcome) -> R:
        """Like `TaskOutcome.result`, but returns the type that the handler declares."""
        text = parse.instance(TaskOutcome, "outcome", outcome)._require_json()
        return cast(R, self._parameters.read_result(f"the result of task {outcome.id}", text))

    def _make_task_handle(self, task_id: str) -> TaskHandle[R]:
        return self.using()._make_task_handle(task_id)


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


def _find_name(function: Callable[..., Any]) -> str:
    """Returns the name of a function, of the one inside a `partial`, or of a callable object's class."""
    inner = unwrap_partial(function)
    return getattr(function, "__name__", None) or getattr(inner, "__name__", type(inner).__name__)


class Handler(Protocol[T_contra, P_contra, R_co, B]):  # pyright: ignore[reportInvalidTypeVarUse]
    """Matches a function twice, so that type checkers infer both its payload and all its parameters."""

    @overload
    def __call__(self, task: T_contra, payload: P_contra, /, *args: Any, **kwargs: Any) -> R_co: ...

    @overload
    def __call__(self, task: T_contra, /, *args: B.args, **kwargs: B.kwargs) -> R_co: ...


class DecoratorWithPayload(Protocol[P]):
    """Makes the handler agree with its cleanup about the payload."""

    @overload
    def __call__(self, function: Handler[AsyncTask, P, Awaitable[R], B], /) -> Definition[P, R, B]: ...

    @overload
    def __call__(self, function: Handler[Task, P, R, B], /) -> Definition[P, R, B]: ...


class Decorator(Protocol):
    @overload
    def __call__(  # pyright: ignore[reportOverlappingOverload]
        self, function: Handler[AsyncTask, P, Awaitable[R], B], /
    ) -> Definition[P, R, B]: ...

    @overload
    def __call__(self, function: Callable[Concatenate[AsyncTask, B], Awaitable[R]], /) -> Definition[None, R, B]: ...

    @overload
    def __call__(  # pyright: ignore[reportOverlappingOverload]
        self, function: Handler[Task, P, R, B], /
    ) -> Definition[P, R, B]: ...

    @overload
    def __call__(self, function: Callable[Concatenate[Task, B], R], /) -> Definition[None, R, B]: ...


class Settings(Defaults, total=False):
    name: str | None
    timeout: Duration | None
    schedule: str | None
    zone: str | None
    cleanup_attempts: int | None
    cleanup_timeout: Duration | None


@overload
def define(  # type: ignore[overload-overlap]  # pyright: ignore[reportOverlappingOverload]
    *, cleanup: Callable[[Any, P, TaskOutcome], object], **settings: Unpack[Settings]
) -> DecoratorWithPayload[P]: ...


@overload
def define(*, cleanup: Callable[..., object] | None = None, **settings: Unpack[Settings]) -> Decorator: ...


def define(
    *misplaced: object,
    name: str | None = None,
    timeout: Duration | None = None,
    schedule: str | None = None,
    zone: str | None = None,
    cleanup: Callable[..., object] | None = None,
    cleanup_attempts: int | None = None,
    cleanup_timeout: Duration | None = None,
    **defaults: Unpack[Defaults],
) -> Any:
    """Turns a function that takes a task, followed by any other parameters, into a `Definition`.

    ```python
    @define(timeout=60)
    def draft(task: Task, topic: str, words: int = 300) -> str:
        return task.step("ask", ask_model, f"Write {words} words about {topic}")

    task_id = coord.create_task(draft.new("Tides", words=50))
    coord.work([draft], until_empty=True)
    print(draft.result(coord.wait_task(task_id)))
    ```

    `name` is the tag of its tasks, and defaults to the function's name. `defaults` are `priority`, `max_attempts`,
    `backoff`, `requires` and `group_limit`, as in `NewTask`. `group_limit` only applies to tasks that you put in a
    `group`. Types that JSON doesn't have, such as dataclasses, need pydantic.

    `schedule` is a cron expression, in UTC unless you pass a `zone`. Each worker that serves the definition starts it,
    as `CoordinationClient.schedule` does with `skip_if_unfinished=True`.

    A run that takes longer than `timeout` is stopped as if it had lost its task, and counts as a failed attempt.
    `cleanup` runs as a task of its own, each time that one of these fails for good or is cancelled. It takes the task,
    the payload, any of the handler's other parameters under the same names, and the `TaskOutcome` of the task that
    ended. It has ten attempts and no timeout, unless you set `cleanup_attempts` and `cleanup_timeout`.
    """
    if misplaced:
        raise TypeError("define only takes keyword arguments; write `@define()`, or `@define(name=...)`")
    return lambda function: Definition(
        function, name, timeout, cleanup, defaults, cleanup_attempts, cleanup_timeout, schedule, zone
    )
