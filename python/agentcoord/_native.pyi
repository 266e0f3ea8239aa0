"""Types of the native module (`crates/agentcoord-python/`)."""

from collections.abc import Callable
from datetime import datetime
from typing import Generic, TypeVar

T = TypeVar("T")

class Call(Generic[T]):
    def wait(self) -> T: ...
    def start(self, done: Callable[[T | None, BaseException | None], object]) -> None: ...
    def cancel(self) -> None: ...

class Message:
    """A message in the agent's inbox."""

    @property
    def thread(self) -> str:
        """The id of its thread."""
    @property
    def title(self) -> str:
        """The title of its thread."""
    @property
    def author(self) -> str:
        """The agent or person that wrote it."""
    @property
    def text(self) -> str: ...
    @property
    def posted_at(self) -> datetime: ...
    @property
    def number(self) -> int:
        """Its place among all messages."""

class Lock:
    @property
    def paths(self) -> list[str]: ...
    @property
    def token(self) -> int: ...
    def release(self) -> Call[None]: ...
    def renew(self, ttl: float) -> Call[None]: ...
    def is_held(self) -> Call[bool]: ...

class Task:
    @property
    def id(self) -> str: ...
    @property
    def title(self) -> str: ...
    @property
    def description(self) -> str | None: ...
    @property
    def payload(self) -> str | None: ...
    @property
    def tags(self) -> list[str]: ...
    @property
    def priority(self) -> int: ...
    @property
    def attempt(self) -> int: ...
    def complete(self, result: str | None) -> Call[None]: ...
    def fail(self, reason: str, retry: bool) -> Call[None]: ...
    def release(self) -> Call[None]: ...
    def progress(self, note: str, percent: int | None) -> Call[None]: ...
    def extend(self, lease: float) -> Call[None]: ...

class Approval:
    @property
    def id(self) -> str: ...
    def decision(self, wait: float) -> Call[tuple[str, str | None, str | None]]: ...

class Session:
    @property
    def name(self) -> str: ...
    def close(self) -> Call[None] | None: ...
    def working_on(self, what: str) -> Call[None]: ...
    def lock(
        self,
        paths: list[str],
        *,
        intent: str | None,
        wait: float,
        ttl: float | None,
        shared: bool,
        lane: str,
        within: Lock | Task | None,
    ) -> Call[Lock]: ...
    def create_task(
        self,
        title: str,
        *,
        description: str | None,
        tags: list[str],
        priority: int,
        payload: str | None,
        depends_on: list[str],
        touches: list[str],
        key: str | None,
    ) -> Call[str]: ...
    def claim_task(self, tags: list[str], *, wait: float, lease: float | None) -> Call[Task | None]: ...
    def post_thread(
        self, title: str, message: str, *, priority: str, tags: list[str], to: list[str]
    ) -> Call[str]: ...
    def reply(self, thread: str, message: str, *, to: list[str]) -> Call[None]: ...
    def inbox(self, limit: int) -> Call[list[Message]]: ...
    def mark_read(self, up_to: int) -> Call[None]: ...
    def request_approval(
        self,
        action_type: str,
        description: str,
        *,
        payload: str | None,
        diff: str | None,
        quorum: int,
        expires_in: float | None,
        key: str | None,
    ) -> Call[Approval]: ...
    def log_decision(self, decision_type: str, context: str, reason: str) -> Call[int]: ...

def open(
    *,
    name: str,
    role: str,
    working_on: str | None,
    capabilities: list[str],
    redis_url: str | None,
    backend: str | None,
    namespace: str | None,
    directory: str,
    state_dir: str | None,
    state_home: str | None,
    use_settings: bool | None,
) -> Call[Session]: ...

def end() -> None: ...
