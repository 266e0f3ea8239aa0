"""Stops the process's workers on SIGTERM, so that a deploy neither repeats a step nor counts as a crash.

If the program handles the signal, as a server does, exiting is left to it. Otherwise, the process then dies of the
signal, as it would have anyway. `SystemExit` wouldn't do, because a program can catch it, and because the interpreter
would wait for any threads that the handlers have started.
"""

from __future__ import annotations

import _thread
import atexit
import os
import signal
import sys
import threading
import time
from collections.abc import Callable, Generator
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from dataclasses import dataclass, field
from types import FrameType

from .. import _native

# How long the backend gets to take the tasks back. If it's unreachable, they return when the session expires.
_RELEASE_TIMEOUT = 5.0
# How long all the exit handlers can take together. An exporter may be unable to reach its collector.
_EXIT_HANDLERS_TIMEOUT = 5.0
# How long each of the other steps can take.
_CLEANUP_TIMEOUT = 1.0
_POLL_INTERVAL = 0.005

_Handler = Callable[[int, FrameType | None], object]


@dataclass
class _State:
    workers: set[_native.Worker] = field(default_factory=set)
    # The program doesn't stop these itself.
    workers_without_until: set[_native.Worker] = field(default_factory=set)
    main_thread_workers: int = 0
    is_forked: bool = False
    is_terminating: bool = False
    is_ready_to_die: bool = False


_state = _State()


def is_terminating() -> bool:
    """Returns whether the process is about to die, in which case `work` mustn't return as if it had finished."""
    return _state.is_terminating


def take_over() -> None:
    """Catches the signal from now on, in place of any other handler. On Windows, Ctrl-Break stands for it."""
    for number in {signal.SIGTERM, getattr(signal, "SIGBREAK", signal.SIGTERM)}:
        signal.signal(number, _on_signal)


def list_workers() -> list[_native.Worker]:
    return list(_state.workers)


@contextmanager
def protect(start: Callable[[], _native.Worker], *, has_until: bool) -> Generator[_native.Worker, None, None]:
    """Starts a worker. Only one on the main thread can catch the signal, but it does so on behalf of them all."""
    state = _state
    with _choose_catcher(state, has_until):
        worker = start()
        state.workers.add(worker)
        if not has_until:
            state.workers_without_until.add(worker)
        try:
            if state.is_terminating:
                worker.release()
            yield worker
        finally:
            state.workers.discard(worker)
            state.workers_without_until.discard(worker)


def _choose_catcher(state: _State, has_until: bool) -> AbstractContextManager[None]:
    if threading.current_thread() is not threading.main_thread():
        return nullcontext()

    current = signal.getsignal(signal.SIGTERM)
    if current is _on_signal or not callable(current):
        return _catch_signal(state)
    if has_until:
        return nullcontext()
    return (current if isinstance(current, _Chain) else _Chain(current)).install()


class _Chain:
    """A signal handler that stops the workers, and then calls the program's own handler."""

    def __init__(self, previous: _Handler) -> None:
        self.previous = previous
        self._installations = 0
        self._exit: SystemExit | None = None

    def __call__(self, number: int, frame: FrameType | None) -> None:
        workers = list(_state.workers_without_until)
        for worker in workers:
            worker.terminate()

        try:
            self.previous(number, frame)
        except SystemExit as error:
            if not (workers and self._installations):
                raise
            # Letting this out now would cut the running steps off.
            self._exit = error

    @contextmanager
    def install(self) -> Generator[None, None, None]:
        self._installations += 1
        try:
            _replace_handler(self.previous, self)
            yield
        finally:
            self._installations -= 1
            if self._installations == 0:
                _replace_handler(self, self.previous)
                if self._exit is not None:
                    raise self._exit


@contextmanager
def _catch_signal(state: _State) -> Generator[None, None, None]:
    state.main_thread_workers += 1
    try:
        _replace_handler(signal.SIG_DFL, _on_signal)
        yield
    finally:
        state.main_thread_workers -= 1
        if state.main_thread_workers == 0 and not state.is_terminating:
            _replace_handler(_on_signal, signal.SIG_DFL)


def _replace_handler(old: object, new: _Handler | signal.Handlers) -> None:
    """Does nothing if the program has installed another handler in the meantime."""
    if signal.getsignal(signal.SIGTERM) is old:
        # In an embedded interpreter, `threading` can be wrong about which thread is the main one.
        with suppress(ValueError):
            signal.signal(signal.SIGTERM, new)


def _on_signal(_number: int, _frame: object) -> None:
    if _state.is_ready_to_die:
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
        signal.raise_signal(signal.SIGTERM)
        # The kernel doesn't apply a signal's default action to PID 1.
        os._exit(128 + signal.SIGTERM)

    # A second signal means nothing. Wrappers forward one that the whole process group has already received.
    if _state.is_terminating:
        return
    _state.is_terminating = True

    workers = list_workers()
    for worker in workers:
        worker.terminate()
    # The main thread has to keep serving the handlers, or may be blocked by one.
    _thread.start_new_thread(_shut_down, (workers,))


def _shut_down(workers: list[_native.Worker]) -> None:
    try:
        grace = max((worker.termination_grace for worker in workers), default=0.0)
        joins = [worker.join() for worker in workers]
        _wait_until(lambda: all(join.wait(0) for join in joins), grace + _RELEASE_TIMEOUT)

        # Cancelled handlers may still be in their `finally` blocks.
        _wait_until(lambda: not _state.workers, _CLEANUP_TIMEOUT)

        if _owns_exit_handlers():
            _run_with_timeout(atexit._run_exitfuncs, _EXIT_HANDLERS_TIMEOUT)
        # A flush blocks if nobody reads the output.
        _run_with_timeout(_flush_output, _CLEANUP_TIMEOUT)

        # Our own exit handler may not have had its turn.
        if closing := _native.close_sessions():
            _wait_until(lambda: closing.wait(0), _CLEANUP_TIMEOUT)

        # Only the main thread can restore the default action.
        _state.is_ready_to_die = True
        os.kill(os.getpid(), signal.SIGTERM)
        time.sleep(_CLEANUP_TIMEOUT)
    finally:
        os._exit(128 + signal.SIGTERM)


def _owns_exit_handlers() -> bool:
    """A forked child has its parent's, which may delete files that the parent is still using."""
    multiprocessing = sys.modules.get("multiprocessing")
    if multiprocessing is None or multiprocessing.parent_process() is None:
        return not _state.is_forked

    # Since Python 3.13, `multiprocessing` removes those.
    is_spawned = multiprocessing.get_start_method() == "spawn" and not _state.is_forked
    return is_spawned or sys.version_info >= (3, 13)


def _run_with_timeout(function: Callable[[], None], timeout: float) -> None:
    thread = threading.Thread(target=function, daemon=True)
    thread.start()
    thread.join(timeout)


def _wait_until(is_done: Callable[[], bool], timeout: float) -> None:
    # Under gevent this is a greenlet, and a native wait would stop all the others.
    deadline = time.monotonic() + timeout
    while not is_done() and time.monotonic() < deadline:
        time.sleep(_POLL_INTERVAL)


def _flush_output() -> None:
    for stream in (sys.stdout, sys.stderr):
        # The stream may be missing, broken or closed.
        with suppress(AttributeError, OSError, ValueError):
            stream.flush()


if sys.platform != "win32":
    _forking = threading.local()

    def _block_signal() -> None:
        # Python drops a signal that it catches just after a fork, such as the one from a prompt `Process.terminate`.
        if signal.getsignal(signal.SIGTERM) is _on_signal:
            _forking.mask = signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])

    def _unblock_signal() -> None:
        mask = vars(_forking).pop("mask", None)
        if mask is not None:
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)

    def _reset_in_child() -> None:
        global _state
        _state = _State(is_forked=True)
        _replace_handler(_on_signal, signal.SIG_DFL)
        if isinstance(chain := signal.getsignal(signal.SIGTERM), _Chain):
            _replace_handler(chain, chain.previous)
        _unblock_signal()

    os.register_at_fork(before=_block_signal, after_in_parent=_unblock_signal, after_in_child=_reset_in_child)
