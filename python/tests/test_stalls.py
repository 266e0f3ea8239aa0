"""Work that stops is an incident, whatever has stopped it, and work that's merely waiting isn't."""

import random
import re
import signal
import sys
from pathlib import Path

import pytest
from agentcoord import CoordinationClient, NewTask, NoMessage, Snooze
from clients import PATIENCE
from conftest import start_redis
from operations import Service, data, eventually, on_terminal

TAGS = ["billing", "export", "search", "thumbnail", "webhook"]
# What the first screen has to say about each fault.
FAULTS = {
    "deploy": "has exited",
    "crash": "was lost",
    "asleep": "has exited",
    "typo": "takes",
    "capability": "lacks the capability gpu",
    "cleanup": "handler for these cleanups",
    "hang": "no progress",
    "outage": "no run succeeds: ConnectionError",
    "limiter": "waiting for limiter api-",
    "worker ends": "without claiming",
    "schedule": "running this schedule",
    "frozen": "heartbeat|was lost",
    "crash loop": "crashed [3-9] times",
    "retries": "no run succeeds: PermissionError",
    "recurring": "no run succeeds: PermissionError",
    "skipping": "skipped, because \\w{8} is waiting for a message",
}
ROUNDS = 4


@pytest.fixture
def service(home, monkeypatch):
    with Service(home, monkeypatch.setenv) as service:
        yield service


@pytest.fixture
def web(service):
    with CoordinationClient.session("web") as coord:
        yield coord


class Queue:
    """One tag of a service, with its worker."""

    def __init__(self, service, web, tag, fault):
        self.service, self.web, self.tag, self.fault = service, web, tag, fault
        self.tasks = []
        self.add(1)
        self.start()

    def start(self, tag=None):
        program = Path(__file__).parent / "programs/stalling_worker.py"
        self.worker = self.service.start(sys.executable, program, tag or self.tag, self.fault)

    def add(self, count, title="work", **options):
        options = {"tags": self.tag, "payload": 1, "max_attempts": 100, "backoff": 0.1, **options}
        added = self.web.create_tasks([NewTask(title, **options) for _ in range(count)])
        self.tasks += added
        return added

    def stop(self, how=signal.SIGTERM):
        self.worker.send_signal(how)
        self.worker.wait()

    def is_done(self):
        return all(self.web.tasks.get(task).status in ("completed", "cancelled") for task in self.tasks)

    def cancel_tasks(self):
        for task in self.tasks:
            if self.web.tasks.get(task).status not in ("completed", "cancelled"):
                self.web.cancel_task(task)

    def break_down(self):
        if self.fault in ("deploy", "schedule"):
            self.stop()
        elif self.fault == "crash":
            self.stop(signal.SIGKILL)
        elif self.fault == "frozen":
            self.worker.send_signal(signal.SIGSTOP)
        elif self.fault == "limiter":
            self.web.limiter(f"api-{self.tag}", per=1, requests=1000).pause(10)
        elif self.fault == "worker ends":
            eventually(lambda: self.web.agents.get(self.tag).working_on)

        if self.fault == "asleep":
            [task] = self.add(1, "nap")
            eventually(lambda: self.web.tasks.get(task).waiting_for or self.is_done())
            self.stop()
            if self.is_done():
                self.add(1, delay=1)
        elif self.fault == "typo":
            self.stuck = self.add(8, tags=self.tag + "s")
        elif self.fault == "capability":
            self.stuck = self.add(8, requires="gpu")
        elif self.fault == "cleanup":
            self.web.cancel_task(*self.add(1, delay=3600, cleanup=f"{self.tag}.cleanup"))
        elif self.fault == "retries":
            self.add(1)
        elif self.fault not in ("schedule", "skipping", "recurring"):
            self.add(8)

    def stay_broken(self):
        # A limiter's pause can't be ended, so keep extending a short one.
        if self.fault == "limiter":
            self.web.limiter(f"api-{self.tag}", per=1, requests=1000).pause(10)
        elif self.fault == "crash loop" and self.worker.poll() is not None:
            # A task that kills several workers would be given up on.
            self.cancel_tasks()
            self.add(1)
            self.start()

    def recover(self):
        if self.fault in ("typo", "capability"):
            for task in self.stuck:
                self.web.cancel_task(task)
        elif self.fault == "cleanup":
            self.start(f"{self.tag}.cleanup")
        elif self.fault == "frozen":
            self.worker.send_signal(signal.SIGCONT)
        elif self.fault == "skipping":
            for task in self.web.tasks.list(tags=self.tag, status="scheduled"):
                self.web.send_to_task(task.id, "42")
        elif self.fault == "crash loop":
            self.stop(signal.SIGKILL)
            self.cancel_tasks()
            self.start()
        elif self.fault in ("deploy", "crash", "asleep", "worker ends", "schedule"):
            self.start()


def find_stalled_tags():
    """Names the tags that the first screen has an incident for. It isn't told what has been broken."""
    incidents = on_terminal("status").split("\n\n")[0]
    return {tag for tag in TAGS if incidents.startswith("INCIDENT") and tag in incidents}


def list_incidents():
    return [f"{item['id']} {item['what']}" for item in data("inbox")["items"]]


@pytest.mark.parametrize("seed", range(ROUNDS))
def test_every_stall_is_on_the_first_screen_until_the_service_recovers(service, web, seed):
    faults = random.Random(0).sample(list(FAULTS), len(FAULTS))[seed::ROUNDS]
    tags = random.Random(seed).sample(TAGS, len(TAGS))
    *broken, healthy = queues = [Queue(service, web, *pair) for pair in zip(tags, [*faults, "slow"], strict=True)]
    eventually(lambda: all(queue.is_done() for queue in queues))

    Path("broken").touch()
    healthy.add(40)
    for queue in broken:
        queue.break_down()

    explained = set()

    def has_explained_all():
        incidents = list_incidents()
        assert not any(healthy.tag in text for text in incidents), incidents
        for queue in broken:
            if any(queue.tag in text and re.search(FAULTS[queue.fault], text) for text in incidents):
                explained.add(queue.tag)
        return len(explained) == len(broken)

    def keep_broken():
        for queue in broken:
            queue.stay_broken()

    eventually(lambda: keep_broken() or (has_explained_all() and find_stalled_tags() == explained))

    Path("broken").unlink()
    for queue in broken:
        queue.recover()
    eventually(lambda: all(queue.is_done() for queue in queues) and not list_incidents())
    assert not find_stalled_tags()


def test_work_that_nobody_expects_to_start_raises_nothing(service, web, agentcoord, monkeypatch):
    def list_all_incidents():
        with monkeypatch.context() as patch:
            patch.setenv("AGENTCOORD_STUCK_AFTER", "1ms")
            return [text for text in list_incidents() if "ready" in text]

    early = web.create_task("Before any worker", tags="early", payload=1)
    assert list_all_incidents() == []

    paused, nightly = Queue(service, web, "export", "none"), Queue(service, web, "billing", "batch")
    eventually(paused.is_done)
    assert nightly.worker.wait(PATIENCE) == 0
    # That shows that the others would be found too.
    assert len(list_all_incidents()) == 1
    web.cancel_task(early)

    nightly.add(3)
    agentcoord("tasks", "pause", "--tag", "export")
    paused.add(3)
    paused.stop()
    agentcoord("--as", "claude", "tasks", "add", "Fix the login form", "--tag", "frontend")
    agentcoord("tasks", "add", "Update the README")
    assert list_all_incidents() == []

    # Coding agents leave in the middle of their tasks, which isn't a crash loop.
    for number in range(3):
        task = agentcoord("-o", "id", "tasks", "add", "Fix the signup form", "--tag", "forms").strip()
        agentcoord("--as", f"claude-{number}", "tasks", "claim", "--tag", "forms")
        agentcoord("--as", f"claude-{number}", "agents", "deregister", "-m", "its terminal was closed")
        agentcoord("tasks", "cancel", task)
    assert list_incidents() == []
    assert "unwell" not in agentcoord("status")


def test_advice_names_a_task_that_is_in_the_way(service, web, agentcoord):
    Path("broken").touch()
    Queue(service, web, "search", "outage").add(30)
    [parent] = Queue(service, web, "export", "none").add(1, "parent")
    eventually(lambda: {"stalled", "failing"} <= {text.split(":")[0] for text in list_incidents()})

    inbox = agentcoord("inbox")
    assert f"`agentcoord tasks show {parent}` is one of them. If they're waiting for these tasks" in inbox
    [failed] = re.findall(r"`agentcoord tasks show (\w+)` has the latest error", inbox)
    assert "the provider is down" in agentcoord("tasks", "show", failed)


def test_clock_starts_when_a_task_last_became_ready(service, web, agentcoord):
    queue = Queue(service, web, "export", "none")
    eventually(queue.is_done)
    queue.stop()
    [task] = queue.add(1)
    [before] = eventually(lambda: data("inbox")["items"])

    agentcoord("tasks", "pause")
    agentcoord("tasks", "resume")
    [after] = eventually(lambda: data("inbox")["items"])
    assert before["since"] < after["since"] == data("tasks", "show", task)["task"]["waiting_since"]
    assert data("status")["backlog"]["oldest_ready_since"] == after["since"]


def test_metrics_cover_overdue_work(service, web):
    service.start_dashboard()
    queue = Queue(service, web, "export", "schedule")
    eventually(lambda: 'schedule_last_run_timestamp_seconds{schedule="export"}' in service.page("/metrics"))
    queue.stop()
    queue.add(1)

    eventually(lambda: "agentcoord_overdue_queues 1" in service.page("/metrics"))
    assert re.search(r'schedule_overdue_seconds\{schedule="export"\} [1-9]', service.page("/metrics"))
    eventually(lambda: "2 incidents" in service.page("/"))


def test_finding_overdue_tasks_costs_the_same_however_many_there_are(service, web, agentcoord):
    queue = Queue(service, web, "export", "none")
    eventually(queue.is_done)
    queue.stop()

    def count_reads():
        before = service.count_reads()
        agentcoord("inbox")
        return service.count_reads() - before

    costs = []
    for number in [10, 990]:
        web.create_tasks([NewTask("work", tags="export", group=f"chat/{n}") for n in range(number)])
        eventually(list_incidents)
        costs.append(min(count_reads() for _ in range(3)))
    assert costs[1] <= 1.5 * costs[0], costs


def test_waits_say_what_they_are_for(service, web, agentcoord):
    web.limiter("api-export", per=1, requests=1000).pause(3600)
    [limited] = Queue(service, web, "export", "none").tasks
    eventually(lambda: "limiter api-export" in agentcoord("tasks", "show", limited))
    assert "limiter api-export" in agentcoord("status")
    assert "tasks resume --limiter api-export" in agentcoord("tasks", "limiters")
    assert "resumed the limiter" in agentcoord("tasks", "resume", "--limiter", "api-export")
    assert web.wait_task(limited, timeout=PATIENCE).is_completed

    chat, behind = web.create_tasks([NewTask("Chat", tags="chat", group="chat/42")] * 2)
    web.work(lambda task: task.receive("reply"), "chat", limit=1)
    assert "a message (reply); the rest of chat/42 is behind it" in agentcoord("status")
    assert f"behind {chat}, which is waiting for a message" in agentcoord("tasks", "show", behind)
    assert data("tasks", "show", chat)["task"]["waiting_since"]

    def put_off(task):
        raise Snooze(PATIENCE)

    web.create_tasks([NewTask("Book", tags="ledger", group="books")] * 2)
    web.work(put_off, "ledger", limit=1)
    assert re.search(r"Book. for its next run .*; the rest of books is behind it", agentcoord("status"))

    agentcoord("tasks", "pause", "--tag", "chat")
    assert "blocked or paused" in agentcoord("status")


def test_task_that_completes_with_unread_messages_gets_a_warning(coord, agentcoord):
    def chat(task):
        with pytest.raises(NoMessage):
            task.receive("note", timeout=0)
        task.step("summary", coord.send_to_task, task.id, "One more thing")

    task = coord.create_task("Chat")
    coord.work(chat, until_done=True)

    [warning] = coord.tasks.get(task).warnings
    assert "without receiving 1 of its messages" in warning
    assert data("tasks", "show", task)["task"]["warnings"] == [warning]


def test_notify_says_once_that_redis_is_down_and_again_when_it_is_back(service, home):
    notifications = service.start_notify()
    data("--as", "web", "approvals", "request", "test", "before")
    assert "before" in notifications.get(timeout=PATIENCE)

    service.redis("shutdown")
    assert "Can't reach the backend" in notifications.get(timeout=PATIENCE)
    server, _ = start_redis(home, service.port)
    service.enter_context(server)
    service.callback(server.kill)
    assert "The backend is back" in notifications.get(timeout=PATIENCE)

    data("--as", "web", "approvals", "request", "test", "after")
    assert "after" in notifications.get(timeout=PATIENCE)
