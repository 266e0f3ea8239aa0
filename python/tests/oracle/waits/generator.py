"""Generates a handler, as a list of statements for `interpreter` and a table of its waits."""

import itertools
import random

TOPICS = [None, "red", "blue"]
HOUR = 3600


def generate(seed):
    return Generator(seed).program()


class Generator:
    def __init__(self, seed):
        self.random = random.Random(seed)
        self.numbers = itertools.count()
        self.waits = {}

    def program(self):
        choose = self.random.choice
        body = [self.concurrent(0), ["report"], self.statement(0), self.step(), ["report"]]
        return {
            "body": body,
            "waits": self.waits,
            "gives_up": self.random.randrange(10) == 0,
            # The numbers of the opportunities at which the worker is killed. A third crash would be fatal.
            "kills": self.random.sample(range(1, 50), choose([0, 0, 1, 2])),
            "early_topics": self.random.choices(TOPICS, k=choose([0, 0, 2, 4])),
        }

    def name(self, kind):
        return f"{kind}-{next(self.numbers)}"

    def step(self, may_fail=True):
        fails = self.random.choice([0, 0, 0, 0, 1, 2]) if may_fail else 0
        return ["step", self.name("step"), fails, self.random.choice([0, 0, 3, 30])]

    def wait(self, is_endless=False, is_repeated=False):
        """Returns a wait. Nothing ever ends one that `is_endless`."""
        choose = self.random.choice
        kind = choose(["sleep", "receive", "receive", "approval", "ask", "subtasks"])
        seconds = choose([0, 0.02, 0.05, 0.1, 0.3])
        wait = {"kind": kind, "name": self.name(kind), "is_endless": is_endless, "seconds": None, "topic": None}

        match kind:
            case "sleep":
                wait["seconds"] = HOUR if is_endless else seconds
            case "receive":
                wait["topic"] = self.name("quiet") if is_endless else choose(TOPICS)
                wait["seconds"] = choose([None, HOUR] if is_endless else [None, HOUR, seconds])
                # A topic is enough to tell two receives apart.
                if wait["topic"] and f"inbox[{wait['topic']}]" not in self.waits:
                    wait["name"] = "inbox"
            case "ask":
                # A reply that doesn't fit uses up a number, just as a later round does.
                wait["is_asked_twice"] = not is_repeated and self.random.randrange(3) == 0
            case "subtasks":
                wait["count"] = choose([1, 2])

        key = f"{wait['name']}[{wait['topic']}]" if wait["topic"] else wait["name"]
        self.waits[key] = wait
        return ["wait", key]

    def statement(self, depth):
        match self.random.choice(["step", "wait", "wait"] + ["concurrent"] * [5, 1, 0][depth]):
            case "step":
                return self.step()
            case "wait":
                return self.wait()
            case _:
                return self.concurrent(depth)

    def branch(self, depth):
        statements = [self.statement(depth) for _ in range(self.random.choice([1, 1, 2]))]
        if self.random.randrange(3) == 0:
            statements.insert(self.random.randint(0, len(statements)), ["report"])
        return statements

    def contestant(self, may_fail):
        """It ends with a wait, because a step mustn't decide a race."""
        match self.random.randrange(6):
            case 0:
                return [self.step(may_fail), self.wait()]
            case 1:
                return [self.wait(), self.step(may_fail), self.wait()]
            case 2:
                return [["together", "gather", [[self.wait()], [self.wait()]]]]
            case _:
                return [self.wait()]

    def single_waits(self, count, is_repeated=False):
        """Returns the contestants of a race whose losers are never awaited, so all but one may be endless."""
        are_endless = [False] + [self.random.randrange(3) == 0 for _ in range(count - 1)]
        return [[self.wait(each, is_repeated)] for each in self.random.sample(are_endless, count)]

    def concurrent(self, depth):
        choose = self.random.choice
        count = choose([2, 2, 3, 4] if depth == 0 else [2, 2, 3])

        match kind := choose(["gather", "gather", "group", "group", "race", "race", "rounds", "keep", "keep", "drain"]):
            case "gather" | "group":
                return ["together", kind, [self.branch(depth + 1) for _ in range(count)]]
            case "race":
                contestants = [*self.single_waits(count - 1), self.contestant(may_fail=True)]
                return [kind, self.random.sample(contestants, count), choose([True, False])]
            case "rounds":
                return [kind, choose([2, 3]), ["race", self.single_waits(count, True), choose([True, False])]]
            case "drain":
                # A failure that the handler only notices later would be settled by then, and never retried.
                return [kind, [self.contestant(may_fail=False) for _ in range(count)], self.name("step")]

        meanwhile = [choose([self.step, self.wait])() for _ in range(choose([1, 2]))]
        if (fate := choose(["await", "cancel", "leave"])) == "await":
            return [kind, [self.contestant(may_fail=False) for _ in range(count)], meanwhile, fate]
        return [kind, self.single_waits(count), meanwhile, fate]
