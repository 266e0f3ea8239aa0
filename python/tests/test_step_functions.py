"""A `@step` function finds its task, and its saved result only goes to a call with the same arguments."""

import asyncio
import inspect
import re
import shlex
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import date, datetime, timezone

import pytest
from agentcoord import AgentCoordError, Fatal, InvalidInput, LeaseLost, step
from agentcoord.testing import AsyncWorkflowTest, WorkflowTest
from journeys import finish, run_once

pytestmark = pytest.mark.parametrize("workspace", ["sqlite"], indirect=True)

calls = []


@pytest.fixture(autouse=True)
def _forget_calls(workspace):
    calls.clear()


@step
def ask(prompt, client=None):
    """Asks a model."""
    calls.append(prompt)
    return f"{prompt} {len(calls)}"


@step
async def ask_async(prompt):
    await asyncio.sleep(0)
    return ask(prompt)


def then_wait(work):
    """Returns a handler whose result comes from a replay of `work`."""

    def handle(task):
        result = work()
        task.approval("review", "Go on")
        return result

    async def handle_async(task):
        result = await work()
        await task.approval("review", "Go on")
        return result

    return handle_async if inspect.iscoroutinefunction(work) else handle


def deploy(coord, old, new):
    task_id = coord.create_task("job", backoff=0.001)
    run_once(coord, then_wait(old))
    return finish(coord, then_wait(new), task_id)


def run_advice(agentcoord, task, pattern):
    [command] = re.findall(rf"`agentcoord (tasks retry {pattern})`", task.error)
    agentcoord(*shlex.split(command))


def in_a_loop():
    return [ask("a"), ask("a"), ask("b")]


def in_a_pool():
    with ThreadPoolExecutor(1) as pool:
        return list(pool.map(ask, "aab"))


SHARED_POOL = ThreadPoolExecutor(1)


def in_a_shared_pool():
    return list(SHARED_POOL.map(ask, "aab"))


def in_a_thread():
    results = []
    thread = threading.Thread(target=lambda: results.extend(in_a_loop()))
    thread.start()
    thread.join()
    return results


def in_an_event_loop():
    return [asyncio.run(ask_async(prompt)) for prompt in "aab"]


async def gathered():
    return await asyncio.gather(*map(ask_async, "aab"))


async def in_an_executor():
    return await asyncio.get_running_loop().run_in_executor(None, in_a_loop)


@pytest.mark.parametrize(
    "work", [in_a_loop, in_a_pool, in_a_shared_pool, in_a_thread, in_an_event_loop, gathered, in_an_executor]
)
def test_each_call_is_saved_wherever_the_handler_makes_it(coord, work):
    task = finish(coord, then_wait(work))
    assert (sorted(calls), [reply[0] for reply in task.result]) == (["a", "a", "b"], ["a", "a", "b"])
    assert len(set(task.result)) == 3


def test_a_pools_thread_does_not_stay_with_the_task_that_started_it(coord):
    with ThreadPoolExecutor(1) as pool:
        finish(coord, lambda task: pool.submit(ask, "a").result())
        assert pool.submit(ask, "a").result() == "a 2"


def test_outside_a_task_or_inside_a_step_nothing_is_saved(coord):
    assert [ask("a"), asyncio.run(ask_async("a"))] == ["a 1", "a 2"]

    task = finish(coord, lambda task: task.step("outer", in_a_pool))
    assert [saved.name for saved in coord.tasks.steps(task.id)] == ["outer"]


def test_a_claimed_task_saves_steps_inside_its_with_block(coord):
    coord.create_task("job", backoff=0.001)
    with pytest.raises(ConnectionError), coord.claim_task():
        ask("a")
        raise ConnectionError
    with coord.claim_task(wait=30):
        assert [ask("a"), ask("b")] == ["a 1", "b 2"]
    assert ask("a") == "a 3"


def test_a_branch_that_outlives_its_run_is_refused(coord):
    has_ended = threading.Event()
    with ThreadPoolExecutor(1) as pool:
        late = []
        finish(coord, lambda task: late.append(pool.submit(lambda: has_ended.wait() and ask("a"))))
        has_ended.set()
        with pytest.raises((AgentCoordError, LeaseLost, Fatal)):
            late[0].result()
    assert calls == []


def test_it_keeps_its_signature():
    assert (str(inspect.signature(ask)), ask.__doc__) == ("(prompt, client=None)", "Asks a model.")
    assert inspect.iscoroutinefunction(ask_async) and not inspect.iscoroutinefunction(ask)


def test_bad_uses_are_refused_at_once():
    for options in [{"retries": -1}, {"timeout": 0}, {"name": " "}]:
        with pytest.raises(InvalidInput):
            step(**options)
    for function in ["name", staticmethod(ask), lambda: (yield)]:
        with pytest.raises(TypeError):
            step(function)


@pytest.mark.parametrize(("new", "expected"), [("cba", "c 3,b 2,a 1"), ("c", "c 3"), ("abcd", "a 1,b 2,c 3,d 4")])
def test_a_changed_list_gives_each_item_its_own_result(coord, new, expected):
    task = deploy(coord, lambda: [*map(ask, "abc")], lambda: ",".join(ask(prompt=item) for item in new))
    assert task.result == expected


@pytest.mark.parametrize(
    "prompt",
    [
        lambda: f"It's {datetime.now()}",
        lambda: [datetime.now(timezone.utc), date.today()],
        lambda: {(1, 2): {"b", "a"}, 3: b"bytes"},
    ],
)
def test_the_current_time_and_unusual_keys_are_no_change(coord, prompt):
    assert (finish(coord, then_wait(lambda: ask(prompt()))).status, len(calls)) == ("completed", 1)


@pytest.mark.parametrize(("old", "new"), [("2020-01-01", "2020-01-02"), ({(1, 2): "a"}, {(1, 2): "b"})])
def test_other_times_and_values_are(coord, old, new):
    assert (deploy(coord, lambda: ask(old), lambda: ask(new)).status, len(calls)) == ("failed", 1)


@pytest.mark.parametrize(
    ("command", "expected"),
    [(r"\w+ --resume", "old 1"), ("--error [^`]*", "old 1"), (r"\w+ --from-step [^`]*", "new 2")],
)
def test_a_changed_argument_stops_the_task_and_each_command_continues_it(coord, agentcoord, command, expected):
    task = deploy(coord, lambda: ask("old"), lambda: ask("new"))
    assert "another value for `prompt`" in task.error and calls == ["old"]

    run_advice(agentcoord, task, command)
    assert finish(coord, then_wait(lambda: ask("new")), task.id).result == expected


def test_a_key_replaces_the_arguments(coord):
    @step(key=lambda item, request: item)
    def by_item(item, request):
        return ask(item)

    @step(key="turn")
    def in_order(request):
        return ask("turn")

    def work(items):
        return [by_item(item, uuid.uuid4()) for item in items] + [in_order(uuid.uuid4()) for _ in range(2)]

    assert deploy(coord, lambda: work("ab"), lambda: work("xba")).result == ["x 5", "b 2", "a 1", "turn 3", "turn 4"]


class Agent:
    def __init__(self, role, agent_id=None):
        self.role, self.id = role, agent_id

    @step
    def reply(self):
        return ask(self.role)


def test_objects_are_told_apart_by_their_ids_or_stop_the_task(coord):
    def work(roles):
        return [Agent(role, role).reply() for role in roles]

    assert deploy(coord, lambda: work("ab"), lambda: work("ba")).result == ["b 2", "a 1"]
    assert finish(coord, lambda task: [agent.reply() for agent in [Agent("c")] * 2]).result == ["c 3", "c 4"]
    assert "has no `id`" in finish(coord, lambda task: [Agent(role).reply() for role in "de"]).error


def test_the_advice_for_objects_that_look_alike_works(coord, agentcoord):
    def reply(agent):
        return agent.role

    task = finish(coord, lambda task: [step(reply)(Agent(role)) for role in "ab"])
    run_advice(agentcoord, task, r"\w+ --from-step [^`]*")

    keyed = step(key=lambda agent: agent.role)(reply)
    assert finish(coord, lambda task: [keyed(Agent(role)) for role in "ab"], task.id).result == ["a", "b"]


def test_lambdas_that_look_alike_and_a_shared_iterator_stop_the_task_too(coord):
    apply, take = step(name="apply")(lambda rule: rule(8)), step(name="take")(lambda rows: next(rows))

    assert finish(coord, lambda task: [apply(lambda cents: cents // 2) for _ in "ab"]).result == [4, 4]
    rules = [lambda cents: cents // 2, lambda cents: cents + 1]
    assert "another lambda" in finish(coord, lambda task: [*map(apply, rules)]).error
    assert "has been read" in finish(coord, lambda task: [*map(take, [iter("ab")] * 2)]).error


def test_a_renamed_function_does_not_repeat_its_call(coord):
    from agentcoord._workflow.identities.description import step_functions

    before = set(step_functions)

    @step
    def charge(cents):
        return ask(cents)

    task_id = coord.create_task("job")
    run_once(coord, then_wait(lambda: charge(5)))
    # A new process wouldn't have it.
    step_functions.intersection_update(before)

    @step
    def charge_card(cents):
        return ask(cents)

    assert "whose function has gone" in finish(coord, then_wait(lambda: charge_card(5)), task_id).error
    assert calls == [5]


def test_a_repeated_name_says_to_use_the_decorator_which_keeps_the_saved_result(coord, agentcoord):
    def pay(cents):
        return ask(cents)

    task = finish(coord, lambda task: [task.step("pay", pay, cents) for cents in (5, 6)])
    assert "`@step`" in task.error

    run_advice(agentcoord, task, r"\w+")
    assert finish(coord, lambda task: [step(pay)(cents) for cents in (5, 6)], task.id).result == ["5 1", "6 2"]


def test_a_named_step_survives_an_edited_prompt_unless_it_is_numbered(coord, agentcoord):
    def handle(prompt):
        def handler(task):
            replies = [task.step(name, ask, prompt) for name in ("draft", "page-1", "page-2")]
            task.approval("review", "Go on")
            return replies

        return handler

    task_id = coord.create_task("job")
    run_once(coord, handle("old"))
    task = finish(coord, handle("new"), task_id)
    assert "step page-1 has changed" in task.error and "`@step`" in task.error

    run_advice(agentcoord, task, r"\w+ --resume")
    assert finish(coord, handle("new"), task_id).result == ["old 1", "old 2", "old 3"]


def test_a_waits_name_may_repeat(coord):
    def take_turn(task):
        return ask(task.receive("question"))

    def handle(task):
        replies = [task.section(f"turn-{turn}", take_turn, task) for turn in range(2)]
        return [*replies, take_turn(task)]

    with WorkflowTest(handle) as test:
        test.start()
        for question in "aab":
            test.send(question)
        assert test.result() == ["a 1", "a 2", "b 3"]


@dataclass
class Order:
    total: int


@pytest.mark.parametrize(
    ("make", "change", "is_lost"),
    [
        (lambda: Order(100), lambda value: setattr(value, "total", 70), True),
        (lambda: [], lambda value: value.append(1), True),
        (lambda: {"a": {"b": 1}}, lambda value: value["a"].update(b=2), True),
        (lambda: {"a": {"b": 1}}, lambda value: value["a"].update(cached=2), False),
        (lambda: Agent("a"), lambda value: setattr(value, "role", "b"), False),
    ],
)
def test_a_replay_does_not_lose_a_change_to_an_argument(coord, make, change, is_lost):
    task = finish(coord, then_wait(lambda: step(change)(make())))
    assert "changed `value`" in task.error if is_lost else task.status == "completed"


@pytest.mark.parametrize(("option", "total"), [("--from-step [^`]*", 70), ("--resume", 100)])
def test_the_advice_for_a_lost_change_works(coord, agentcoord, option, total):
    def check_out(apply_coupon):
        def handle(task):
            order = {"total": 100}
            order = task.step("coupon", apply_coupon, order) or order
            task.approval("review", "Go on")
            return order["total"]

        return handle

    task = finish(coord, check_out(lambda order: order.update(total=70)))
    run_advice(agentcoord, task, rf"\w+ {option}")
    assert finish(coord, check_out(lambda order: {"total": 70}), task.id).result == total


def test_captured_variables_built_in_methods_and_other_branches_are_not_blamed(coord):
    async def handle(task):
        log, shared, count = [], [], 0

        def add():
            nonlocal count
            count += 1
            log.append(count)

        async def read(items):
            await asyncio.sleep(0.01)

        for number in range(2):
            await task.step(f"add-{number}", add)
            await task.step(f"append-{number}", calls.append, number)
        await asyncio.gather(task.step("read", read, shared), task.step("write", lambda: shared.append(1)))
        await task.approval("review", "Go on")

    assert (finish(coord, handle).status, calls) == ("completed", [0, 1])


def test_a_lone_step_is_blamed_although_others_have_run_side_by_side_before(coord):
    async def handle(task):
        await asyncio.gather(ask_async("a"), ask_async("b"))
        await task.step("add", list.append, [], 1)
        await task.approval("review", "Go on")

    assert "step `add` changed `argument 1`" in finish(coord, handle).error


def test_a_workflow_test_finds_a_stop_but_repeats_nothing_after_the_last_step(coord):
    def handle(task):
        ask(task.payload or str(uuid.uuid4()))
        calls.append("after")
        return "done"

    with WorkflowTest(handle) as test:
        test.start(payload="a")
        assert (test.result(), calls) == ("done", ["a", "after"])
        test.start()
        assert "another value for `prompt`" in test.task().error


@pytest.mark.parametrize("waits", [False, True])
def test_a_framework_that_loses_a_suspension_does_not_hang_its_task(coord, waits):
    async def handle(task):
        is_done = asyncio.Event()

        async def call_tool():
            await (task.sleep("pause", 3600) if waits else ask_async("a"))
            is_done.set()

        tool = asyncio.create_task(call_tool())
        await is_done.wait()
        await tool

    async def main():
        async with AsyncWorkflowTest(handle) as test:
            await test.start()
            return (await test.task()).status

    assert asyncio.run(main()) == ("scheduled" if waits else "completed")
