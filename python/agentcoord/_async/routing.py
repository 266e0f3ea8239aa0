"""Turns definitions, and whatever surrounds their runs, into the one handler that a worker runs."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from .._awaiting import run
from .._bridge import parse
from .._calling.modules import both_define
from .._calling.parameters import require_finished
from .._definition import Definition
from .._worker.asyncio_pool import Around, Handler, check_arguments, enter
from ..errors import Fatal, InvalidInput

if TYPE_CHECKING:
    from ..aio import Task

Definitions = Definition[Any, Any] | Iterable[Definition[Any, Any]]


@dataclass(frozen=True)
class Routes:
    """What a worker runs, and for which tasks."""

    handler: Handler[Task]
    tags: list[str]
    timeouts: list[tuple[str, float]]
    definitions: list[Definition[Any, Any]]


def build_routes(handler: Handler[Task] | Definitions, tags: list[str]) -> Routes:
    """Accepts a plain handler with its tags, or definitions, which have their own."""
    if callable(handler) or not isinstance(handler, Definition | Iterable):
        # The worker checks this handler itself.
        return Routes(handler, tags, [], [])
    if tags:
        raise TypeError(f"definitions supply their own tags, so leave out {tags}")

    by_tag = _index_by_tag(parse.collect("handler", handler))

    async def route(task: Task) -> object:
        matching = [tag for tag in task.tags if tag in by_tag]
        if len(matching) != 1:
            names = ", ".join(task.tags)
            raise Fatal(f"its tags must name exactly one of the worker's definitions, but they are: {names}")
        return await _call(by_tag[matching[0]], task, matching[0])

    timeouts = {tag: each._timeout if tag == each.name else each._cleanup_timeout for tag, each in by_tag.items()}
    limited = [(tag, timeout) for tag, timeout in timeouts.items() if timeout]
    return Routes(route, list(by_tag), limited, list(dict.fromkeys(by_tag.values())))


def surround(handler: Handler[Task], around: Around[Task] | None) -> Handler[Task]:
    """Runs a handler inside a context manager, which sees a wait as a normal exit and can't swallow an exception."""
    if around is None:
        return handler

    async def handle(task: Task) -> object:
        escaped: list[BaseException] = []
        try:
            async with enter(around(task)):
                try:
                    return await handler(task)
                except BaseException as error:
                    escaped.append(error)
                    # A framework may have wrapped the wait's exception in another.
                    if not task._task.is_suspended:
                        raise
        except Exception:
            # After a wait, this is the context manager's own error, which the worker would otherwise ignore.
            task._task.withdraw_suspension()
            raise
        else:
            raise escaped[0]
        finally:
            # The exception's traceback includes this frame. That cycle would keep the handler's locals alive.
            escaped.clear()

    return handle


def _index_by_tag(definitions: Iterable[object]) -> dict[str, Definition[Any, Any]]:
    """Also checks that this worker can run them."""
    by_tag: dict[str, Definition[Any, Any]] = {}
    for definition in definitions:
        if not isinstance(definition, Definition):
            raise TypeError(f"each handler must be a definition, not {definition!r}; decorate it with @define()")
        definition._parameters.check_types()

        for tag, function in [(definition.name, definition.function), (definition._cleanup_tag, definition._cleanup)]:
            if function is None:
                continue
            check_arguments(function, None)
            if by_tag.setdefault(tag, definition) is not definition:
                message = f"two definitions are called {tag}; rename one of them, as in @define(name=...)"
                raise InvalidInput(message, field="handler", given=tag, allowed="one definition for each name")

    if not by_tag:
        message = "the list of definitions is empty; pass at least one"
        raise InvalidInput(message, field="handler", given="[]", allowed="at least one definition")
    return by_tag


async def _call(definition: Definition[Any, Any], task: Task, tag: str) -> object:
    name, own, other = definition.name, definition._module, task._task.module
    if other is not None and other != own and both_define(name, own, other):
        raise Fatal(
            f"it was created for {name} in {other}, but this worker runs another {name}, from {own or 'its script'}; "
            "rename one of them, as in @define(name=...)"
        )

    # This only fails the attempt. During a deploy, the next one may reach a worker with other code.
    definition._parameters.check_names(task._task.payload, task._task.arguments, task._task.parameters)
    try:
        payload = definition._parameters.read_payload(task._task.payload)
        arguments = definition._parameters.read_arguments(task._task.arguments)
    except InvalidInput as error:
        raise Fatal(f"{error}; make the type accept it and retry the task, or create a new one") from None

    if tag == definition.name or definition._call_cleanup is None:
        task._task.notes["encode_result"] = definition._parameters.encode_result
        return require_finished(tag, await definition.function(task, *payload, **arguments))

    ended = await run(task._task.ended_task())
    if ended is None:
        raise Fatal("it has a cleanup's tag, but no task's ending has created it")
    require_finished(tag, await definition._call_cleanup([task, *payload], arguments, ended))
    return None
