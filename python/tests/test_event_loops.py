"""Each event loop hears about its own calls, through a pipe that lasts as long as the loop."""

import asyncio
import gc
import subprocess
import sys
import textwrap
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from agentcoord.aio import CoordinationClient

PATIENCE = 60


class LoopWithoutReaders(asyncio.SelectorEventLoop):
    """Like the default loop on Windows."""

    def add_reader(self, *_):
        raise NotImplementedError


def run_in(loop, work):
    try:
        return loop.run_until_complete(asyncio.wait_for(work, PATIENCE))
    finally:
        loop.close()


def run_program(code):
    return subprocess.run([sys.executable, "-c", textwrap.dedent(code)], capture_output=True, text=True, timeout=300)


def test_several_loops_share_a_session_at_the_same_time(workspace):
    coord = asyncio.run(open_session())

    async def use(name):
        async def handle(task):
            return [await task.step(f"step {n}", lambda n=n: f"{name} {n}") for n in range(3)]

        ids = await asyncio.gather(*(coord.create_task("job", tags=[name]) for _ in range(10)))
        _, outcomes = await asyncio.gather(coord.work(handle, [name], concurrency=4, limit=10), coord.wait_tasks(ids))
        return [outcome.result() for outcome in outcomes]

    loops = {"a": asyncio.new_event_loop, "b": asyncio.new_event_loop, "c": LoopWithoutReaders, "d": LoopWithoutReaders}
    with ThreadPoolExecutor(len(loops)) as pool:
        results = {name: pool.submit(run_in, new_loop(), use(name)) for name, new_loop in loops.items()}

    for name, result in results.items():
        assert result.result() == [[f"{name} {n}" for n in range(3)]] * 10
    asyncio.run(coord.close())


async def open_session():
    return await CoordinationClient.session("amber")


@pytest.mark.parametrize("is_closed", [True, False])
@pytest.mark.filterwarnings("ignore::ResourceWarning", "ignore::pytest.PytestUnraisableExceptionWarning")
def test_a_loop_for_each_request_leaves_no_pipes_behind(workspace, is_closed):
    def count_pipes():
        gc.collect()
        return sum(path.is_fifo() for path in Path("/dev/fd").iterdir())

    async def request():
        # A call that's cancelled at the very end may stop after its loop has.
        waiting = asyncio.ensure_future(coord.wait_task(await coord.create_task("job")))
        await asyncio.sleep(0)
        waiting.cancel()

    coord = asyncio.run(open_session())
    before = count_pipes()
    for _ in range(50):
        if is_closed:
            asyncio.run(request())
        else:
            asyncio.new_event_loop().run_until_complete(request())

    asyncio.run(coord.close())
    assert count_pipes() < before + 10


def test_asyncio_needs_no_python_thread(workspace):
    program = run_program("""
        import _thread, asyncio
        from agentcoord.aio import CoordinationClient

        async def main():
            async with CoordinationClient.session("amber") as coord:
                await coord.create_task("job")
                print(_thread._count())

        asyncio.run(main())
    """)
    assert (program.stdout, program.stderr) == ("0\n", "")


def test_a_forked_child_has_its_own_loop_and_takes_nothing_from_its_parents(workspace):
    program = run_program("""
        import asyncio, os, warnings
        from agentcoord.aio import CoordinationClient

        warnings.simplefilter("ignore", DeprecationWarning)

        async def in_child():
            async with CoordinationClient.session("child") as coord:
                task = await coord.claim_task()
                await task.complete(await task.step("answer", lambda: 42))

        async def main():
            async with CoordinationClient.session("parent") as coord:
                waiting = asyncio.ensure_future(coord.wait_task(await coord.create_task("job")))
                await asyncio.sleep(0)
                if (child := os.fork()) == 0:
                    asyncio.run(in_child())
                    os._exit(0)

                # The parent's loop is blocked meanwhile, so its call is still waiting to be collected.
                assert os.waitpid(child, 0)[1] == 0
                print((await waiting).result())

        asyncio.run(main())
    """)
    assert (program.stdout, program.stderr) == ("42\n", "")
