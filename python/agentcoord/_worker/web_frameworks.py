"""Gives each run what Flask and Django give each request, if the program uses them."""

from __future__ import annotations

import contextvars
import importlib
import sys
from collections.abc import AsyncGenerator, Callable, Generator
from contextlib import asynccontextmanager, contextmanager, suppress
from typing import Any


def list_setups(*, is_async: bool) -> list[Callable[[object], Any]]:
    """Returns the functions to run each handler inside, like `around`. Call this where the worker is started."""
    setups: list[Callable[[object], Any]] = []

    flask = sys.modules.get("flask")
    if flask is not None and flask.has_app_context():
        app = flask.current_app._get_current_object()
        setups.append(lambda task: app.app_context())

    if "django.conf" in sys.modules:
        setups += [_separate_caches, _refresh_connections_async if is_async else _refresh_connections]
    return setups


def _find_django_handler(module: str, name: str) -> Any:
    """Returns Django's `connections` or `caches`, or `None` if the program can't have used it yet."""
    return getattr(sys.modules.get(module), name, None) if sys.modules["django.conf"].settings.configured else None


def _close_old_connections() -> None:
    if (connections := _find_django_handler("django.db", "connections")) is not None:
        for connection in connections.all(initialized_only=True):
            # Django would close it, which breaks a test that shares its transaction with the handler.
            if not connection.in_atomic_block:
                connection.close_if_unusable_or_obsolete()


@contextmanager
def _refresh_connections(task: object) -> Generator[None, None, None]:
    _close_old_connections()
    try:
        yield
    finally:
        _close_old_connections()


@asynccontextmanager
async def _refresh_connections_async(task: object) -> AsyncGenerator[None, None]:
    asgiref = importlib.import_module("asgiref.sync")
    close_old_connections = asgiref.sync_to_async(_close_old_connections)

    # Connections belong to the thread that runs the queries. As with a request, each run gets one of its own.
    async with asgiref.ThreadSensitiveContext():
        await close_old_connections()
        try:
            yield
        finally:
            await close_old_connections()


@contextmanager
def _separate_caches(task: object) -> Generator[None, None, None]:
    """Forgets the cache clients that a run has inherited with its context, and closes the ones that it creates."""
    # Before version 3.9, asgiref keeps them in a dictionary that all copies of the context share.
    for variable, value in contextvars.copy_context().items():
        if variable.name == "asgiref.local" and isinstance(value, dict):
            variable.set(value.copy())

    if (caches := _find_django_handler("django.core.cache", "caches")) is not None:
        for alias in caches:
            # There's nothing to forget if the cache hasn't been used.
            with suppress(AttributeError):
                del caches[alias]
    try:
        yield
    finally:
        if (caches := _find_django_handler("django.core.cache", "caches")) is not None:
            caches.close_all()
