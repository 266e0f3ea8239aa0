"""Lets `@step` and `enqueue` find their task in the threads and pools that a handler uses.

Unlike asyncio tasks, those don't inherit context variables.
"""

from __future__ import annotations

import functools
import threading
from collections.abc import Callable
from typing import Any

from .run import Run, current_run
from .steps import capture_scope, find_enclosing_step


@functools.cache
def follow_threads() -> None:
    """Changes nothing for the code outside a task."""
    from concurrent.futures import ThreadPoolExecutor  # Importing it up front would slow down startup.

    start = threading.Thread.start
    submit: Callable[..., Any] = ThreadPoolExecutor.submit

    @functools.wraps(start)
    def start_in_task(self: threading.Thread) -> None:
        if (run := current_run.get()) is not None:
            bound = _bind(run, self.run)

            def run_once() -> None:
                # The thread would otherwise be part of a cycle.
                del vars(self)["run"]
                try:
                    bound()
                finally:
                    run.threads.discard(id(self))

            vars(self)["run"] = run_once
            if find_enclosing_step(run.task) is None:
                run.threads.add(id(self))
        start(self)

    @functools.wraps(submit)
    def submit_in_task(self: ThreadPoolExecutor, function: Any, /, *args: Any, **kwargs: Any) -> Any:
        # A subclass may pickle the function, in order to run it in another interpreter.
        if (run := current_run.get()) is None or type(self).__name__ == "InterpreterPoolExecutor":
            return submit(self, function, *args, **kwargs)

        bound = _bind(run, function)
        # This may start one of the pool's threads, which will later serve other tasks too.
        token = current_run.set(None)
        try:
            job = submit(self, bound, *args, **kwargs)
        finally:
            current_run.reset(token)

        if find_enclosing_step(run.task) is None:
            run.threads.add(job)
            job.add_done_callback(run.threads.discard)
        return job

    threading.Thread.start = start_in_task  # type: ignore[method-assign]
    ThreadPoolExecutor.submit = submit_in_task  # type: ignore[method-assign, assignment]


def _bind(run: Run, function: Callable[..., Any]) -> Callable[..., Any]:
    """Makes a function run in the caller's task, step and section."""
    scope = capture_scope(run)

    def call(*args: Any, **kwargs: Any) -> Any:
        tokens = [variable.set(value) for variable, value in scope]
        try:
            return function(*args, **kwargs)
        finally:
            for token in tokens:
                token.var.reset(token)

    return call
