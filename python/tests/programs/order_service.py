"""A worker or a client prints each fact as soon as it may rely on it. An inspector prints those that have been lost."""

import itertools
import json
import os
import sys
import uuid

from agentcoord import CoordinationClient


def report(*fact):
    os.write(sys.stdout.fileno(), json.dumps(fact).encode() + b"\n")


def reserve(task):
    report("task", task.id)
    return uuid.uuid4().hex


def ship(task, reservation, address):
    report("step", task.id, "reserve", reservation)
    report("message", task.id, address)
    report("vote", task.id)
    return uuid.uuid4().hex


def handle(task):
    report("token", task.token)
    reservation = task.step("reserve", reserve, task)
    report("step", task.id, "reserve", reservation)

    address = task.receive("address")
    task.approval("ship", "Ship it")
    parcel = task.step("send", ship, task, reservation, address)
    report("step", task.id, "send", parcel)
    return parcel


def order(coord, address):
    with coord.lock_file(coord.name, wait=60) as lock:
        report("token", lock.token)
    task_id = coord.create_task("Order")
    report("task", task_id)
    coord.send_to_task(task_id, address)
    report("message", task_id, address)

    for _ in coord.watch_task(task_id):
        if requests := [request for request in coord.approvals.list(status="pending") if request.task_id == task_id]:
            coord.approvals.vote(requests[0].id, "approve", by="ada")
            report("vote", task_id)
            break
    report("outcome", task_id, coord.wait_task(task_id).result())


def is_stored(coord, kind, task_id, *details):
    task = coord.tasks.get(task_id)
    steps = {step.name: step.result for step in coord.tasks.steps(task_id)}
    match kind:
        case "step":
            return steps.get(details[0]) == details[1]
        case "message":
            return details[0] in [steps.get("address"), *task.unread_messages]
        case "vote":
            return task_id in [request.task_id for request in coord.approvals.list(status="approved")]
        case "outcome":
            return task.status == "completed" and task.result == details[0]
    return kind == "task"


def inspect(coord):
    assert coord.audit.verify().is_valid
    for fact in json.load(sys.stdin):
        if fact[0] != "token" and not is_stored(coord, *fact):
            report("lost", *fact)


try:
    with CoordinationClient.session(f"{sys.argv[1]}-{os.getpid()}") as coord:
        if sys.argv[1] == "worker":
            coord.work(handle, concurrency=2)
        elif sys.argv[1] == "client":
            for number in itertools.count():
                order(coord, f"{number} Main Street")
        else:
            inspect(coord)
finally:
    report("stopped")
