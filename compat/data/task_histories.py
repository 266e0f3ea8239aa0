"""Tasks whose past is only in the event log, and what the release says about it, which goes to `output.json`.

The order has been through a failed attempt, each kind of wait, an edit and a retry. The others have been in line,
paused, merged, cancelled, cleaned up and imported. One imported task has been pruned.
"""

import json
from itertools import islice
from pathlib import Path

from agentcoord import CoordinationClient, Event, Fatal, NewTask, Task
from command import run

outages = {"charge": ConnectionError("the bank is down"), "ship": Fatal("the warehouse is closed")}


def call(name: str) -> str:
    if name in outages:
        raise outages.pop(name)
    return name


def fulfil(task: Task) -> str:
    task.step("charge", call, "charge")
    task.approval("review", "Ship it?")
    task.subtasks("parts", [NewTask("pack", tags="part"), NewTask("label", tags="part")])
    task.receive("address")
    task.sleep("rest", 0.5)
    return task.step("ship", call, "ship")


def run_order(coord: CoordinationClient) -> None:
    order = coord.create_task("order", tags="order", key="order/7", group="acme", group_limit=2, backoff=0)
    coord.work(fulfil, "order", limit=2)

    [request] = coord.approvals.list()
    coord.approvals.vote(request.id, "approve", by="ada", note="It's paid")
    coord.work(fulfil, "order", limit=1)
    coord.work(lambda task: task.title, "part", limit=2)
    coord.work(fulfil, "order", limit=1)

    coord.send_to_task(order, "Main Street")
    coord.work(fulfil, "order", until_done=True)

    coord.edit_task(order, title="rush order", priority=5)
    coord.retry_task(order)
    assert coord.work(fulfil, "order", limit=1).completed == 1


def run_chat(coord: CoordinationClient) -> None:
    question = coord.create_task("question", tags="chat", group="chat/42", cleanup="chat.cleanup")
    coord.create_task("answer", tags="chat", group="chat/42", key="answer", rerun="queue")
    coord.create_task("better answer", tags="chat", group="chat/42", key="answer", rerun="queue")

    coord.pause_tasks(tag="chat", reason="The model is down")
    coord.cancel_task(question, "withdrawn")
    coord.resume_tasks(tag="chat")
    coord.work(lambda task: None, ["chat", "chat.cleanup"], limit=2)


def run_plan() -> None:
    Path("BACKLOG.md").write_text("- [ ] B1 pruned\n- [ ] B2 kept\n")
    run("tasks", "import", "BACKLOG.md")

    for label in ("B1", "B2"):
        run("--as", "amber", "tasks", "claim", label)
        run("--as", "amber", "locks", "acquire", "src/cart.py")
        run("--as", "amber", "tasks", "progress", label, "--note", "half way")
        run("--as", "amber", "locks", "release", "src/cart.py")
        run("--as", "amber", "tasks", "done", label)
        if label == "B1":
            run("store", "prune", "--older-than", "0s")


def read(*arguments: str) -> object:
    return json.loads(run("--json", *arguments))["data"]


def read_events(coord: CoordinationClient) -> list[list[object]]:
    """Returns the events so far, of which the last is an entry in the audit log."""
    events = coord.events()
    coord.log_decision("history", "the end", "Everything has been recorded")
    last = next(event for event in events if isinstance(event, Event) and event.verb.startswith("audit/"))

    log = [event for event in islice(coord.events(since=0), last.number) if isinstance(event, Event)]
    return [[event.number, event.at.isoformat(), event.verb, event.by] for event in log]


with CoordinationClient.session("worker") as session:
    run_plan()
    run_order(session)
    run_chat(session)

    output: dict[str, object] = {"events": read_events(session), "log": read("log", "--all", "--limit", "1000")}
    output["tasks"] = {task.id: read("tasks", "show", task.id) for task in session.tasks.list()}
    output["histories"] = {task.id: read("log", task.id) for task in session.tasks.list()}
    Path("output.json").write_text(json.dumps(output) + "\n")
