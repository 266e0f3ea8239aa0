"""The programs and recipes in the guides to workflows and to waits, and the example service."""

import asyncio
import json
import re
import runpy
import sys
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest
from agentcoord import CoordinationClient, NoMessage, Task, aio, define, step
from agentcoord.testing import AsyncWorkflowTest, WorkflowTest
from clients import PATIENCE
from journeys import work_until_done
from operations import eventually
from worker_command import add, serving, write

if sys.version_info < (3, 11):
    from exceptiongroup import BaseExceptionGroup

ROOT = Path(__file__).parents[2]
GUIDES = "".join((ROOT / f"docs/guides/{name}.md").read_text() for name in ["workflows", "waits"])
BLOCKS = re.findall(r"```python\n(.*?)```", GUIDES, re.DOTALL)


def load(function, **variables):
    """Returns one of the guides' functions."""
    [block] = [block for block in BLOCKS if f"def {function}(" in block]
    variables |= {"CoordinationClient": CoordinationClient, "Task": Task, "define": define, "step": step}
    exec(block, variables)
    return variables[function]


def test_a_reply_is_relayed_from_a_cursor(coord):
    write_reply = load("write_reply", stream_model=lambda prompt: ["Good ", "day"])
    task_id = coord.create_task(write_reply.new("Hello"))
    coord.work([write_reply], until_empty=True)

    sent = []
    relay = load("relay", send_to_browser=lambda *event: sent.append(event))
    relay(coord, task_id, None)
    relay(coord, task_id, sent[0][0])
    assert [event[1:] for event in sent] == [("value", "write", word) for word in ["Good ", "day", "day"]]


def test_the_first_program_survives_a_kill(coord, agentcoord):
    write("jobs.py", BLOCKS[0])
    task_id = add(coord, "write_report", ["wind", "sun"])
    with serving("jobs"):
        [request] = eventually(coord.approvals.list)

    with serving("jobs"):
        agentcoord("approve", request.id, "--by", "ada")
        assert coord.wait_task(task_id, timeout=PATIENCE).result() == f"Sent: {coord.approvals.get(request.id).payload}"
    assert len(coord.approvals.list()) == 1


def test_a_chat_skips_its_finished_turns():
    prompts = []
    chat = load("chat", ask_model=lambda history: prompts.append(history) or "Hello")
    with WorkflowTest([chat]) as test:
        test.start(chat.new())
        test.send("Hi")
        guide = chat.function.__globals__
        guide["take_turn"] = lambda task, _: [task.receive("question"), "Changed"]
        test.send("Goodbye")
        assert test.result() == ["Hi", "Hello", "Goodbye", "Changed"]
    assert prompts == [["Hi"]]


def test_open_reviews_do_not_stop_the_example_service(coord):
    write("jobs.py", (ROOT / "examples/service/jobs.py").read_text())
    publish = runpy.run_path("jobs.py", run_name="jobs")["publish"]
    reviews = coord.create_tasks(publish.new(page, needs_review=True) for page in ["home", "pricing"])
    with serving("jobs"):
        assert coord.wait_task(coord.create_task(publish.new("ordinary")), timeout=PATIENCE).is_completed
        load("review", input=lambda _: "")(coord, reviews[0], "ada")

    [request] = coord.approvals.list(status="approved")
    shown = coord.approvals.get(request.id).payload
    assert coord.wait_task(reviews[0]).result() == f"published {shown['page']}: {shown['draft']}"


class Provider(BaseHTTPRequestHandler):
    """Asks for two refunds, refuses one request, and then repeats what the tools have returned."""

    def do_POST(self):
        messages = json.loads(self.rfile.read(int(self.headers["content-length"])))["messages"]
        status = 429 if self.server.statuses == [200] else 200
        self.server.statuses.append(status)

        if len(messages) == 1:
            content = [{"type": "tool_use", "id": f"toolu_{n}", "name": "refund", "input": {"order": n}} for n in "AB"]
        else:
            content = [{"type": "text", "text": "; ".join(result["content"] for result in messages[-1]["content"])}]

        self.send_response(status)
        for header in [("content-type", "application/json"), ("retry-after", "0.1"), ("x-should-retry", "false")]:
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(json.dumps({"type": "message", "role": "assistant", "content": content}).encode())


@pytest.fixture
def provider(monkeypatch):
    with HTTPServer(("127.0.0.1", 0), Provider) as server:
        server.statuses = []
        monkeypatch.setenv("ANTHROPIC_BASE_URL", f"http://127.0.0.1:{server.server_port}")
        monkeypatch.setenv("ANTHROPIC_API_KEY", "test")
        monkeypatch.setenv("NO_PROXY", "127.0.0.1")
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.shutdown()


def test_the_tool_loop_pays_for_each_turn_once(coord, provider):
    answers = iter(["", "it was delivered"])
    support_agent = runpy.run_path(ROOT / "examples/tool_loop.py")["support_agent"]
    task_id = coord.create_task(support_agent.new("Refund my orders"))

    with ThreadPoolExecutor() as pool:
        pool.submit(coord.work, [support_agent], until_empty=True)
        load("review", input=lambda _: next(answers))(coord, task_id, "ada")

    assert coord.wait_task(task_id).result() == "Refunded A; Not allowed: it was delivered"
    assert provider.statuses == [200, 429, 200]


def test_notes_are_returned_after_three_quiet_days(home):
    collect_notes = load("collect_notes", timedelta=timedelta)
    with WorkflowTest([collect_notes]) as test:
        test.start(collect_notes.new())
        test.send("Call back")
        test.skip_time(timedelta(days=3))
        assert test.result() == ["Call back"]


def test_a_reviewer_corrects_a_refund(home):
    pytest.importorskip("pydantic")
    refund_order = load("refund_order", look_up_total=lambda _: 40, pay=lambda refund: f"Refunded {refund.amount}")
    load("test_the_reviewer_can_lower_a_refund", WorkflowTest=WorkflowTest, refund_order=refund_order)()


def test_both_reviewers_of_a_launch_are_asked_at_once(home):
    launch = load("launch", aio=aio, asyncio=asyncio)

    async def main():
        async with AsyncWorkflowTest([launch]) as test:
            await test.start(launch.new("tea"))
            assert len(await test.coord.approvals.list(status="pending")) == 2

            await test.send("/tea")
            await test.approve()
            await test.approve()
            assert await test.result() == "Launched /tea"

    asyncio.run(main())


@pytest.mark.parametrize(("status", "result"), [("approved", "Published"), ("cancelled", "Recalled: a typo")])
def test_a_post_can_be_recalled_until_it_is_approved(home, status, result):
    publish_post = load("publish_post", aio=aio, asyncio=asyncio)

    async def main():
        async with AsyncWorkflowTest([publish_post]) as test:
            await test.start(publish_post.new("Hello"))
            request = await test.request()
            await (test.approve() if status == "approved" else test.send("a typo"))

            assert await test.result() == result
            assert (await test.coord.approvals.get(request.id)).status == status

    asyncio.run(main())


def test_an_address_may_arrive_before_its_payment(home):
    ship_order = load("ship_order")
    with WorkflowTest([ship_order]) as test:
        test.start(ship_order.new())
        test.send("Oslo", topic="addresses")
        test.send(40, topic="payments")
        assert test.result() == "Paid 40, and shipped to Oslo"


def test_a_message_during_the_summary_starts_the_next_chat(home):
    summaries = []

    @step
    def save_summary(customer, history):
        if not summaries:
            on_message(customer, "One more thing")
        summaries.append(list(history))

    variables = {"NoMessage": NoMessage, "timedelta": timedelta, "save_summary": save_summary}
    converse = load("converse", answer=lambda *_: "Yes", **variables)
    on_message = converse.function.__globals__["on_message"]
    with WorkflowTest([converse]) as test:
        on_message("ada", "Hello")
        test.run()
        test.skip_time(timedelta(hours=3))
    assert summaries == [["Hello", "Yes"], ["One more thing", "Yes"]]


def test_a_page_gets_the_state_of_a_task(home):
    look_into = load("look_into", search=lambda _: ["a.org"], ask_model=lambda _: "Because")
    state, sent = {"phase": "in review", "sources": ["a.org"]}, []
    with WorkflowTest([look_into]) as test:
        test.start(look_into.new("Why?"))
        assert test.task().state == state

        test.approve()
        load("show_state", send_to_browser=lambda *event: sent.append(event))(test.coord, test.task_id)
    assert sent == [("completed", state)]


def test_a_semaphore_can_still_serve_as_a_quota(coord):
    def wait_for_quota(coord, per_minute):
        with coord.semaphore("quota", 1):
            time.sleep(60 / per_minute)

    with CoordinationClient.session("heron") as other, ThreadPoolExecutor(6) as pool:
        started = time.monotonic()
        list(pool.map(wait_for_quota, [coord, other] * 3, [600] * 6))
        assert time.monotonic() - started >= 0.6


@pytest.mark.parametrize("is_stopped", [True, False])
def test_a_message_stops_an_agent_between_turns(coord, is_stopped):
    def ask_model(turns):
        if is_stopped and len(turns) == 1:
            coord.send_to_task(task_id, "stop")
        return "Thinking"

    @define()
    def run_agent(task: Task) -> list[str]:
        turns: list[str] = []
        for number in range(6):
            try:
                task.receive(f"stop-{number}", timeout=0)
                break
            except NoMessage:
                turns.append(task.step(f"turn-{number}", ask_model, turns))
        return turns

    task_id = coord.create_task(run_agent.new())
    coord.work([run_agent], limit=1)
    task = coord.tasks.get(task_id)
    assert (task.result, task.warnings) == (["Thinking"] * (2 if is_stopped else 6), [])


def test_one_retry_repeats_all_of_a_batchs_failed_steps(coord):
    calls = Counter()

    @step
    async def fetch(url):
        calls[url] += 1
        if url != "b" and calls[url] == 1:
            raise ConnectionError("503")
        return url.upper()

    fetch_all = load("fetch_all", asyncio=asyncio, fetch=fetch, BaseExceptionGroup=BaseExceptionGroup)

    async def handle(task):
        return await fetch_all(["a", "b", "c"])

    task_id = coord.create_task("Read", backoff=0.001)
    asyncio.run(work_until_done(handle))
    task = coord.tasks.get(task_id)
    assert (task.result, task.attempt, task.warnings) == (["A", "B", "C"], 2, [])
