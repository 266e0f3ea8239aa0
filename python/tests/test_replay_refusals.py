"""A replay that could give a wrong result stops before it acts, and says how to continue."""

import asyncio
import functools
import re
from contextlib import suppress
from dataclasses import dataclass
from decimal import Decimal

import pytest
from agentcoord import Denied, NewTask
from journeys import Service, finish, run_once
from pydantic import BaseModel

pytestmark = pytest.mark.parametrize("workspace", ["sqlite"], indirect=True)


def run_command(agentcoord, task, ending):
    """Runs the command in a task's error that ends like this."""
    [command] = re.findall(rf"`agentcoord (tasks retry [^`]*{ending})`", task.error)
    agentcoord(*command.split())


def deploy(coord, old, new, **options):
    """Runs a task up to its first wait with one handler, and to its end with another."""
    task_id = coord.create_task("job", backoff=0.001)
    run_once(coord, old)
    return finish(coord, new, task_id, **options)


def refund(task, service, *, is_risky):
    if is_risky:
        task.approval("review", "Refund it")
    service.step(task, "pay")


def refund_after_a_summary(task, service, *, is_risky):
    if is_risky:
        task.approval("review", "Refund it", payload=task.step("summary", str, "It's risky"))
    service.step(task, "pay")


def refund_after_a_sleep(task, service, *, is_risky):
    if is_risky:
        task.approval("review", "Refund it")
    task.sleep("pause", 0.05)
    service.step(task, "pay")


def refund_in_a_subtask(task, service, *, is_risky):
    if is_risky:
        task.approval("review", "Refund it")
    task.subtasks("pay", ["Pay"])


def refund_by_returning(task, service, *, is_risky):
    if is_risky:
        task.approval("review", "Refund it")


async def refund_in_branches(task, service, *, is_risky):
    if is_risky:
        # If the step came second, a stalled event loop might only start it in the replay.
        await asyncio.gather(task.step("summary", str), task.approval("review", "Refund it"))
    await asyncio.gather(service.step(task, "pay"), service.step(task, "mail"))


REFUNDS = [refund, refund_after_a_summary, refund_after_a_sleep, refund_in_a_subtask, refund_by_returning]


@pytest.mark.parametrize("handle", [*REFUNDS, refund_in_branches])
def test_a_replay_cannot_skip_a_rejected_approval(coord, handle):
    service = Service()
    old, new = (functools.partial(handle, service=service, is_risky=is_risky) for is_risky in (True, False))

    task = deploy(coord, old, new, verdict="reject")
    assert (task.status, service.calls, len(coord.tasks.list())) == ("failed", [], 1)
    assert "without reaching the approval `review`" in task.error


def test_only_forgetting_a_skipped_approval_lets_the_task_pass_it(coord, agentcoord):
    service = Service()
    old, new = (functools.partial(refund, service=service, is_risky=is_risky) for is_risky in (True, False))
    task = deploy(coord, old, new, verdict="reject")

    coord.retry_task(task.id)
    assert (finish(coord, new, task.id).status, service.calls) == ("failed", [])

    run_command(agentcoord, task, "--from-step review")
    assert (finish(coord, new, task.id).status, service.calls) == ("completed", ["pay"])


def test_resuming_lets_only_the_named_step_pass_a_skipped_approval(coord, agentcoord):
    service = Service()

    def new(task):
        service.step(task, "audit")
        service.step(task, "pay")

    task = deploy(coord, functools.partial(refund, service=service, is_risky=True), new, verdict="reject")
    run_command(agentcoord, task, "--resume")
    task = finish(coord, new, task.id)
    assert "step `pay` would run without reaching" in task.error and service.calls == ["audit"]

    run_command(agentcoord, task, "--resume")
    assert "the task would complete without reaching" in finish(coord, new, task.id).error


def test_a_refusal_names_both_things_that_resuming_would_overrule(coord):
    service = Service()
    task = deploy(coord, checkout(service, "charge"), checkout(service, "charge-card"), verdict="reject")
    assert "restore its name" in task.error and "without reaching the approval `review`" in task.error


def test_a_retry_cannot_skip_the_rejection_that_ended_the_task(coord):
    service = Service()
    old, new = (functools.partial(refund, service=service, is_risky=is_risky) for is_risky in (True, False))

    task = finish(coord, old, verdict="reject")
    coord.retry_task(task.id)
    assert (finish(coord, new, task.id).status, service.calls) == ("failed", [])


@pytest.mark.parametrize("steps", [["screen", "quote"], ["quote", "screen"]])
def test_a_person_can_accept_a_step_that_a_deploy_has_added_before_a_rejection(coord, agentcoord, steps):
    service = Service()

    def handle(task, steps):
        for name in steps:
            service.step(task, name)
        with suppress(Denied):
            task.approval("review", "Buy it")
            service.step(task, "buy")

    new = functools.partial(handle, steps=steps)
    task = deploy(coord, functools.partial(handle, steps=["quote"]), new, verdict="reject")
    assert "runs that one step without approval" in task.error
    run_command(agentcoord, task, "--resume")
    assert (finish(coord, new, task.id).status, service.calls) == ("completed", ["quote", "screen"])


@dataclass
class Page:
    url: str


class Order(BaseModel):
    price: Decimal
    labels: frozenset[str]


def describe(value, client=None):
    return str(value)


def summarize(pages, how, ending=""):
    def handle(task):
        for number, page in enumerate(pages):
            how(task, f"summary-{number}{ending}", page)
        task.approval("review", "Publish them")
        task.step("publish", pytest.fail, "this has the wrong summaries")

    return handle


CALLS = {
    "text": lambda task, name, page: task.step(name, str.upper, page),
    "keyword": lambda task, name, page: task.step(name, describe, value=page),
    "partial": lambda task, name, page: task.step(name, functools.partial(describe, page)),
    "closure": lambda task, name, page: task.step(name, lambda: describe(page)),
    "default": lambda task, name, page: task.step(name, lambda page=page: describe(page)),
    "beside a client": lambda task, name, page: task.step(name, describe, page, object()),
    "dataclass": lambda task, name, page: task.step(name, describe, Page(page)),
    "model": lambda task, name, page: task.step(name, describe, Order(price=1, labels={page, "new"})),
    "section": lambda task, name, page: task.section(name, describe, page, task),
}


@pytest.mark.parametrize("how", CALLS.values(), ids=CALLS.keys())
def test_a_reordered_loop_is_refused(coord, how):
    task = deploy(coord, summarize("ab", how, "th"), summarize("ba", how, "th"))
    assert "step `summary-1th` now has the arguments that `summary-0th` was saved with" in task.error
    assert "--from-step summary-0th" in task.error


@pytest.mark.parametrize("kind", [kind for kind in CALLS if kind != "section"])
def test_a_numbered_step_never_gets_another_items_result(coord, kind):
    task = deploy(coord, summarize("a", CALLS[kind]), summarize("b", CALLS[kind]))
    assert "step summary-0 has changed" in task.error and "--from-step summary-0" in task.error


@pytest.mark.parametrize(("old", "new"), [("ab", "b"), ("ab", "xab"), ("a", "ba")])
def test_a_loop_whose_items_have_shifted_is_refused(coord, old, new):
    task = deploy(coord, summarize(old, CALLS["text"], "th"), summarize(new, CALLS["text"], "th"))
    assert task.status == "failed" and "keep its order the same" in task.error


def checkout(service, *names):
    def handle(task):
        for name in names:
            task.step(name, service, "charge")
        task.approval("review", "Ship it")

    return handle


def test_a_renamed_step_is_refused_until_its_name_is_restored(coord, agentcoord):
    service = Service()
    task = deploy(coord, checkout(service, "charge"), checkout(service, "charge-card"))
    assert "step `charge-card` has the function and the arguments of the saved step `charge`" in task.error

    run_command(agentcoord, task, task.id)
    assert finish(coord, checkout(service, "charge-card"), task.id).status == "failed"
    coord.retry_task(task.id)
    assert (finish(coord, checkout(service, "charge"), task.id).status, service.calls) == ("completed", ["charge"])


def test_a_renamed_step_is_refused_beside_other_steps(coord):
    service = Service()

    async def handle(task, name):
        await asyncio.gather(task.step(name, service, "charge"), service.step(task, "reserve"))
        await task.approval("review", "Ship it")

    task = deploy(coord, functools.partial(handle, name="charge"), functools.partial(handle, name="charge-card"))
    assert (task.status, sorted(service.calls)) == ("failed", ["charge", "reserve"])


def test_resuming_accepts_calls_that_were_taken_for_renames(coord, agentcoord):
    service = Service()
    new = checkout(service, "deposit-1", "deposit-2", "charge")
    task = deploy(coord, checkout(service, "charge"), new)

    run_command(agentcoord, task, "--resume")
    assert (finish(coord, new, task.id).status, len(service.calls)) == ("completed", 3)


def test_a_step_with_an_argument_that_is_not_plain_is_never_taken_for_a_rename(coord):
    def handle(task, names):
        for name in names:
            task.step(name, describe, "hello", object())
        task.approval("review", "Go on")

    task = deploy(coord, functools.partial(handle, names=["sms"]), functools.partial(handle, names=["mail", "sms"]))
    assert task.status == "completed"


def test_subtasks_in_another_order_get_their_own_outcomes(coord):
    def handle(task, order):
        if task.title != "job":
            return [task.title, task.description, task.payload]
        parts = [["a", None, 1], ["a", None, 2], ["a", "long", 1], ["b", None, 1], ["a", None, 1]][::order]
        new_tasks = [NewTask(title, description=text, payload=payload) for title, text, payload in parts]
        return [outcome.result() for outcome in task.subtasks("parts", new_tasks)] == parts

    assert deploy(coord, functools.partial(handle, order=1), functools.partial(handle, order=-1)).result is True


def test_a_refusal_does_not_run_the_cleanup(coord):
    service = Service()
    task_id = coord.create_task("job", tags="order", cleanup="order.cleanup")
    coord.work(checkout(service, "charge"), "order", limit=1)
    coord.approvals.vote(coord.approvals.list()[0].id, "approve", by="ada")
    coord.work(checkout(service, "charge-card"), "order", limit=1)

    assert [task.status for task in coord.tasks.list()] == ["blocked"]
    assert "charge-card" in coord.tasks.get(task_id).error
