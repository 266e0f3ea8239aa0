"""The description of a task to be created."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import KW_ONLY, dataclass, field
from datetime import datetime
from typing import Literal

from . import _json
from ._bridge import parse
from ._bridge.parse import Duration, Paths, Priority, Words
from ._typed.copying import capture
from .errors import InvalidInput, Refused


@dataclass(frozen=True)
class NewTask:
    """A task to pass to `create_task` or `create_tasks`. `create_task` also takes its fields as arguments.

    It keeps a copy of its values, so later changes to your own objects don't affect it.
    """

    title: str
    """A one-line summary."""
    _: KW_ONLY
    description: str | None = None
    """A longer description of the work."""
    tags: Words = ()
    """Labels that workers use to select tasks."""
    priority: Priority = 3
    """From 1 to 5, where 5 is claimed first. `"low"`, `"normal"` and `"high"` stand for 1, 3 and 5."""
    payload: object = None
    """Data for the worker: a JSON value, or a typed one such as a model or a dataclass, of up to 1 MiB."""
    depends_on: Words = ()
    """The IDs of up to 256 tasks that have to complete first."""
    key: str | None = None
    """An idempotency key. Repeating the call returns the same task while it's unfinished, and for at least a day."""
    touches: Paths = ()
    """The paths that the work will change. AgentCoord tries not to hand out a task while its paths are in use."""
    requires: Words = ()
    """The task can only be claimed by a session that has all of these capabilities."""
    max_attempts: int | None = None
    """How many times the task may be attempted. By default, a library allows ten, and `tasks work` three."""
    backoff: Duration | None = None
    """The delay before the first retry, one second by default. It doubles with each failure."""
    lease: Duration | None = None
    """How long a claim lasts unless it's extended. By default, it lasts as long as the claiming session."""
    delay: Duration | None = None
    """How long after its creation the task can be claimed, by the backend's clock."""
    not_before: datetime | None = None
    """The earliest time that the task can be claimed. This is an alternative to `delay`."""
    group: str | None = None
    """A name such as `"chat/42"`. A group's tasks run one at a time and in order, even through retries and waits."""
    group_limit: int | None = None
    """How many of the group's tasks may run at once, up to 256. Groups take turns, however many tasks each one has."""
    replace: bool = False
    """Cancels the group's unfinished tasks, up to 64. Nothing is cancelled if `key` matches an existing task."""
    rerun: bool | Literal["queue"] = False
    """Creates the task again if the one with this `key` has finished. With `"queue"`, this also updates that task if it
    hasn't started, or queues a single new task behind it if it has."""
    cleanup: str | None = None
    """A tag such as `"review.cleanup"`, for a task to create whenever this one fails permanently or is cancelled."""
    _definition: str | None = field(default=None, repr=False)
    _cleanup_attempts: int | None = field(default=None, repr=False)
    _module: str | None = field(default=None, repr=False)
    _parameters: tuple[str, ...] = field(default=(), repr=False)
    _arguments: dict[str, object] | None = field(default=None, repr=False)
    # Whether a payload of `None` is stored, because it overrides a parameter's default.
    _stores_none: bool = field(default=False, repr=False)

    def __post_init__(self) -> None:
        # A payload that's too large, or contains itself, is refused when the task is created.
        with suppress(InvalidInput, RecursionError):
            _json.check_size("payload", self.payload)
            _json.check_size("arguments", self._arguments)
            vars(self)["payload"] = capture(self.payload, {})
            vars(self)["_arguments"] = capture(self._arguments, {})

        for name in ("tags", "depends_on", "touches", "requires"):
            words = getattr(self, name)
            if not isinstance(words, tuple | str | bytes | Mapping) and isinstance(words, Iterable):
                vars(self)[name] = parse.collect(name, words)


def encode(task: object, trace_context: str | None = None, *, is_subtask: bool = False) -> dict[str, object]:
    """Converts a task, or just a title, to the form that the native module takes."""
    if isinstance(task, str):
        task = NewTask(task)
    if not isinstance(task, NewTask):
        raise TypeError(f"each of the tasks must be a NewTask or a title, not {type(task).__name__}")
    if not isinstance(task.not_before, datetime | None):
        raise TypeError(f"not_before must be a datetime, not {type(task.not_before).__name__}; for seconds, use delay")
    if task.rerun not in (True, False, None, "queue"):
        raise TypeError(f'rerun must be True, False or "queue", not {task.rerun!r}')

    payload = _json.encode_input("payload", task.payload) or ("null" if task._stores_none else None)
    arguments = _json.encode_input("arguments", task._arguments or None)
    # Only these payloads are ever compared with an earlier one.
    is_compared = is_subtask or task.key is not None

    return {
        "title": parse.text("title", task.title),
        "description": parse.optional(parse.text, "description", task.description),
        "tags": parse.words("tags", task.tags),
        "priority": parse.priority("priority", task.priority),
        "payload": payload,
        "payload_defaults": _json.list_defaults(task.payload, payload) if is_compared and payload else [],
        "arguments": arguments,
        "argument_defaults": _json.list_defaults(task._arguments, arguments) if is_compared and arguments else [],
        "depends_on": parse.words("depends_on", task.depends_on),
        "key": parse.optional(parse.text, "key", task.key),
        "touches": parse.paths("touches", task.touches),
        "requires": parse.words("requires", task.requires),
        "max_attempts": parse.optional(parse.integer, "max_attempts", task.max_attempts),
        "backoff": parse.optional(parse.seconds, "backoff", task.backoff),
        "lease": parse.optional(parse.seconds, "lease", task.lease),
        "delay": parse.optional(parse.time_left, "delay", task.delay),
        "not_before": None if task.not_before is None else task.not_before.timestamp(),
        "group": parse.optional(parse.text, "group", task.group),
        "group_limit": parse.optional(parse.integer, "group_limit", task.group_limit),
        "replace": parse.flag("replace", task.replace),
        "rerun": task.rerun != "queue" and bool(task.rerun),
        "queue_rerun": task.rerun == "queue",
        "cleanup": parse.optional(parse.text, "cleanup", task.cleanup),
        "cleanup_attempts": task._cleanup_attempts,
        "definition": task._definition,
        "module": task._module,
        "parameters": list(task._parameters),
        "trace_context": trace_context,
    }


def require_same_classes(tasks: list[dict[str, object]], ids: list[str], stored: dict[str, list[str | None]]) -> None:
    """Fails if a key has found a task with the same JSON, but another class. `stored` has payloads and arguments."""
    if not stored:
        return

    from ._typed.restoring import find_other_class
    from ._typed.trailer import find_shape

    for task, task_id in zip(tasks, ids, strict=True):
        for texts in zip(stored.get(task_id, []), [task["payload"], task["arguments"]], strict=False):
            if classes := find_other_class(*(find_shape(str(text)) or {} for text in texts)):
                old, new = classes
                message = f"the key {task['key']!r} belongs to task {task_id}, which has a {old} instead of this {new}"
                raise Refused(f"{message}; use another key", rule="key_reused")
