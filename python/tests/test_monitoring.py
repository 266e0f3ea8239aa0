"""A person finds out what's wrong with a service, and fixes it by following the advice."""

import re
import shlex
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from agentcoord import CoordinationClient, NewTask
from clients import PATIENCE
from operations import Service, data, eventually, on_terminal


@pytest.fixture
def service(home, monkeypatch):
    with Service(home, monkeypatch.setenv) as service:
        yield service


def create(tag, count):
    with CoordinationClient.session("web") as coord:
        return coord.create_tasks([NewTask(f"{tag.title()} {n}", tags=tag, max_attempts=1) for n in range(count)])


def count(*filters):
    return data("tasks", "list", *filters)["total"]


def kinds():
    return [item["kind"] for item in data("inbox")["items"]]


def break_everything(service):
    backlog = {"summary": 500, "support": 20, "mail": 7, "crawl": 1, "billing": 1}
    # The workers come first, or one that's slow to start would be an incident of its own.
    workers = {tag: service.start_worker(tag) for tag in backlog}
    eventually(lambda: {agent["name"] for agent in data("agents")["items"]} >= set(backlog))
    for tag, number in backlog.items():
        create(tag, number)

    eventually(lambda: count("--tag=mail", "--status=active") and count("--tag=billing", "--status=done"))
    workers["mail"].kill()
    workers["mail"].wait()
    workers["billing"].send_signal(signal.SIGSTOP)

    eventually(lambda: count("--status=dead") == 500 and count("--status=waiting") == 20)
    eventually(lambda: data("hung")["expired"])
    service.redis("config", "set", "maxmemory", "1")
    eventually(lambda: {"no_worker", "stuck"} <= set(kinds()))
    return workers


def take_until(notifications, text):
    taken = [notifications.get(timeout=PATIENCE)]
    while text not in taken[-1]:
        taken.append(notifications.get(timeout=PATIENCE))
    return taken


def test_drill(service, agentcoord, monkeypatch):
    service.start_dashboard()
    notifications = service.start_notify()
    workers = break_everything(service)

    status = on_terminal("status")
    assert len(status.splitlines()) < 24, status
    incidents = ["full +Redis", "no worker +7 tasks.*mail", "silent +billing", "stuck +crawl.*download"]
    for line, expected in zip(status.splitlines()[1:6], [*incidents, "failed +500 tasks.*ask.*503"], strict=True):
        assert re.match(expected, line), status
    assert kinds() == ["approval"] * 20 + ["failed"] * 50 + ["silent", "stuck", "redis_full", "no_worker"]

    inbox = on_terminal("inbox")
    assert inbox.count(" approval ") == 20
    assert re.search("maxmemory.*restart mail", " ".join(inbox.splitlines()[-23:])), inbox
    eventually(lambda: "5 incidents and 20 requests need you" in service.page("/"))
    assert "evict agent" in service.page("/?open=billing")
    [download] = data("tasks", "--tag=crawl")["items"]
    assert re.search("seems hung.*Steps and waits.*resolve.*download", service.page(f"/tasks/{download['id']}"), re.S)
    with monkeypatch.context() as patch:
        patch.setenv("AGENTCOORD_STUCK_AFTER", "1ms")
        assert "seems hung" in agentcoord("tasks", "show", download["id"]), "even between two heartbeats"
    assert "requeue" in service.page("/?open=crawl")
    assert "tasks tagged crawl" in agentcoord("agents", "show", "crawl")

    Path("fixed").touch()
    service.redis("config", "set", "maxmemory", "0")
    service.start_worker("mail")
    for command in re.findall(r"\): agentcoord ([^,\n]+)", status):
        on_terminal(*shlex.split(command), answer=lambda: "y")

    assert workers["billing"].wait(PATIENCE) < 0
    eventually(lambda: count("--status=done") == 509 and kinds() == ["approval"] * 20)
    assert "billing" not in on_terminal("status")

    data("--as", "web", "approvals", "request", "test", "the last one")
    sent = take_until(notifications, "the last one")
    counts = [sum(text in one for one in sent) for text in ["503 over", "Send this reply", "no worker"]]
    assert counts == [1, 20, 1], "\n".join(sent)


def test_healthy_service_raises_no_incident(service, agentcoord, monkeypatch):
    Path("fixed").touch()
    for stop in [signal.SIGKILL, signal.SIGTERM]:
        [task] = create("mail", 1)
        worker = service.start_worker("mail")
        agentcoord("tasks", "wait", task, f"--timeout={PATIENCE}s")
        worker.send_signal(stop)
        worker.wait()
    service.start_worker("mail")
    agentcoord("tasks", "wait", *create("mail", 3), f"--timeout={PATIENCE}s")

    monkeypatch.setenv("AGENTCOORD_STUCK_AFTER", "1ms")
    assert kinds() == []


@pytest.mark.parametrize("opening", ["with {} as coord:", "if coord := {}:"])
def test_worker_that_raises_has_crashed(workspace, opening, monkeypatch):
    opening = opening.format("agentcoord.CoordinationClient.session('mailer')")
    subprocess.run([sys.executable, "-c", f"import agentcoord\n{opening} coord.claim_task('mail').title"])
    create("mail", 1)

    monkeypatch.setenv("AGENTCOORD_STUCK_AFTER", "1ms")
    [incident] = eventually(lambda: data("inbox")["items"])
    assert incident["what"].endswith("mailer was lost: it raised AttributeError")


def test_advice_only_retries_its_own_group(coord, agentcoord):
    for error in ["TimeoutError"] * 3 + ["TimeoutError: the charge was sent"] * 2:
        coord.claim_task_by_id(coord.create_task("Charge")).fail(error, retry=False)

    advice = re.search(r"3 tasks \(failed\): agentcoord (.*)", agentcoord("inbox"))[1]
    assert agentcoord(*advice.split(), "--yes") == "retried 3 tasks\n"


def test_errors_that_quote_their_input_do_not_flood_a_phone(service):
    notifications = service.start_notify()
    with CoordinationClient.session("worker") as coord:
        for error in [f"unknown customer {letter}" for letter in "abcdefghijklmnopqrst"] + ["overloaded"] * 2:
            coord.claim_task_by_id(coord.create_task("Charge")).fail(error, retry=False)
    # The check that finds the first request may have read the failures just before it.
    sent = []
    for text in ["nearly the end", "the very end"]:
        data("--as", "web", "approvals", "request", "test", text)
        sent += take_until(notifications, text)

    assert sum("unknown customer" in one for one in sent) <= 10
    assert sum("overloaded" in one for one in sent) == 1


def test_watching_costs_the_same_however_many_tasks_wait(service):
    service.start_dashboard()
    notifications = service.start_notify()

    def scrape():
        service.page("/metrics")

    def notify():
        data("--as", "web", "approvals", "request", "test", "one more")
        take_until(notifications, "one more")

    def cost(watch):
        before = service.count_reads()
        watch()
        return service.count_reads() - before

    costs = []
    for number in [10, 290]:
        create("support", number)
        with CoordinationClient.session("support") as coord:
            coord.work(lambda task: task.approval("send", "Send it"), limit=number)
        # The cheapest of a few leaves out whatever else was happening.
        costs.append([min(cost(watch) for _ in range(4)) for watch in [notify, scrape]])

    assert all(many <= 2 * few for few, many in zip(*costs, strict=True)), costs


def test_task_says_where_it_broke(coord):
    def handle(task):
        if task.title == "workflow":
            task.step("fetch", dict)
            task.step("convert", lambda: {}["currency"])
        shlex.split("'")

    first_line = handle.__code__.co_firstlineno
    ids = coord.create_tasks([NewTask(title, max_attempts=1) for title in ["workflow", "plain"]])
    coord.work(handle, until_empty=True)

    workflow, plain = data("tasks", "show", ids[0])["task"], coord.tasks.get(ids[1])
    assert (workflow["error"], workflow["error_step"]) == ("KeyError: 'currency'", "convert")
    assert workflow["error_location"] == f"{__file__}:{first_line + 3}"
    assert (plain.error_step, plain.error_location) == (None, f"{__file__}:{first_line + 4}")

    coord.retry_task(ids[0])
    coord.claim_task().fail("something else")
    assert coord.tasks.get(ids[0]).error_step is None


def test_rejection_is_audited_and_only_returns_if_it_blocks_a_task(coord, agentcoord):
    def handle(task):
        task.approval("send", "Send this reply")

    rude, needed, withdrawn = coord.create_tasks([NewTask(title, tags="reply") for title in ["Rude", "Needed", "Late"]])
    coord.create_task("Follow up", depends_on=[needed])
    coord.work(handle, limit=3)
    reason = "The tone is wrong for a customer who has been waiting for three weeks, so please apologize first"
    *rejected, last = (request.id for request in coord.approvals.list())
    agentcoord("reject", *rejected, "-m", reason)
    coord.approvals.cancel(last)
    coord.work(handle, limit=3)

    assert {item["id"] for item in data("inbox")["items"]} == {needed, withdrawn}
    assert [task["id"] for task in data("tasks", "retry", "--tag=reply", "--yes")["items"]] == [withdrawn]
    shown = " ".join(on_terminal("audit", "--type=rejected", "--text=rude APOLOGIZE").replace("|", "").split())
    assert f"(task {rude}: Rude) {reason}" in shown
    assert needed not in shown


@pytest.mark.parametrize("verb", ["retry", "cancel"])
def test_bulk_change_only_acts_on_what_it_counted(coord, verb):
    def fail(error, tag="mail"):
        task = coord.create_task("Send", tags=tag)
        coord.claim_task_by_id(task).fail(error, retry=False)
        return task

    counted, changed = fail("Timeout after 31 s"), fail("Timeout after 45 s")
    spared = [changed, fail("KeyError"), fail("Timeout after 9 s", "other")]
    selection = ["--error", "timeout after * s", "--tag", "mail"]
    assert count(*selection) == 2
    assert "KeyError" in on_terminal("tasks")

    unasked = subprocess.run(["agentcoord", "tasks", verb, *selection], input="", capture_output=True, text=True)
    assert unasked.returncode == 2
    assert "2 tasks" in unasked.stderr
    assert subprocess.run(["agentcoord", "tasks", verb, "--error", "", "--yes"]).returncode == 2
    on_terminal("tasks", verb, *selection, answer=lambda: "n")
    assert count("--status=failed") == 4

    def agree_slowly():
        spared.append(fail("Timeout after 60 s"))
        coord.retry_task(changed)
        coord.claim_task_by_id(changed).fail("KeyError", retry=False)
        return "y"

    on_terminal("tasks", verb, *selection, answer=agree_slowly)
    assert {task.id for task in coord.tasks.list(status="failed")} == set(spared)
    assert coord.tasks.get(counted).status == {"retry": "pending", "cancel": "cancelled"}[verb]


def test_task_says_where_it_broke_in_a_program_that_is_installed_like_a_library(coord):
    path = "/app/site-packages/shop/handlers.py"
    program = {}
    exec(compile("def handle(task):\n    task.step('fetch', int, 'one')", path, "exec"), program)
    task_id = coord.create_task("workflow", max_attempts=1)

    coord.work(program["handle"], until_empty=True)

    assert coord.tasks.get(task_id).error_location == f"{path}:2"
