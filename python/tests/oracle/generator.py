"""Generates a handler, as a list of statements for `interpreter`."""

import itertools
import random


def generate(seed):
    return Generator(seed).program()


class Generator:
    def __init__(self, seed):
        self.random = random.Random(seed)
        self.numbers = itertools.count()
        self.client = "blocking" if seed % 3 == 0 else "asyncio"

    def program(self):
        return {
            "client": self.client,
            "body": [self.change(), self.change(), self.deploy(), self.change(), self.deploy(), self.change()],
            "max_attempts": self.random.choice([3, 12, 12]),
            # The numbers of the opportunities at which the worker is killed. A third crash would be fatal.
            "kills": self.random.sample(range(16), self.random.choice([0, 0, 1, 2])),
            # Whether another task blocks the event loop in the middle of a batch's first two replays.
            "has_busy_neighbor": self.random.randrange(6) == 0,
            "early_messages": [self.name("early") for _ in range(self.random.choice([0, 0, 1, 3]))],
        }

    def name(self, kind):
        return f"{kind}-{next(self.numbers)}"

    def call(self, faults=("down", "down", "missing", "snooze")):
        """Returns a function that fails a few times, and then works."""
        fails = self.random.choice([0, 0, 1, 1, 2])
        return {"name": self.name("step"), "fails": fails, "fault": self.random.choice(faults)}

    def branch(self, fails):
        """Returns several steps. At most one fails, so that timing can't affect how many tries a batch takes."""
        steps = [
            {"name": self.name("step"), "fails": 0, "fault": "down", "millis": self.random.choice([0, 3, 20])}
            for _ in range(self.random.randint(1, 3))
        ]
        self.random.choice(steps)["fails"] = self.random.choice([0, fails])
        return steps

    def question(self):
        return {"name": self.name("ask"), "verdict": self.random.choice(["approve", "approve", "reject"])}

    def deploy(self):
        return ["deploy", self.name("deploy")]

    def change(self):
        """Returns a statement that may depend on the release. The first one is number 0."""
        releases = self.random.choice([[0], [1], [1, 2], [2], [0, 2], [0, 1, 2]])
        match self.random.randrange(7):
            case 0:
                return ["only_in", releases, self.statement(0)]
            case 1:
                return ["swap_in", releases, self.statement(1), self.statement(1)]
            case 2:
                return ["section_in", releases, self.name("section"), [self.change(), self.statement(1)]]
            case 3:
                return ["section_in", releases, self.name("section"), [self.statement(0), self.deploy()]]
            case _:
                return self.statement(0)

    def block(self, depth):
        return [self.statement(depth) for _ in range(self.random.randint(1, 2))]

    def statement(self, depth):
        choose = self.random.choice
        kinds = ["step", "step", "step", "loop", "approval", "sleep", "subtasks", "receive", "receive"]
        kinds += ["timeout", "gather", "tools", "batch", "batch"] if self.client == "asyncio" else []
        kinds += ["catch", "catch", "catch", "catch", "cleanup"] * (2 - depth)

        match kind := choose(kinds):
            case "step":
                return [kind, self.call()]
            case "timeout":
                return [kind, self.call(["hang"])]
            case "loop":
                return [kind, self.call(), choose([2, 3]), choose([True, False])]
            case "gather":
                return [kind, [self.call() for _ in range(3)], choose([True, False])]
            case "batch":
                fails = choose([0, 1, 1, 2])
                branches = [self.branch(fails) for _ in range(choose([2, 4]))]
                how = choose(["gather", "semaphore", "stream"])
                return [kind, self.name("step"), branches, how, choose(["nothing", "first", "all"])]
            case "tools":
                return [kind, [[self.question(), {**self.call(), "fails": 0}] for _ in range(2)]]
            case "approval":
                return [kind, self.question()]
            case "sleep":
                return [kind, self.name(kind)]
            case "receive":
                # If the task has to wait, a reply is sent to it, whereas a silence times out.
                return [kind, self.name(choose(["reply", "reply", "silence"])), choose([True, True, False])]
            case "subtasks":
                return [kind, self.name(kind), ["works", choose(["works", "works", "fails"])]]
            case "catch":
                then = choose(["continue"] * 6 + ["raise", "wrap", "snooze", "fatal"])
                return [kind, self.block(depth + 1), choose(["all", "all", "down"]), self.block(depth + 1), then]
            case _:
                return [kind, self.block(depth + 1), self.block(depth + 1)]
