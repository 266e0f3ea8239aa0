"""A replay restores what tools and hooks have changed in `deps` or `context`, or else it stops."""

import asyncio
import enum
import os
import signal
import sqlite3
import subprocess
import sys
import threading
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import cached_property
from itertools import count

import agents
import httpx
import pydantic_ai
import pytest
from agentcoord import Snooze, aio
from agentcoord.frameworks.openai_agents import run_durably
from agentcoord.frameworks.pydantic_ai import Durable
from clients import async_test
from pydantic import BaseModel, SecretStr
from pydantic_ai.capabilities import Hooks
from pydantic_ai.models.function import FunctionModel
from shop import call, effects, record, work_once

pytest_plugins = ["shop_fixtures"]

KEY = "0f8fad5bd9cb469fa16570867728950e"
NOON = datetime(2026, 1, 1, 12, tzinfo=UTC)


class Tier(enum.Enum):
    GOLD = "gold"


class Customer(BaseModel):
    name: str
    tier: Tier | None = None


@dataclass(frozen=True, slots=True)
class Account:
    region: str = "us"
    passphrase: str = "open sesame"


class Cart:
    def __init__(self):
        self._items = []

    def __eq__(self, other):
        return self._items == other._items


@dataclass
class Deps:
    value: object = None
    log: list = field(default_factory=lambda: ["opened"])
    seats: dict = field(default_factory=lambda: {"A": {"row": 1}, "B": {"row": 2}})
    tags: set = field(default_factory=lambda: {"new"})
    counts: Counter = field(default_factory=Counter)
    customer: Customer = field(default_factory=lambda: Customer(name="Ada"))
    account: Account = field(default_factory=Account)
    cart: Cart = field(default_factory=Cart)
    api_key: str = KEY

    @cached_property
    def parser(self):
        return object()


def build_pydantic_agent(tools):
    def adapt(name, function):
        async def tool(ctx: pydantic_ai.RunContext, order: str) -> str:
            return str(await resolve(function(ctx.deps)))

        return pydantic_ai.Tool(tool, name=name, requires_approval=name == "gated")

    agent = pydantic_ai.Agent("openai:scripted", tools=[adapt(*tool) for tool in tools.items()])
    return lambda task, deps, name="support": agent.run("help", deps=deps, capabilities=[Durable(task, name)])


def build_openai_agent(tools):
    def adapt(name, function):
        async def tool(ctx: agents.RunContextWrapper, order: str) -> str:
            return str(await resolve(function(ctx.context)))

        return agents.function_tool(
            tool, name_override=name, needs_approval=name == "gated", failure_error_function=None
        )

    agent = agents.Agent("Support", model="scripted", tools=[adapt(*tool) for tool in tools.items()])
    return lambda task, deps, name="support": run_durably(task, name, agent, "help", context=deps)


async def resolve(result):
    return await result if asyncio.iscoroutine(result) else result


@pytest.fixture(params=[build_pydantic_agent, build_openai_agent])
def build(request, llm):
    """Builds an agent whose tools take the deps. The model calls them in order, and `gated` needs approval."""

    def build(**tools):
        llm.scripts["help"] = [call(name) for name in tools]
        return request.param(tools)

    return build


async def approve_and_finish(ticket, ask, make_deps=Deps):
    """Returns the deps as the handler sees them after the run, which a further replay has to agree on."""

    async def handle(task):
        await ask(task, deps := make_deps())
        return deps

    await work_once(handle)
    ticket.vote()
    return await ticket.finish(handle)


def read_stored(ticket):
    return repr([step.result for step in ticket.coord.tasks.steps(ticket.id)])


def list_records(ticket):
    return [step.name for step in ticket.coord.tasks.steps(ticket.id) if "/changes-" in step.name]


def change_everything(deps):
    deps.value = {"who": Customer(name="Bo", tier=Tier.GOLD), "when": [NOON], 7: (1, 2)}
    deps.log += ["found", Account("eu", "none")]
    del deps.log[0]
    deps.seats["A"]["row"] = 3
    deps.seats["B"] = deps.seats.pop("B")
    deps.seats["A"] = deps.seats.pop("A")
    deps.tags ^= {"new", Tier.GOLD}
    deps.counts["calls"] += 1
    deps.customer.tier = Tier.GOLD
    deps.account = replace(deps.account, region="eu")
    deps.cart._items.append("book")


@async_test
async def test_later_tools_and_the_handler_see_a_tools_changes(build, ticket):
    def finish(deps):
        deps.log.append((list(deps.seats), sorted(deps.customer.model_fields_set)))

    expected = Deps()
    change_everything(expected)
    finish(expected)

    assert await approve_and_finish(ticket, build(change=change_everything, gated=finish)) == expected
    assert not ticket.coord.tasks.get(ticket.id).warnings
    assert KEY not in read_stored(ticket)
    assert "open sesame" not in read_stored(ticket)


@async_test
async def test_a_change_survives_a_kill(build, ticket, request):
    ask = build(change=change_everything, crash=lambda _: None)
    env = os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)}
    builder = request.node.callspec.params["build"].__name__
    assert subprocess.run([sys.executable, __file__, builder], env=env).returncode == -signal.SIGKILL

    async def handle(task):
        await ask(task, deps := Deps())
        return deps.seats, deps.account.region

    assert await ticket.finish(handle) == ({"A": {"row": 3}, "B": {"row": 2}}, "eu")


@async_test
async def test_a_retry_from_a_step_forgets_its_changes(build, ticket):
    ask = build(change=lambda deps: effects() or setattr(deps, "value", record("changed") and object()), gated=repr)

    async def handle(task):
        await ask(task, deps := Deps())
        return deps.value

    await work_once(handle)
    ticket.vote()
    command = next(part for part in (await ticket.fail(handle)).split("`") if "--from-step" in part)
    subprocess.run(command.split(), check=True)
    await work_once(handle)
    ticket.vote()
    assert await ticket.finish(handle) is None


@async_test
async def test_an_object_in_two_places_stays_one_object(build, ticket):
    ask = build(
        select=lambda deps: setattr(deps, "value", deps.seats["B"]), gated=lambda deps: deps.value.update(row=9)
    )
    deps = await approve_and_finish(ticket, ask)
    assert deps.value is deps.seats["B"] == {"row": 9}


@async_test
async def test_each_turn_of_a_chat_gets_its_changes_back(build, ticket):
    ask = build(add=lambda deps: deps["log"].append(record("added")))

    async def handle(task):
        deps, lengths = {"log": []}, []
        for name in ("first", "second"):
            await ask(task, deps, name)
            lengths.append(len(deps["log"]))
        return lengths

    assert (await ticket.finish(handle), len(effects())) == ([1, 2], 2)


@async_test
async def test_concurrent_calls_keep_their_order(build, llm, ticket):
    has_started, has_finished = asyncio.Event(), asyncio.Event()

    async def slow(deps):
        deps.log.append("slow began")
        has_started.set()
        await has_finished.wait()
        deps.log.append("slow ended")

    async def quick(deps):
        await has_started.wait()
        deps.log.append("quick")
        has_finished.set()

    ask = build(slow=slow, quick=quick, gated=lambda deps: deps.log.append("gated"))
    llm.scripts["help"] = [[call("slow"), call("quick")], call("gated")]
    assert (await approve_and_finish(ticket, ask)).log == ["opened", "slow began", "quick", "slow ended", "gated"]


@pytest.mark.parametrize("is_changed", [False, True])
@async_test
async def test_a_call_that_runs_again_never_makes_its_change_twice(is_changed, build, llm, ticket):
    has_started = asyncio.Event()

    async def slow(deps):
        deps.log += ["slow"] * is_changed
        if not has_started.is_set():
            has_started.set()
            while not any(step.name.startswith("support/quick") for step in ticket.coord.tasks.steps(ticket.id)):
                await asyncio.sleep(0.01)
            raise Snooze(0.001)
        record("repeated")

    ask = build(slow=slow, quick=lambda _: has_started.wait())
    llm.scripts["help"] = [[call("slow"), call("quick")]]

    async def handle(task):
        await ask(task, Deps())

    async with aio.CoordinationClient.session("worker") as worker:
        await worker.work(handle, until_done=True)

    assert effects() == ([] if is_changed else ["repeated"])
    assert "was still running" in ticket.outcome().reason if is_changed else ticket.outcome().is_completed


@pytest.mark.parametrize("is_caught", [False, True])
@async_test
async def test_a_failed_calls_changes_last_as_long_as_its_failure(is_caught, build, ticket):
    def flaky(deps):
        if not effects():
            deps.log.append(record("failed"))
            raise ValueError("try again")

    ask = build(flaky=flaky)

    async def handle(task):
        try:
            await ask(task, deps := Deps())
        except Exception:
            if not is_caught:
                raise
        return deps.log

    if not is_caught:
        await work_once(handle)
    assert await ticket.finish(handle) == (["opened", "failed"] if is_caught else ["opened"])


@pytest.mark.parametrize(
    "change",
    [
        lambda deps: setattr(deps, "value", object()),
        lambda deps: setattr(deps, "value", SecretStr(KEY)),
        lambda deps: setattr(deps, "value", {"header": f"Key {deps.api_key}"}),
        lambda deps: deps.seats.update(password=KEY[:8]),
        lambda deps: setattr(deps, "value", "x" * (9 << 20)),
    ],
)
@async_test
async def test_a_change_that_cannot_be_stored_only_stops_a_replay(change, build, ticket):
    ask = build(change=change, gated=lambda _: record("acted"))

    async def handle(task):
        await ask(task, Deps())

    await work_once(handle)
    ticket.vote()
    reason = await ticket.fail(handle)
    assert "can't restore" in reason
    assert "--from-step support/change-" in reason
    assert effects() == []
    assert KEY[:8] not in read_stored(ticket) + reason


@async_test
async def test_reading_deps_and_using_their_clients_stores_nothing(build, ticket):
    def use(deps):
        client, lock, rows = deps.value
        with lock:
            client.cookies.set("session", KEY)
            client.timeout = 3
        deps.connection = sqlite3.connect(":memory:")
        deps.connection.close()
        deps.api_key = "".join(KEY)
        return deps.parser and len(rows)

    ask = build(use=use, gated=use)

    async def handle(task):
        with httpx.Client() as client:
            await ask(task, Deps((client, threading.Lock(), [{"id": number} for number in range(10_000)])))

    await work_once(handle)
    ticket.vote()
    await ticket.finish(handle)
    assert list_records(ticket) == []


@async_test
async def test_an_object_that_outlives_the_handler_is_not_rolled_back(build, ticket):
    shared = []
    ask = build(change=lambda deps: deps.value.append("mine"), gated=lambda deps: deps.log.append("gated"))

    def make_deps():
        shared.append("another task's")
        return Deps(shared)

    assert (await approve_and_finish(ticket, ask, make_deps)).log == ["opened", "gated"]
    assert shared == ["another task's", "mine", "another task's", "another task's"]


@pytest.mark.parametrize("is_storable", [False, True])
@async_test
async def test_a_handoffs_changes_come_back(is_storable, llm, ticket):
    """This is OpenAI's customer service example, whose handoff makes up a flight number."""
    numbers = count(100)

    def on_handoff(ctx):
        ctx.context.value = next(numbers) if is_storable else print

    @agents.function_tool(needs_approval=True)
    def book(ctx: agents.RunContextWrapper, order: str) -> str:
        return record(str(ctx.context.value))

    seats = agents.Agent("Seats", model="scripted", tools=[book])
    triage = agents.Agent("Triage", model="scripted", handoffs=[agents.handoff(seats, on_handoff=on_handoff)])
    llm.scripts["help"] = [{"tool": "transfer_to_seats", "input": {}}, call("book")]

    deps = await approve_and_finish(
        ticket, lambda task, deps: run_durably(task, "support", triage, "help", context=deps)
    )
    assert effects() == [str(deps.value)] == [str(100 if is_storable else print)]


@pytest.mark.parametrize("position", [0, 1])
@async_test
async def test_each_hooks_change_is_made_once(position, ticket):
    def note(name):
        async def hook(ctx, request_context=None, *, result=None):
            ctx.deps.log.append(f"{name} saw {len(ctx.deps.log)}" if name == "model" else name)
            return request_context or result

        return hook

    hooks = Hooks(before_run=note("before"), before_model_request=note("model"), after_run=note("after"))
    agent = pydantic_ai.Agent("openai:scripted")

    async def handle(task):
        capabilities = [Durable(task, "support")]
        capabilities.insert(position, hooks)
        await agent.run("help", deps=(deps := Deps()), capabilities=capabilities)
        return deps.log

    assert await ticket.finish(handle) == ["opened", "before", "model saw 2", "after"]


@async_test
async def test_a_run_whose_hook_has_made_a_change_can_be_tried_again_under_its_name(ticket):
    def reply(_messages, _info):
        if not effects():
            raise ValueError(record("failed"))
        return pydantic_ai.ModelResponse([pydantic_ai.TextPart("done")])

    hooks = Hooks(before_run=lambda ctx: ctx.deps.append("tried"))
    agent = pydantic_ai.Agent(FunctionModel(reply), capabilities=[hooks])

    async def handle(task):
        log = []
        while True:
            with suppress(ValueError):
                await agent.run("help", deps=log, capabilities=[Durable(task, "support")])
                return log

    assert await ticket.finish(handle) == ["tried", "tried"]


if __name__ == "__main__":
    # The classes have to come from the module that the test has imported.
    import test_deps

    tools = {"change": test_deps.change_everything, "crash": lambda _: os.kill(os.getpid(), signal.SIGKILL)}
    ask = getattr(test_deps, sys.argv[1])(tools)

    async def handle(task):
        await ask(task, test_deps.Deps())

    asyncio.run(work_once(handle))
