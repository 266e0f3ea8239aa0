"""What both adapters promise, with the real frameworks."""

import asyncio
import json
import re
import signal
import subprocess
import sys
from functools import partial
from itertools import groupby
from pathlib import Path

import pytest
import shop
from agentcoord import Fatal, LeaseLost, Snooze, aio
from clients import async_test
from shop import CHATS, answer_with, call, effects, look_up, record, refund, work_once

pytest_plugins = ["shop_fixtures"]

ROOT = Path(__file__).parents[3]


@pytest.fixture(params=CHATS)
def framework(request):
    return request.param


@pytest.fixture
def chat(framework):
    return CHATS[framework]


@async_test
async def test_a_kill_only_repeats_the_call_in_flight(framework, chat, llm, ticket):
    llm.scripts["help"] = [call("look_up"), call("refund")]
    assert subprocess.run([sys.executable, shop.__file__, framework]).returncode == -signal.SIGKILL

    assert await ticket.finish(answer_with(chat(look_up, refund))) == "done"
    assert effects() == ["found A", "killed", "refunded A"]
    assert llm.results["help"] == ["found A", "refunded A"]
    assert len(llm.requests) == 3


@async_test
async def test_the_text_is_streamed_once(chat, llm, ticket):
    llm.scripts["help"] = [call("refund") | {"say": "Let me ask."}]
    handler = answer_with(chat(gated=[refund]), stream=True)
    await work_once(handler)
    ticket.vote()
    assert await ticket.finish(handler) == "done"

    chunks = list(ticket.coord.stream(ticket.id))
    replies = groupby(chunks, lambda chunk: chunk.step)
    assert [[chunk.value for chunk in reply] for _, reply in replies] == [list("Let me ask."), list("done")]
    assert effects() == ["refunded A"]
    assert len(llm.requests) == 2


@async_test
async def test_people_decide_each_gated_call_in_a_turn(chat, llm, ticket):
    llm.scripts["help"] = [[call("refund", "A"), call("look_up"), call("refund", "B")]]
    handler = answer_with(chat(look_up, gated=[refund]))

    await work_once(handler)
    assert ticket.vote("reject", "too old") == {"order": "A"}
    await work_once(handler)
    assert ticket.vote() == {"order": "B"}
    assert effects() == ["found A"]

    assert await ticket.finish(handler) == "done"
    assert effects() == ["found A", "refunded B"]
    assert sorted(llm.results["help"]) == ["This call wasn't approved: too old", "found A", "refunded B"]
    assert len(llm.requests) == 2


@async_test
async def test_an_expired_approval_is_a_denial(chat, llm, ticket):
    llm.scripts["help"] = [call("refund")]
    async with aio.CoordinationClient.session("worker") as worker:
        await worker.work(answer_with(chat(gated=[refund]), approval_expires_in=1), until_done=True)

    assert llm.results["help"] == ["This call wasn't approved: expired"]
    assert effects() == []


@async_test
async def test_step_names_never_change(chat, llm, ticket, coord, monkeypatch):
    monkeypatch.setattr("model.new_id", lambda kind: kind * 100)
    llm.scripts["help"] = [call("refund")]
    handler = answer_with(chat(gated=[refund]))
    await work_once(handler)
    ticket.vote()
    await work_once(handler)

    names = [step.name for step in coord.tasks.steps(ticket.id)]
    assert names == [
        "support/model-1",
        "support/approve-refund-4fdcd937-1",
        "support/refund-74aa7669-1",
        "support/model-2",
        "support/end-0",
    ]


@async_test
async def test_a_snooze_repeats_the_calls_that_it_interrupts(chat, llm, ticket):
    has_started = asyncio.Event()

    async def flaky(order: str) -> str:
        if "snoozed" in effects():
            return order
        if order == "A":
            has_started.set()
            await asyncio.Future()
        await has_started.wait()
        raise Snooze(0, record("snoozed"))

    llm.scripts["help"] = [call("look_up"), [call("flaky", "A"), call("flaky", "B")]]
    handler = answer_with(chat(look_up, flaky))
    assert (await work_once(handler)).released == 1

    await ticket.finish(handler)
    assert effects() == ["found A", "snoozed"]
    assert llm.results["help"] == ["found A", "A", "B"]
    assert len(llm.requests) == 3


@async_test
async def test_a_tool_can_fail_the_task(chat, llm, ticket):
    def check(order: str) -> str:
        raise Fatal("this is fraud")

    llm.scripts["help"] = [call("check")]
    assert "this is fraud" in await ticket.fail(answer_with(chat(check)))
    assert len(llm.requests) == 1


@async_test
async def test_a_lost_claim_stops_the_agent(chat, llm, ticket, coord):
    def cancel(order: str) -> None:
        coord.cancel_task(ticket.id)

    llm.scripts["help"] = [call("cancel"), call("refund")]
    # A worker would cancel the handler, whatever the adapter did.
    async with aio.CoordinationClient.session("worker") as worker:
        with pytest.raises(LeaseLost):
            await chat(cancel, refund).ask(await worker.claim_task(), "support", "help")
    assert len(llm.requests) == 1


@pytest.mark.parametrize("stream", [False, True])
@pytest.mark.parametrize("next_call", ["model", "tool"])
@async_test
async def test_a_stopping_worker_hands_the_agent_over_between_calls(chat, llm, ticket, stream, next_call):
    stop = asyncio.Event()

    async def deploy(order: str) -> str:
        stop.set()
        return record("deployed")

    class Script(list):
        def __iter__(self):
            """The model reads its script while it's answering."""
            if next_call == "tool":
                loop.call_soon_threadsafe(stop.set)
            return super().__iter__()

    loop = asyncio.get_running_loop()
    llm.scripts["help"] = Script([[call("deploy", "A"), call("deploy", "B")], call("refund")])
    handler = answer_with(chat(deploy, refund), stream=stream)
    async with aio.CoordinationClient.session("worker") as worker:
        assert (await worker.work(handler, until=stop)).released == 1
    assert len(llm.requests) == 1

    assert await ticket.finish(handler) == "done"
    assert effects() == ["deployed", "deployed", "refunded A"]
    assert llm.results["help"] == ["deployed", "deployed", "refunded A"]
    assert len(llm.requests) == 3


@async_test
async def test_a_tool_that_finds_its_task_lost_stops_the_agent(chat, llm, ticket, coord):
    async def handle(task):
        async def report(order: str) -> None:
            coord.cancel_task(ticket.id)
            await task.progress("Looking")

        await chat(report, refund).ask(task, "support", "help")

    llm.scripts["help"] = [call("report"), call("refund")]
    assert (await work_once(handle)).lost == 1
    assert len(llm.requests) == 1 and not effects()


@async_test
async def test_a_failed_model_call_is_retried_without_the_tools(chat, llm, ticket):
    def unplug(order: str) -> str:
        llm.refusal = (503, {"x-should-retry": "false"}, {"message": "overloaded"})
        return record("unplugged")

    llm.scripts["help"] = [call("unplug")]
    handler = answer_with(chat(unplug))
    assert (await work_once(handler)).retried == 1

    llm.refusal = None
    await ticket.finish(handler)
    assert effects() == ["unplugged"]
    assert len(llm.requests) == 3


@async_test
async def test_a_run_whose_first_call_failed_can_be_tried_again_under_its_name(chat, llm, ticket):
    llm.scripts["help"] = [call("refund")]
    llm.refusal = (503, {"x-should-retry": "false"}, {"message": "overloaded"})
    ask = answer_with(chat(gated=[refund]))

    async def handle(task):
        try:
            return await ask(task)
        except Exception:
            llm.refusal = None
            return await ask(task)

    await work_once(handle)
    ticket.vote()
    assert await ticket.finish(handle) == "done"
    assert effects() == ["refunded A"]


@async_test
async def test_a_chat_keeps_its_history_through_a_wait(chat, llm, ticket):
    llm.scripts["help"] = [call("look_up")]
    support = chat(look_up)

    async def handle(task):
        _, history = await support.ask(task, "turn-1", "help")
        await task.approval("continue", "Keep talking")
        await support.ask(task, "turn-2", "thanks", history)

    await work_once(handle)
    ticket.vote()
    await ticket.finish(handle)
    assert effects() == ["found A"]
    assert len(llm.requests) == 3
    assert re.search(b"help.*found A.*done.*thanks", llm.requests[-1])


@async_test
async def test_concurrent_runs_can_start_in_any_order(chat, llm, ticket):
    orders = ["apples", "pears"]
    llm.scripts |= {order: [call("refund", order)] for order in orders}
    support = chat(gated=[refund])

    async def handle(task):
        orders.reverse()
        await asyncio.gather(*(support.ask(task, order, order) for order in orders))

    for _ in range(2):
        await work_once(handle)
        ticket.vote()
    await ticket.finish(handle)
    assert llm.results == {order: [f"refunded {order}"] for order in orders}
    assert len(effects()) == 2
    assert len(llm.requests) == 4


@async_test
async def test_a_tool_can_run_another_agent(chat, llm, ticket):
    def pause(order: str) -> None:
        if "snoozed" not in effects():
            raise Snooze(0, record("snoozed"))

    async def handle(task):
        async def delegate(order: str) -> str:
            output, _ = await chat(look_up, pause).ask(task, f"research-{order}", "research")
            return output

        await chat(delegate).ask(task, "support", "help")

    llm.scripts |= {"help": [call("delegate")], "research": [call("look_up"), call("pause")]}
    assert (await work_once(handle)).released == 1
    await ticket.finish(handle)
    assert effects() == ["found A", "snoozed"]
    assert len(llm.requests) == 5


@async_test
async def test_two_runs_cannot_share_a_name(chat, ticket):
    async def handle(task):
        for _ in range(2):
            await chat().ask(task, "support", "help")

    assert "support/model-1" in await ticket.fail(handle)


@async_test
async def test_a_blocking_task_is_refused(chat, ticket, coord):
    with pytest.raises(Fatal, match="use an asyncio worker"):
        await chat().ask(coord.claim_task(), "support", "help")


@async_test
async def test_the_guide(framework, llm, ticket):
    blocks = re.findall(r"```python\n(.*?)```", (ROOT / "docs/guides/frameworks.md").read_text(), re.DOTALL)
    [block] = [block for block in blocks if framework.replace("-", "_") in block]
    exec(block, guide := {})

    llm.scripts["help"] = [call("refund")]
    support = partial(guide["support"].function, question="help")
    await work_once(support)
    ticket.vote()
    assert await ticket.finish(support) == "done"
    assert llm.results["help"] == ["Refunded A"]


def test_only_an_adapter_needs_its_framework(framework):
    code = "import sys; sys.modules.update(agents=None, pydantic=None, pydantic_ai=None); import agentcoord.aio; "
    code += f"import agentcoord.frameworks.{framework.replace('-', '_')}"
    assert (
        f"its `{framework}` extra" in subprocess.run([sys.executable, "-c", code], capture_output=True).stderr.decode()
    )


def test_pyright_accepts_the_adapters(tmp_path):
    # pyright skips whatever pyproject.toml excludes, even if it's named on the command line.
    (tmp_path / "pyrightconfig.json").write_text('{"reportMissingModuleSource": false}')
    sources = [ROOT / "python/agentcoord/frameworks", ROOT / "examples/frameworks/langgraph_workflow.py"]
    command = [sys.executable, "-m", "pyright", "--outputjson", "-p", tmp_path, "--pythonpath", sys.executable]
    report = json.loads(subprocess.run([*command, *sources], capture_output=True).stdout)

    assert report["generalDiagnostics"] == []
    assert report["summary"]["filesAnalyzed"] > len(sources)
