"""Replaces a worker that has killed itself. It forks each one, since the imports take longer than most tasks do."""

import gc
import importlib
import logging
import os
import pkgutil
import select
import signal
import subprocess
import sys

import agentcoord._typed
import agentcoord._workflow


class Supervisor:
    """Runs `module.work(name)` in one process after another."""

    def __init__(self, module, name):
        command = [sys.executable, "-m", __name__, module, name]
        environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)}
        self.process = subprocess.Popen(command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.start_worker()

    def start_worker(self):
        self.process.stdin.write(b"\n")
        self.process.stdin.flush()
        self.is_alive = True

    def has_worker(self):
        if self.is_alive and select.select([self.process.stdout], [], [], 0)[0]:
            assert int(self.process.stdout.readline()) == -signal.SIGKILL
            self.is_alive = False
        return self.is_alive

    def close(self):
        self.process.terminate()
        self.process.communicate()


def import_ahead():
    """Imports what a worker only would once it needs it."""
    for package in (agentcoord._typed, agentcoord._workflow):
        for module in pkgutil.walk_packages(package.__path__, f"{package.__name__}."):
            importlib.import_module(module.name)
    gc.freeze()


def supervise(work, name):
    """Starts a worker for each line of input, and prints its exit code."""
    signals = {signal.SIGCHLD, signal.SIGTERM}
    # On macOS, a signal without a handler would be discarded.
    signal.signal(signal.SIGCHLD, lambda *_: None)
    signal.pthread_sigmask(signal.SIG_BLOCK, signals)

    for _ in sys.stdin:
        if (worker := os.fork()) == 0:
            signal.signal(signal.SIGCHLD, signal.SIG_DFL)
            signal.pthread_sigmask(signal.SIG_UNBLOCK, signals)
            return work(name)

        if signal.sigwait(signals) == signal.SIGTERM:
            os.kill(worker, signal.SIGKILL)
        print(os.waitstatus_to_exitcode(os.waitpid(worker, 0)[1]), flush=True)


if __name__ == "__main__":
    logging.disable()
    work = importlib.import_module(sys.argv[1]).work
    import_ahead()
    supervise(work, sys.argv[2])
