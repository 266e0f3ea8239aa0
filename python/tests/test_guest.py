"""The package in programs that exit with busy threads, fork, or use gevent."""

import shutil
import subprocess
import sys
import sysconfig
from pathlib import Path

import agentcoord
import pytest
from clients import PATIENCE


def run(code):
    """Runs a program that has to exit cleanly, and returns its output."""
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, timeout=PATIENCE)
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout


WATCHED_CALLS = """
import asyncio, ctypes, gc, sys, threading
from agentcoord import CoordinationClient, LockHeld, _native, aio, define

mapped = [line.split()[0].split("-") for line in open("/proc/self/maps") if _native.__file__ in line]
native = range(int(mapped[0][0], 16), int(mapped[-1][1], 16))
backtrace, Stack = ctypes.PyDLL(None).backtrace, ctypes.c_void_p * 64
intruders, containers = set(), {}

def watch(frame, event, _):
    if event == "call":
        stack = Stack()
        if any(address in native for address in stack[: backtrace(stack, len(stack))]):
            intruders.add(f"{frame.f_code.co_name} under {frame.f_back.f_code.co_name}:{frame.f_back.f_lineno}")
        frame.f_trace_opcodes = True
        return watch if frame.f_globals["__name__"].startswith(("agentcoord", "__main__")) else None

    # With no free lists, and the threshold exceeded, the next container starts a collection.
    gc.disable()
    containers.clear()
    gc.collect()
    containers.update((number, set()) for number in range(5))
    gc.enable()
    return watch

def collecting(phase, details):
    "Stands in for the `__del__` methods that a collection runs."

@define()
def child(task, number):
    return number

@define()
def parent(task, number):
    task.step("talk", task.emit, "hello")
    child.enqueue(number)

async def handle(task):
    await task.step("read", lambda: task.tags)

async def work_in_asyncio():
    async with aio.CoordinationClient.session("heron") as coord:
        await coord.create_task("b", tags=["y"])
        await coord.work(handle, tags=["y"], until_empty=True)

def use_package(coord):
    task_id = coord.create_task("a", tags=["x"], payload=[1], touches="a")
    coord.claim_task(["x"]).complete([2])
    coord.wait_tasks([task_id])
    coord.tasks.list(status=["completed"])
    coord.agents.list()
    coord.events(since=0).next()
    with CoordinationClient.session("eve") as eve:
        eve.post_thread("a", "b", to=["amber"])
    assert coord.inbox()[0].posted_at
    with coord.lock_file("a", ttl=60):
        try:
            coord.lock_file("a")
        except LockHeld:
            pass

    task_id = coord.create_task(parent.new(1))
    coord.work([parent, child], until_empty=True)
    assert list(coord.stream(task_id))
    asyncio.run(work_in_asyncio())
    _native.take_hung_tasks()

with CoordinationClient.session("amber") as coord:
    # The first use imports modules, which would take minutes under the tracer.
    use_package(coord)
    gc.freeze()
    gc.callbacks.append(collecting)
    gc.set_threshold(1, 10**6, 10**6)
    threading.settrace(watch)
    sys.settrace(watch)
    use_package(coord)
    sys.settrace(None)
print(*sorted(intruders), sep="\\n", end="")
"""


@pytest.mark.skipif(sys.platform != "linux", reason="it reads the native stack with the help of /proc")
def test_native_code_runs_no_python_code(home):
    """Python can stop a daemon thread in any Python code, which crashes if native code is further up the stack."""
    assert run(WATCHED_CALLS) == ""


BUSY_THREADS = """
import asyncio, threading, time
from agentcoord import AgentCoordError, CoordinationClient, aio

coord = CoordinationClient.session("amber")
coord.create_tasks(["watch"] * 50)
busy = threading.Semaphore(0)

class Garbage:
    def __init__(self):
        self.cycle = self
    def __del__(self, sleep=time.sleep, current=threading.get_ident, main=threading.get_ident()):
        # The main thread would take minutes to get through what the others leave behind.
        if current() != main:
            sleep(0.001)

def keep_reading(task=None):
    busy.release()
    while True:
        Garbage()
        try:
            coord.tasks.list()
        except AgentCoordError:
            pass

def read_until_closed(task=None):
    busy.release()
    while True:
        coord.tasks.list()

async def keep_awaiting():
    session = await aio.CoordinationClient.session("heron")
    busy.release()
    while True:
        await session.tasks.list()

targets = [keep_reading, read_until_closed, lambda: asyncio.run(keep_awaiting())]
targets += [lambda: coord.work(keep_reading), lambda: coord.work(read_until_closed)]
for target in targets * 2:
    threading.Thread(target=target, daemon=True).start()
for _ in targets * 2:
    busy.acquire()
"""


@pytest.mark.skipif(sys.version_info < (3, 11), reason="CPython 3.10 can crash at exit if any thread waits for the GIL")
def test_a_program_exits_quietly_while_its_daemon_threads_are_busy(home, monkeypatch):
    for number in range(3):
        # A worker would warn about the tasks that earlier runs left claimed.
        monkeypatch.setenv("AGENTCOORD_STATE_DIR", str(home / f"run-{number}"))
        run(BUSY_THREADS)


def test_exit_handlers_and_finalizers_can_still_make_calls(home):
    code = """
import asyncio, atexit
atexit.register(lambda: asyncio.run(use()))
from agentcoord import aio

async def use():
    async with aio.CoordinationClient.session("late") as coord:
        print(await coord.tasks.list())

class Closer:
    def __init__(self):
        self.loop = asyncio.new_event_loop()
        self.coord = self.loop.run_until_complete(aio.CoordinationClient.session("amber"))
    def __del__(self):
        self.loop.run_until_complete(self.coord.close())
        print("closed")

closer = Closer()
"""
    assert run(code) == "[]\nclosed\n"


@pytest.mark.parametrize("is_closed", [True, False])
def test_forked_children_open_their_own_sessions(workspace, is_closed):
    code = f"""
import asyncio, os, sys, warnings
from agentcoord import CoordinationClient, aio
warnings.simplefilter("ignore", DeprecationWarning)

async def count():
    async with aio.CoordinationClient.session("counter") as coord:
        return len(await coord.tasks.list(status="completed"))

coord = CoordinationClient.session("planner")
coord.create_tasks(["child", "grandchild"])
lock = coord.lock_file("a")
assert asyncio.run(count()) == 0
if {is_closed}:
    coord.close()

def fork(generation):
    if child := os.fork():
        assert os.waitpid(child, 0)[1] == 0
        return
    with CoordinationClient.session("worker") as own:
        own.work(lambda task: None, limit=1)
        assert asyncio.run(count()) == generation
        if generation < 2:
            fork(generation + 1)
    sys.exit()

fork(1)
assert {is_closed} or lock.is_held()
print(asyncio.run(count()))
"""
    assert run(code) == "2\n"


@pytest.mark.parametrize("imports", ["", "import agentcoord"])
def test_greenlets_take_turns_under_gevent(home, imports):
    code = f"""
{imports}
import gevent, gevent.monkey
gevent.monkey.patch_all()
from agentcoord import CoordinationClient

def edit(task):
    with coord.lock_file("a", wait=None):
        gevent.sleep(0.01)

with CoordinationClient.session("worker") as coord:
    with gevent.Timeout(0.01, False):
        coord.claim_task(wait=None)
    coord.create_tasks(["edit"] * 6)
    print(coord.work(edit, concurrency=3, until_empty=True).completed)
"""
    assert run(code) == "6\n"


@pytest.mark.parametrize("how", ["user", "prefix", "target"])
def test_the_module_finds_its_command_however_it_was_installed(tmp_path, monkeypatch, how):
    monkeypatch.setenv("PYTHONUSERBASE", str(tmp_path / "user"))
    scheme = sysconfig.get_preferred_scheme("user" if how == "user" else "prefix")
    base = str(tmp_path / how)
    paths = sysconfig.get_paths(scheme, vars={"userbase": base, "base": base, "platbase": base})
    packages, scripts = (base, f"{base}/bin") if how == "target" else (paths["platlib"], paths["scripts"])

    Path(packages).mkdir(parents=True)
    Path(packages, "agentcoord").symlink_to(agentcoord.__path__[0])
    Path(scripts).mkdir()
    Path(scripts, "agentcoord").symlink_to(shutil.which("echo"))
    monkeypatch.setenv("PYTHONPATH", packages)

    assert subprocess.check_output([sys.executable, "-m", "agentcoord", "found"], text=True) == "found\n"


def test_a_daemonized_child_is_refused_instead_of_reading_its_own_sockets(home):
    code = """
import os, socket, warnings
from agentcoord import CoordinationClient, Unavailable
warnings.simplefilter("ignore", DeprecationWarning)

CoordinationClient.session("parent").close()
if os.fork():
    raise SystemExit(os.wait()[1])

os.closerange(3, 1024)
own = [socket.socketpair() for _ in range(50)]
try:
    CoordinationClient.session("daemon")
except Unavailable as error:
    print(error)
"""
    assert "daemonize before" in run(code)
