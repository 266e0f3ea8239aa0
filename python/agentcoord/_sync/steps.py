# Generated from _async/steps.py by `cargo xtask docs`. Don't edit it.
"""Runs a step's function, or replays its outcome."""

from __future__ import annotations

import sys
import threading
from typing import TYPE_CHECKING, Any

from .. import _native
from .._waiting import (
    call_within,
    hand_over,
    let_handler_react,
    let_rivals_open,
    pause,
    require_decided,
    resolve,
    run,
    run_in_turn,
    watch_handler,
)
from .._worker.thread_pool import Handler
from .._workflow.failures.severity import find_retry_delay, unwrap
from .._workflow.identities.description import Description
from .._workflow.inheritance import follow_threads
from .._workflow.run import Postponed, Run, current_run
from .._workflow.steps import OpenStep, StepCall, import_codec, is_failure, record_failure, replay_failure
from .._workflow.telemetry import report_step

if TYPE_CHECKING:
    from .._workflow.results.codec import ResultCodec
    from ..blocking import Task


def as_run(handler: Handler[Task]) -> Handler[Task]:
    """Lets `@step` find a handler's task, and ends the handler with the error that has postponed a step, if any."""

    follow_threads()

    def handle(task: Task) -> object:
        state, result = task._run, None
        state.entry, state.thread = sys._getframe().f_code, threading.get_ident()
        current_run.set(state)
        try:
            with watch_handler(state):
                result = handler(task)
            state.has_returned = not state.task.is_suspended
        except BaseException as error:
            if not isinstance(unwrap(error), Postponed):
                raise

        if state.postponing_error is None:
            return result
        try:
            raise state.postponing_error
        finally:
            # Its traceback includes this frame. That cycle would keep the handler's locals alive.
            state.postponing_error = Postponed()

    return handle


def run_step(state: Run, call: StepCall, description: Description) -> Any:
    with OpenStep(state, call.name, description) as step:
        codec = import_codec()(state.task, step, step.name, call.cls, call.function, call.args, call.kwargs)
        if step.is_new:
            let_rivals_open(state)
        if (saved := replay(state, step)) is not None:
            return codec.decode(saved)

        let_handler_react(state)
        require_decided(state.task)
        with report_step(state.task, call.name):
            codec.check_call()
            try:
                result = _keep_trying(call, step, state)
            except BaseException as error:
                if is_failure(error):
                    run_in_turn(step, step.wait_for_turn())
                    hand_over(state, step)
                    record_failure(step, error)
                raise

            state.streams.finish(step.name, result)
            description.record_changes(step)
            state.has_new_steps = True
            return save(state, codec, result)


def run_unsaved(call: StepCall) -> Any:
    """Calls a `@step` function outside a task, or inside another step."""
    return _keep_trying(call, None)


def _keep_trying(call: StepCall, step: _native.Step | None, state: Run | None = None) -> object:
    failures = 0
    while True:
        try:
            if call.timeout is None:
                return resolve(call.function(*call.args, **call.kwargs))
            return call_within(call.name, call.timeout, lambda: call.function(*call.args, **call.kwargs))
        except Exception as error:
            if state is not None and step is not None:
                state.streams.forget(step.name)
            failures += 1
            delay = find_retry_delay(error) if call.retries and is_failure(error) else None
            if delay is None or not _wait_for_retry(call, step, failures, delay):
                raise


def _wait_for_retry(call: StepCall, step: _native.Step | None, failures: int, min_delay: float) -> bool:
    if step is not None:
        return run(step.wait_for_retry(call.retries, min_delay))
    if failures <= call.retries:
        pause(max(_native.Step.delay_after(failures), min_delay))
    return failures <= call.retries


def replay(state: Run, step: _native.Step) -> str | None:
    """Returns a saved result, or raises a saved exception. If there's neither, the function has to be called."""
    call = step.replay()
    # Just after a save, this usually finishes at once, without a switch to another thread.
    is_finished = step.can_replay_in_memory and call.poll()
    saved, failure = call.take() if is_finished else run_in_turn(step, call)
    while failure is not None:
        hand_over(state, step)
        replay_failure(state.task, step, failure)
        saved, failure = run_in_turn(step, step.replay())

    if saved is not None:
        hand_over(state, step)
    return saved


def save(state: Run, codec: ResultCodec, result: object) -> object:
    # Saving comes first, so that a mistake in the type doesn't lose the result.
    saved = codec.encode(result)
    run_in_turn(codec.step, codec.step.save(saved))
    hand_over(state, codec.step)
    return codec.decode(saved)
