"""A long conversation stays cheap, and the steps that a worker remembers never go stale."""

import shutil
import subprocess
import threading
from itertools import count

import pytest
from agentcoord import CoordinationClient, Fatal, NewTask
from conftest import start_redis

TURNS = 30
REPLY_BYTES = 20_000


@pytest.fixture
def port(tmp_path):
    server, port = start_redis(tmp_path)
    yield port
    server.kill()
    server.wait()


def read_statistic(port, name):
    lines = subprocess.check_output(["redis-cli", "-p", str(port), "INFO", "stats"], text=True).split()
    return next(int(line.partition(":")[2]) for line in lines if line.startswith(f"{name}:"))


def wait_for_step(coord, task_id, name):
    next(task for task in coord.watch_task(task_id) if task.waiting_for and task.waiting_for.step == name)


def test_a_worker_does_not_read_back_its_own_steps(home, port):
    def converse(task):
        for turn in range(TURNS):
            assert task.step(f"reply-{turn}", str.ljust, str(turn), REPLY_BYTES).strip() == str(turn)
            task.sleep(f"pause-{turn}", 0.01)

    url = f"redis://127.0.0.1:{port}"
    with CoordinationClient.session("amber", redis_url=url, backend="redis", namespace="chat") as coord:
        coord.create_task("Chat")
        assert coord.work(converse, limit=TURNS + 1).completed == 1

    # Rereading the replies would take 15 times their size, and rereading only their records a quarter of it.
    assert read_statistic(port, "total_net_output_bytes") < TURNS * REPLY_BYTES / 4
    # A turn takes 11 round trips. The rest is for starting and stopping.
    assert read_statistic(port, "total_reads_processed") < TURNS * 11 + 120


def test_a_worker_reads_a_subtasks_result_at_most_twice(home, port):
    def converse(task):
        if task.title == "Reply":
            return task.payload.ljust(REPLY_BYTES)
        for turn in range(TURNS):
            [reply] = task.subtasks(f"reply-{turn}", [NewTask("Reply", payload=str(turn))])
            assert reply.result().strip() == str(turn)
        return None

    url = f"redis://127.0.0.1:{port}"
    with CoordinationClient.session("amber", redis_url=url, backend="redis", namespace="chat") as coord:
        coord.create_task("Chat")
        assert coord.work(converse, limit=2 * TURNS + 1).completed == TURNS + 1

    # Reading them in each replay would take 15 times their size.
    assert read_statistic(port, "total_net_output_bytes") < 3 * TURNS * REPLY_BYTES


@pytest.mark.parametrize("receives", [True, False])
def test_getting_a_task_reads_as_much_after_many_turns_as_after_a_few(home, port, receives):
    def converse(task):
        for turn in range(task.payload):
            if receives:
                task.receive(f"question-{turn}")
            task.step(f"reply-{turn}", str.ljust, "", REPLY_BYTES)
        task.sleep("think", 3600)

    def count_bytes(turns):
        task_id = coord.create_task("Chat", payload=turns)
        for turn in range(turns if receives else 0):
            coord.send_to_task(task_id, turn)
        coord.work(converse, limit=1)
        coord.send_to_task(task_id, "Are you there?")

        before = read_statistic(port, "total_net_output_bytes")
        assert coord.tasks.get(task_id).unread_messages == ["Are you there?"]
        return read_statistic(port, "total_net_output_bytes") - before

    url = f"redis://127.0.0.1:{port}"
    with CoordinationClient.session("amber", redis_url=url, backend="redis", namespace="chat") as coord:
        assert count_bytes(100) < 2 * count_bytes(3)


@pytest.mark.parametrize(("option", "replies"), [("--from-start", [3, 4, 5]), ("--from-step=reply-1", [0, 3, 4])])
def test_a_retry_replaces_the_steps_that_a_running_worker_remembers(coord, agentcoord, option, replies):
    numbers = count()

    def converse(task):
        said = []
        for turn in range(3):
            said.append(task.step(f"reply-{turn}", lambda: next(numbers)))
            task.sleep(f"pause-{turn}", 0.001)
        task.receive("goodbye")
        return said

    task_id = coord.create_task("Chat")
    worker = threading.Thread(target=coord.work, args=[converse], kwargs={"until_empty": True})
    worker.start()
    wait_for_step(coord, task_id, "goodbye")

    agentcoord("tasks", "retry", task_id, option, "--yes")
    coord.send_to_task(task_id, "bye")
    worker.join()
    assert coord.wait_task(task_id).result() == replies


def test_a_running_worker_sees_the_new_outcome_of_a_retried_subtask(coord):
    tries = count()

    def converse(task):
        if task.title == "Search":
            if next(tries) == 0:
                raise Fatal("the source is down")
            return "found"

        [search] = task.subtasks("search", [NewTask("Search")])
        # The replay after this wait leaves the outcome with the worker.
        task.sleep("pause", 0.05)
        return search.result()

    task_id = coord.create_task("Chat")
    stop = threading.Event()
    worker = threading.Thread(target=coord.work, args=[converse], kwargs={"until": stop})
    worker.start()
    try:
        assert coord.wait_task(task_id).status == "failed"
        coord.retry_task(task_id)
        assert coord.wait_task(task_id).result() == "found"
    finally:
        stop.set()
        worker.join()


def test_a_running_worker_forgets_the_steps_that_a_restore_has_lost(home, tmp_path, request):
    (tmp_path / "live").mkdir()
    server, port = start_redis(tmp_path / "live")
    request.addfinalizer(server.kill)

    def converse(task):
        return [task.receive(f"message-{turn}") for turn in range(4)]

    def say(turn, text):
        wait_for_step(coord, task_id, f"message-{turn}")
        coord.send_to_task(task_id, text)

    url = f"redis://127.0.0.1:{port}"
    with CoordinationClient.session("amber", redis_url=url, backend="redis", namespace="chat") as coord:
        task_id = coord.create_task("Chat")
        worker = threading.Thread(target=coord.work, args=[converse], kwargs={"until_empty": True})
        worker.start()
        say(0, "kept")
        wait_for_step(coord, task_id, "message-1")
        shutil.copytree(tmp_path / "live", tmp_path / "backup")
        say(1, "lost")
        say(2, "lost")
        wait_for_step(coord, task_id, "message-3")

        server.kill()
        server.wait()
        restored, _ = start_redis(tmp_path / "backup", port)
        request.addfinalizer(restored.kill)
        for turn in (1, 2, 3):
            say(turn, "new")
        worker.join()
        assert coord.wait_task(task_id).result() == ["kept", "new", "new", "new"]
