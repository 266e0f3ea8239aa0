"""`agentcoord.testing` takes a workflow from one wait to the next."""

import itertools
from contextlib import suppress
from datetime import timedelta

import pytest
from agentcoord import Denied, NewTask, NoMessage, Refused, Snooze, TaskFailed
from agentcoord.testing import AsyncWorkflowTest, WorkflowTest
from clients import async_test
from journeys import Service

pytestmark = pytest.mark.usefixtures("home")

DAY = timedelta(days=1)


@async_test
async def test_an_asyncio_handler_goes_through_each_kind_of_wait():
    async def refund(task):
        if task.parent_id:
            return task.payload
        amount = await task.receive("amount")
        await task.approval("refund", "Refund the order", payload=amount)
        await task.sleep("cooling-off", 3 * DAY)
        [payment] = await task.subtasks("pay", [NewTask("Pay", payload=f"{amount} {task.payload}")])
        return payment.result()

    async with AsyncWorkflowTest(refund) as test:
        await test.start(payload="EUR")
        await test.send(40)
        assert (await test.request()).payload == 40
        await test.approve()
        await test.skip_wait()
        assert await test.result() == "40 EUR"


def test_subtasks_wake_in_order_and_their_results_outlast_a_long_skip():
    woken = []

    def handle(task):
        if task.parent_id:
            task.sleep("pause", task.payload * DAY)
            woken.append(task.payload)
            return task.payload
        parts = task.subtasks("parts", [NewTask("Part", tags="part", payload=days) for days in (200, 1, 40)])
        return [part.result() for part in parts]

    with WorkflowTest(handle) as test:
        test.start()
        test.skip_time(199 * DAY)
        assert woken == [1, 40]
        test.skip_time(100 * DAY)
        assert test.result() == [200, 1, 40]


def test_the_oldest_request_gets_the_vote():
    def handle(task):
        if task.parent_id:
            task.approval("publish", task.title)
        else:
            task.subtasks("pages", list("abcd"))

    with WorkflowTest(handle) as test:
        test.start()
        for title in "abcd":
            assert test.request().description == title
            test.approve()
        assert test.task().status == "completed"


@pytest.mark.parametrize(
    ("act", "status"),
    [
        (WorkflowTest.approve, "approved"),
        (lambda test: test.reject("too risky"), "rejected"),
        (WorkflowTest.skip_wait, "expired"),
    ],
)
def test_a_quorum_needs_a_second_vote_before_it_expires(act, status):
    def deploy(task):
        try:
            return task.approval("deploy", "Deploy", quorum=2, expires_in=3 * DAY).status
        except Denied as denied:
            return denied.status

    with WorkflowTest(deploy) as test:
        test.start()
        test.approve()
        test.skip_time(2 * DAY)
        assert len(test.request().votes) == 1
        act(test)
        assert test.result() == status


@pytest.mark.parametrize(("failures", "status"), [(7, "completed"), (8, "dead")])
def test_failed_attempts_are_retried_at_once(failures, status):
    service = Service(charge=failures)
    with WorkflowTest(lambda task: service.step(task, "charge")) as test:
        test.start(NewTask("Charge", max_attempts=8, backoff=600))
        assert (test.task().status, len(service.calls)) == (status, 8)


@pytest.mark.parametrize("backoff", [600, 0.001])
def test_a_snooze_lasts_even_after_a_failed_attempt(backoff):
    errors = [ConnectionError(), Snooze(2 * DAY)]

    def handle(_task):
        if errors:
            raise errors.pop(0)

    with WorkflowTest(handle) as test:
        test.start(NewTask("Poll", backoff=backoff))
        test.skip_time(DAY)
        assert test.task().status == "scheduled"
        test.skip_wait()
        assert test.task().status == "completed"


def test_one_skip_covers_years_of_timeouts():
    def remind(task):
        for reminders in itertools.count():
            with suppress(NoMessage):
                return [task.receive(f"reply-{reminders}", timeout=100 * DAY), reminders]

    with WorkflowTest(remind) as test:
        test.start()
        test.skip_time(1050 * DAY)
        test.send("at last")
        assert test.result() == ["at last", 10]


def test_a_mistake_in_replay_fails_the_task():
    amounts = iter([40, 4000])
    with WorkflowTest(lambda task: task.approval("refund", f"Refund {next(amounts)}").status) as test:
        test.start()
        test.approve()
        with pytest.raises(TaskFailed, match="description"):
            test.result()


def test_a_wrong_expectation_is_explained():
    with WorkflowTest(lambda task: task.receive("reply")) as test:
        test.start()
        for act in (test.result, test.approve):
            with pytest.raises(AssertionError, match="waiting for a message"):
                act()
        with pytest.raises(Refused, match="time limit"):
            test.skip_wait()
        with pytest.raises(Refused, match="gpu"):
            test.start(NewTask("Train", requires="gpu"))


@pytest.mark.parametrize("count", [1, 2])
def test_a_task_that_a_view_has_created_is_found_unless_there_are_several(count):
    with WorkflowTest(lambda task: task.payload) as test:
        for number in range(count):
            test.coord.create_task("job", payload=number)
        test.run()

        if count == 1:
            assert (test.task().status, test.result()) == ("completed", 0)
        else:
            with pytest.raises(AssertionError, match="set `task_id`"):
                test.result()
