"""A replay never silently loses what a tool has done to `deps` or `context`."""

import re
import shlex
from dataclasses import dataclass, field

import agents
import httpx
import pydantic_ai
import pytest
from agentcoord.frameworks.openai_agents import run_durably
from agentcoord.frameworks.pydantic_ai import Durable
from clients import async_test
from pydantic_ai.capabilities import Hooks
from shop import call, effects, record, refund, work_once

pytest_plugins = ["shop_fixtures"]


@dataclass
class Cart:
    items: list[str] = field(default_factory=list)
    client: object = field(default_factory=httpx.Headers)
    calls: int = 0


class PydanticShop:
    word = "deps"

    def __init__(self, use, *, name="use", hook=lambda cart: None):
        def tool(ctx: pydantic_ai.RunContext, order: str) -> str:
            use(ctx.deps, order)
            return record("used")

        def before(ctx, *, args, **_):
            hook(ctx.deps)
            return args

        tools = [pydantic_ai.Tool(tool, name=name), pydantic_ai.Tool(refund, requires_approval=True)]
        self.agent = pydantic_ai.Agent("openai:scripted", tools=tools, capabilities=[Hooks(before_tool_execute=before)])

    async def run(self, task, cart):
        await self.agent.run("help", deps=cart, capabilities=[Durable(task, "support")])


class OpenAIShop:
    word = "context"

    def __init__(self, use, *, name="use", hook=lambda cart: None):
        def tool(wrapper: agents.RunContextWrapper, order: str) -> str:
            use(wrapper.context, order)
            return record("used")

        class Before(agents.AgentHooks):
            async def on_tool_start(self, wrapper, *_):
                hook(wrapper.context)

        tools = [agents.function_tool(tool, name_override=name), agents.function_tool(refund, needs_approval=True)]
        self.agent = agents.Agent("Support", model="scripted", tools=tools, hooks=Before())

    async def run(self, task, cart):
        await run_durably(task, "support", self.agent, "help", context=cart)


@pytest.fixture(params=[PydanticShop, OpenAIShop])
def shop(request):
    return request.param


def add(cart, order):
    cart.items.append(order)


def check_out(shop, create=Cart):
    async def handle(task):
        await shop.run(task, cart := create())
        await task.approval("pay", "Pay")
        return repr(cart)

    return handle


async def replay_until_stop(ticket, handler, deployed=None):
    await work_once(handler)
    ticket.vote()
    return await ticket.fail(deployed or handler)


@pytest.mark.parametrize("rest", [[], [call("refund")]], ids=["finished", "unfinished"])
@async_test
async def test_a_replay_stops_before_it_loses_a_change(shop, rest, llm, ticket):
    llm.scripts["help"] = [call("use"), *rest]
    reason = await replay_until_stop(ticket, check_out(shop(add)))
    assert re.search(rf"`support/use-\w+-1` changed `{shop.word}`", reason)
    assert effects() == ["used"]


@async_test
async def test_a_new_key_is_a_change(shop, llm, ticket):
    llm.scripts["help"] = [call("use")]
    handler = check_out(shop(lambda cart, order: cart.update({order: 1})), dict)
    assert f"changed `{shop.word}`" in await replay_until_stop(ticket, handler)


@async_test
async def test_a_change_to_an_installed_programs_own_class_counts(shop, llm, ticket):
    llm.scripts["help"] = [call("use")]
    handler = check_out(shop(lambda cart, _: cart.incr(pydantic_ai.RunUsage(requests=1))), pydantic_ai.RunUsage)
    assert f"changed `{shop.word}`" in await replay_until_stop(ticket, handler)


@async_test
async def test_a_finished_run_stops_even_if_its_tool_has_gone(shop, llm, ticket):
    llm.scripts["help"] = [call("use")]
    first, deployed = shop(add), shop(add, name="renamed")

    # A hook that makes a step keeps the run from being skipped.
    def with_step(shop):
        async def handle(task):
            async def instruct(*_):
                return await task.step(f"instruct-{next(numbers)}", str)

            numbers = iter("abc")
            if isinstance(shop, OpenAIShop):
                shop.agent.instructions = lambda context, agent: instruct()
            else:
                shop.agent.instructions(instruct)
            return await check_out(shop)(task)

        return handle

    assert f"changed `{shop.word}`" in await replay_until_stop(ticket, with_step(first), with_step(deployed))


@async_test
async def test_resuming_accepts_the_loss(shop, llm, ticket, coord):
    llm.scripts["help"] = [call("use")]
    handler = check_out(shop(add))
    await replay_until_stop(ticket, handler)

    coord.retry_task(ticket.id, resume=True)
    await work_once(handler)
    ticket.outcome().result()
    assert effects() == ["used"]


@async_test
async def test_the_stop_says_how_to_repeat_the_tool(shop, llm, ticket, coord):
    llm.scripts["help"] = [call("use")]
    reason = await replay_until_stop(ticket, check_out(shop(add)))

    [name] = shlex.split(re.search(r"--from-step ([^`]+)`", reason)[1])
    coord.retry_task(ticket.id, from_step=name)
    fixed = check_out(shop(lambda *_: None))
    await work_once(fixed)
    ticket.vote()
    await work_once(fixed)
    ticket.outcome().result()
    assert effects() == ["used", "used"]


def count_call(cart):
    cart.calls += 1


@pytest.mark.parametrize(
    ("use", "hook", "calls"),
    [
        (lambda cart, order: order in cart.items, lambda cart: None, call("use")),
        (lambda cart, order: cart.client.update({"order": order}), lambda cart: None, call("use")),
        (lambda *_: None, count_call, call("use")),
        (lambda *_: None, count_call, [call("use", order) for order in "ABC"]),
    ],
    ids=["reads it", "uses a client", "has a hook", "has a hook and other tools"],
)
@pytest.mark.parametrize("rest", [[], [call("refund")]], ids=["finished", "unfinished"])
@async_test
async def test_a_healthy_run_is_left_alone(shop, use, hook, calls, rest, llm, ticket):
    llm.scripts["help"] = [calls, *rest]
    handler = check_out(shop(use, hook=hook))
    await work_once(handler)
    for _ in range(1 + len(rest)):
        ticket.vote()
        await work_once(handler)
    ticket.outcome().result()
