"""Schedules, from both clients and the command. The Rust tests cover days and time zones."""

import subprocess
import sys
from zoneinfo import ZoneInfo

import pytest
from agentcoord import CoordinationClient, InvalidInput, NewTask, aio
from clients import PATIENCE, async_test
from operations import data

EVERY_SECOND = "* * * * * *"


def test_a_program_and_a_command_share_a_schedule_until_it_is_removed(coord, agentcoord):
    command = ["agentcoord", "tasks", "schedule", "digest", "Digest", "--cron", EVERY_SECOND, "--payload", "[7]"]
    payloads = []

    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            coord.work(lambda task: payloads.append(task.payload), limit=1)
            coord.schedule("digest", EVERY_SECOND, NewTask("Digest", payload=[7]))
            coord.work(lambda task: payloads.append(task.payload), limit=2)

            [listed] = data("tasks", "schedules")["items"]
            assert listed["last_run"] < listed["next_run"]
            assert f"added {listed['last_task']} Digest" in agentcoord("log")

            agentcoord("tasks", "unschedule", "digest")
            assert "has been removed" in process.communicate(timeout=PATIENCE)[0]
        finally:
            process.kill()

    seconds = [int(task.created_at.timestamp()) for task in coord.tasks.list()]
    assert len(set(seconds)) == len(seconds)
    assert payloads == [[7]] * 3
    assert agentcoord("tasks", "schedules") == "no schedules\n"


@async_test
async def test_a_schedule_stops_with_its_client_and_then_makes_one_late_run(home):
    async with aio.CoordinationClient.session("first", backend="sqlite") as first:
        await first.schedule("digest", EVERY_SECOND, NewTask("Digest", tags="old"))

    async with aio.CoordinationClient.session("second", backend="sqlite") as coord:
        # Another schedule shows that several occurrences have passed.
        await coord.schedule("clock", EVERY_SECOND, NewTask("Tick", tags="tick"))
        for _ in range(2):
            await coord.claim_task("tick", wait=PATIENCE)
        assert [await coord.unschedule("clock") for _ in range(2)] == [True, False]

        digest = await coord.schedule("digest", "0 9 29 2 *", NewTask("Digest", tags="new"), zone="Asia/Tokyo")
        assert [task.id for task in await coord.tasks.list(tags="new")] == [digest.last_task]
        assert digest.next_run.astimezone(ZoneInfo("Asia/Tokyo")).hour == 9
        assert await coord.schedules() == [digest]


def test_a_schedule_outlives_the_variable_that_held_its_client(home):
    # Nothing can close that client, so it needs a process of its own.
    program = f"""
import gc
from agentcoord import CoordinationClient

CoordinationClient.session("web", backend="sqlite").schedule("digest", "{EVERY_SECOND}", "Digest")
gc.collect()
with CoordinationClient.session("observer", backend="sqlite") as coord:
    assert all(coord.claim_task(wait={PATIENCE}) for _ in range(2))
"""
    subprocess.run([sys.executable, "-c", program], check=True)


def test_runs_only_pile_up_by_default(coord):
    command = ["agentcoord", "tasks", "schedule", "sync", "Sync", "--cron", EVERY_SECOND, "--tag", "sync"]
    with subprocess.Popen([*command, "--skip-if-unfinished"]) as process:
        try:
            coord.schedule("digest", EVERY_SECOND, NewTask("Digest", tags="digest"), skip_if_unfinished=True)
            running = [coord.claim_task(tag, wait=PATIENCE) for tag in ["digest", "sync"]]

            coord.schedule("clock", EVERY_SECOND, NewTask("Tick", tags="tick"))
            assert all(coord.claim_task("tick", wait=PATIENCE) for _ in range(3))
            assert len(coord.tasks.list(tags=["digest", "sync"])) == 2

            for task in running:
                task.complete()
                assert coord.claim_task(task.tags, wait=PATIENCE)
        finally:
            process.kill()


def test_bad_schedules_are_refused_at_once(home):
    mistakes = [
        *(({"cron": cron}, "0 9 . . 1-5") for cron in ["daily", "0 25 * * *", "* * *", "*/0 * * * *", "@reboot"]),
        ({"cron": "0 9 30 2 *"}, "never matches"),
        ({"zone": "New York"}, "America/New_York"),
        ({"name": "a\nb"}, "daily-digest"),
        ({"task": NewTask("Digest", key="a")}, "no key"),
        ({"task": NewTask("Digest", delay=5)}, "start time"),
        ({"task": " "}, "title"),
    ]
    with CoordinationClient.session("amber", backend="sqlite") as coord:
        for mistake, advice in mistakes:
            with pytest.raises(InvalidInput, match=advice):
                coord.schedule(**{"name": "digest", "cron": "@daily", "task": "Digest"} | mistake)
        assert coord.schedules() == []
