"""Clients and workers outlive their sessions, but code that relies on a lost lock or claim can't write."""

import asyncio
import queue
import signal
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from agentcoord import CoordinationClient, SessionEnded, aio
from clients import PATIENCE, async_test
from conftest import start_redis
from test_processes import start


@pytest.fixture
def lose_sessions(home, monkeypatch):
    """Starts a shared Redis, and returns a function that makes it lose everything."""
    server, port = start_redis(home.parent)
    monkeypatch.setenv("AGENTCOORD_BACKEND", "redis")
    monkeypatch.setenv("AGENTCOORD_REDIS_URL", f"redis://127.0.0.1:{port}?namespace=shop")
    commands = b"MULTI\nFLUSHALL\nCLIENT KILL USER default\nEXEC\n"
    yield lambda: subprocess.run(["redis-cli", "-p", str(port)], input=commands, check=True, capture_output=True)
    server.kill()
    server.wait()


def test_the_first_call_after_a_loss_works_and_the_agent_is_the_same(lose_sessions, caplog):
    with ThreadPoolExecutor(8) as pool, CoordinationClient.session("api", "web", capabilities="gpu") as coord:
        coord.working_on("serving")
        events = coord.events()
        claim = pool.submit(coord.claim_task, wait=None)

        lose_sessions()
        created = list(pool.map(coord.create_task, "abcdef"))

        assert claim.result(PATIENCE).id in created
        assert len(coord.tasks.list()) == 6
        assert any(getattr(event, "verb", None) == "task/create" for event in events)
        [agent] = coord.agents.list()
        assert (agent.name, agent.role, agent.working_on, *agent.capabilities) == ("api", "web", "serving", "gpu")
        assert caplog.text.count("has lost its session") == 1

    lose_sessions()
    with pytest.raises(SessionEnded):
        coord.create_task("closed")


def test_schedules_and_limiters_outlive_their_session(lose_sessions):
    with CoordinationClient.session("api") as coord:
        coord.schedule("digest", "* * * * * *", "Digest")
        lose_sessions()
        assert coord.work(lambda task: None, limit=2).completed == 2

        limiter = coord.limiter("model", tokens=450_000)
        lose_sessions()
        limiter.take(5).used(3)


@pytest.mark.parametrize("kind", ["lock", "permit", "claim"])
def test_writes_fail_until_the_program_has_left_what_it_lost(lose_sessions, kind):
    with ThreadPoolExecutor() as pool, CoordinationClient.session("api") as coord:
        coord.create_task("task")
        take = {
            "lock": lambda: coord.lock_file("a"),
            "permit": coord.semaphore("model", 1).acquire,
            "claim": coord.claim_task,
        }[kind]

        with pytest.raises(SessionEnded), take() as held:
            worker = pool.submit(coord.work, print)
            lose_sessions()
            if kind == "claim":
                with pytest.raises(SessionEnded):
                    held.complete()
            with pytest.raises(SessionEnded, match=f"the {kind} .* was lost"):
                coord.log_decision("a", "b", "c")
            assert isinstance(pool.submit(coord.create_task, "late").exception(), SessionEnded)
            assert isinstance(worker.exception(PATIENCE), SessionEnded)
            seen = coord.tasks.list()

        assert seen == []
        coord.create_task("afterwards")


def test_a_worker_keeps_its_threads_while_lost_handlers_are_fenced(lose_sessions):
    started, may_write, errors = threading.Barrier(3, timeout=PATIENCE), threading.Event(), queue.Queue()

    def handle(task):
        with coord.semaphore("model", 2):
            started.wait()
            if task.title == "new":
                return coord.log_decision("a", "b", "c")
            may_write.wait(PATIENCE)
            with pytest.raises(SessionEnded) as error:
                coord.create_task("late")
            errors.put(error)

    with (
        ThreadPoolExecutor() as pool,
        CoordinationClient.session("worker") as coord,
        CoordinationClient.session("lead") as lead,
    ):
        lead.create_tasks(["old"] * 2)
        worker = pool.submit(coord.work, handle, concurrency=2, limit=4)
        started.wait()

        lose_sessions()
        lead.create_tasks(["new"] * 2)
        started.wait()
        worked = worker.result(PATIENCE)
        assert (worked.completed, worked.lost, errors.qsize()) == (2, 2, 0)

        may_write.set()
        assert errors.get(timeout=PATIENCE) and errors.get(timeout=PATIENCE)


@async_test
async def test_an_asyncio_worker_continues_unless_an_empty_queue_would_end_it(lose_sessions):
    started, fenced = asyncio.Queue(), []

    async def handle(task):
        if task.title == "new":
            return await coord.log_decision("a", "b", "c")
        try:
            started.put_nowait(task)
            await asyncio.Event().wait()
        finally:
            with pytest.raises(SessionEnded):
                await coord.create_task("late")
            fenced.append(task)

    async with aio.CoordinationClient.session("worker") as coord, aio.CoordinationClient.session("lead") as lead:
        await lead.create_tasks(["old"] * 2)
        service = asyncio.create_task(coord.work(handle, limit=2))
        batch = asyncio.create_task(coord.work(handle, until_empty=True))
        await started.get()
        await started.get()

        lose_sessions()
        await lead.create_task("new")

        with pytest.raises(SessionEnded):
            await batch
        assert ((await service).completed, len(fenced)) == (1, 2)


def test_the_commands_of_tasks_work_act_as_its_new_session(lose_sessions, agentcoord):
    script = 'agentcoord tasks progress "$AGENTCOORD_TASK_ID" -m working >&2 && echo "$AGENTCOORD_AGENT"'
    worker = subprocess.Popen(["agentcoord", "tasks", "work", "--result-text", "--", "sh", "-c", script])
    try:
        with CoordinationClient.session("lead") as lead:
            name = lead.wait_task(lead.create_task("before"), timeout=PATIENCE).result()
            lose_sessions()
            assert lead.wait_task(lead.create_task("after"), timeout=PATIENCE).result() == name

        agentcoord("agents", "evict", name.strip(), "--reason", "retired")
        assert worker.wait(PATIENCE) > 0
    finally:
        worker.kill()


@pytest.mark.parametrize("is_pruned", [False, True])
def test_an_evicted_worker_stays_out_even_if_it_learns_that_late(lose_sessions, agentcoord, is_pruned):
    worker = start("coord = CoordinationClient.session('worker')\nprint(flush=True)\ncoord.work(print)")
    try:
        worker.send_signal(signal.SIGSTOP)
        agentcoord("agents", "evict", "worker", "--reason", "it hangs")
        if is_pruned:
            agentcoord("store", "prune", "--older-than", "0s")
        worker.send_signal(signal.SIGCONT)

        assert "SessionEnded" in worker.communicate(timeout=PATIENCE)[1]
    finally:
        worker.kill()


def test_marking_a_lost_message_as_read_swallows_no_new_one(lose_sessions):
    with CoordinationClient.session("api") as api, CoordinationClient.session("reviewer") as reviewer:
        for _ in range(5):
            api.post_thread("Review", "old", to="reviewer")
        lost = reviewer.inbox()[-1]

        lose_sessions()
        reviewer.working_on("reviewing")
        api.post_thread("Review", "new", to="reviewer")
        reviewer.mark_read(lost)

        assert [message.text for message in reviewer.inbox()] == ["new"]
