"""Plays everyone that a task waits for. It acts while the task is running, queued or suspended."""

import random
import time
from collections import defaultdict
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import Any

from agentcoord import LeaseLost, NewTask, Refused

from .generator import generate
from .worker import tag_subtasks

# This only ends a task that has already gone wrong.
MAX_IDLE_SECONDS = 90


@dataclass
class Ending:
    """Something that ends a wait, and the times between which it was stored."""

    value: Any
    earliest: float
    latest: float = float("inf")


@dataclass
class Sighting:
    """A look at a suspended task."""

    time: float
    # The waits that were still open, or had a pending approval or subtask.
    live: set


class Driver:
    def __init__(self, coord, seed, worker):
        self.coord, self.seed, self.worker = coord, seed, worker
        self.random, self.program = random.Random(seed), generate(seed)
        # By wait: what has ended it, when it was first saved, and the approvals or subtasks that it has had.
        self.endings, self.saved_at, self.targets = {}, {}, defaultdict(set)
        self.parts = defaultdict(dict)
        # Each message and its topic, in the order in which they were sent.
        self.messages = []
        self.sightings = []
        self.has_stuck, self.acted_at = False, time.monotonic()

        new_task = NewTask(f"seed {seed}", tags=worker, payload=self.program, max_attempts=50, backoff=0.001)
        [self.id] = coord.create_tasks([new_task])
        for topic in self.program["early_topics"]:
            self.send(topic)

    def look_up(self, step):
        """Returns the handler's name for a saved wait, and its description."""
        key = step.name.partition("#")[0]
        wait = self.program["waits"][key]
        return key if wait.get("is_asked_twice") else step.name, wait

    def list_waits(self):
        steps = [step for step in self.coord.tasks.steps(self.id) if step.kind != "step"]
        for step in steps:
            self.targets[step.name].update(filter(None, [step.approval_id, *step.subtask_ids]))
            if not step.is_finished:
                self.saved_at.setdefault(self.look_up(step)[0], step.saved_at.timestamp())
        return steps

    def has_pending_target(self, step):
        if step.approval_id:
            return self.coord.approvals.get(step.approval_id).status == "pending"
        return any(self.coord.tasks.get(part).status == "pending" for part in step.subtask_ids)

    def take_turn(self, has_worker):
        """May end some waits. Returns whether the task has finished."""
        if self.random.randrange(4):
            return False

        began = time.time()
        self.task = task = self.coord.tasks.get(self.id)
        if task.finished_at or self.has_stuck:
            return True
        if time.monotonic() - self.acted_at > MAX_IDLE_SECONDS:
            self.has_stuck = True
            self.coord.cancel_task(self.id)
        if has_worker and not task.waiting_for and self.random.randrange(3):
            return False

        steps = self.list_waits()
        waits = [step for step in steps if not step.is_finished and not step.is_withdrawn]
        actionable = [step for step in waits if not self.has_ended(step)]
        if task.waiting_for:
            live = waits + [step for step in steps if step.is_withdrawn and self.has_pending_target(step)]
            self.sightings.append(Sighting(began, {step.name for step in live}))
            # Ending another wait would hide a lost wake-up.
            if len(actionable) < len(waits):
                return False

        actionable = [step for step in actionable if step.kind != "sleep" and not self.look_up(step)[1]["is_endless"]]
        count = self.random.choice([1, 1, 2, 4] if has_worker else [2, 4])
        for step in self.random.sample(actionable, min(count, len(actionable))):
            # The handler may have just withdrawn the wait, or finished.
            with suppress(Refused, LeaseLost):
                self.end(step)
            self.acted_at = time.monotonic()
        return False

    def has_ended(self, step):
        if step.kind == "receive":
            return any(topic == step.topic and sent.value in self.task.unread_messages for topic, sent in self.messages)
        return self.look_up(step)[0] in self.endings or step.approval_id in self.parts[step.name]

    @contextmanager
    def timing(self, value):
        ending = Ending(value, time.time())
        yield ending
        ending.latest = time.time()

    def end(self, step):
        name, wait = self.look_up(step)
        match wait["kind"]:
            case "receive":
                for _ in range(self.random.choice([1, 1, 2])):
                    self.send(wait["topic"])
            case "subtasks":
                self.finish_subtask(name, wait["count"])
            case "ask" if wait["is_asked_twice"] and name == step.name:
                self.coord.approvals.vote(step.approval_id, "approve", by="ada", reply=["not", "text"])
                self.parts[name][step.approval_id] = "misfit"
            case "ask":
                self.vote(name, step.approval_id, self.random.choice(["rejected", "draft", f"reply to {name}"]))
            case _:
                self.vote(name, step.approval_id, self.random.choice(["rejected", "approved"]))

    def send(self, topic):
        with suppress(Refused), self.timing(f"message {len(self.messages)} on {topic}") as ending:
            self.coord.send_to_task(self.id, ending.value, topic=topic)
            self.messages.append((topic, ending))

    def vote(self, name, approval_id, value):
        verdict = "reject" if value == "rejected" else "approve"
        reply = value if value.startswith("reply") else None
        with self.timing(value) as ending:
            self.coord.approvals.vote(approval_id, verdict, by="ada", note="as planned", reply=reply)
        self.endings[name] = ending

    def finish_subtask(self, name, count):
        if (part := self.coord.claim_task(tag_subtasks(self.id, name))) is None:
            return

        with self.timing(self.random.choice(["failed", f"part {part.title} of {name}"])) as ending:
            if ending.value == "failed":
                part.fail("as planned", retry=False)
            else:
                part.complete(ending.value)

        parts = self.parts[name]
        parts[part.title] = ending.value
        if len(parts) == count:
            self.endings[name] = Ending([parts[title] for title in sorted(parts)], ending.earliest, ending.latest)
