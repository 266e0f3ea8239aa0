"""Generates a handler, as a list of statements for `interpreter`."""

import itertools
import random

# The `@step` functions that any statement may call.
SHARED = {style: {"function": f"shared-{style}", "matched_by": style} for style in ("arguments", "key")}


def generate(seed):
    return Generator(seed).program()


class Generator:
    def __init__(self, seed):
        self.random = random.Random(seed)
        self.numbers = itertools.count()
        self.client = "blocking" if seed % 3 == 0 else "asyncio"
        self.shared_calls = []

    def program(self):
        # With this, there's always something that a reaction could undo.
        first = ["step", {**self.call(), "fails": 0}]
        return {
            "client": self.client,
            "body": [first, self.change(), self.change(), self.deploy(), self.change(), self.deploy(), self.change()],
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

    def style(self, styles=("named", "arguments", "key")):
        """Returns how some calls are made: with `task.step`, or with a new `@step` function and what matches them."""
        style = self.random.choice(styles)
        return {} if style == "named" else {"function": self.name("function"), "matched_by": style}

    def lone_call(self):
        """Returns a call with none beside it. Its `@step` function may be one that the whole handler shares."""
        # A retry takes a second.
        if self.random.randrange(40) == 0:
            return {**self.call(), **self.style(["arguments"]), "retries": 1, "fails": self.random.choice([1, 1, 2, 3])}
        if self.random.randrange(2):
            return {**self.call(), **self.style(["named"] * 3 + ["arguments"])}
        if self.shared_calls and self.random.randrange(4) == 0:
            return self.random.choice(self.shared_calls)

        self.shared_calls.append({**self.call(), **self.random.choice([*SHARED.values()])})
        return self.shared_calls[-1]

    def branch(self, fails, style):
        """Returns several steps. At most one fails, so that timing can't affect how many tries a batch takes."""
        steps = [
            {"name": self.name("step"), "fails": 0, "fault": "down", "millis": self.random.choice([0, 3, 20]), **style}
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
        match self.random.randrange(8):
            case 0:
                return ["only_in", releases, self.statement(0)]
            case 1:
                return ["swap_in", releases, self.statement(1), self.statement(1)]
            case 2:
                return ["section_in", releases, self.name("section"), [self.change(), self.statement(1)]]
            case 3:
                return ["section_in", releases, self.name("section"), [self.statement(0), self.deploy()]]
            case 4:
                return self.edit(releases)
            case _:
                return self.statement(0)

    def edit(self, releases):
        """Returns a `@step` call whose arguments are different in these releases."""
        style = self.random.choice([SHARED["arguments"], SHARED["key"], self.style(["order"])])
        others = [release for release in range(3) if release not in releases]
        return ["block", [["only_in", each, ["step", {**self.call(), **style}]] for each in (releases, others)]]

    def repeat(self):
        """Returns statements that share a `@step` function, or a wait's name. Some are in sections."""
        choose = self.random.choice
        if choose([True, False]):
            style = self.style(["arguments", "arguments", "key", "order"])
            choices = [["step", {**self.call(), **style}] for _ in range(2)]
        else:
            question = self.question()
            verdicts = [["approval", {**question, "verdict": verdict}] for verdict in ["approve"] * 4 + ["reject"]]
            choices = choose([verdicts, [self.wait("sleep")], [self.wait("receive")], [self.wait("subtasks")]])

        statements = [choose(choices) for _ in range(choose([2, 3]))]
        if choose([True, False]):
            place = self.random.randrange(len(statements))
            releases = choose([[0], [1, 2], [0, 1, 2]])
            statements[place] = ["section_in", releases, self.name("section"), [statements[place]]]
        return statements

    def rounds(self):
        """Returns the steps of each round of a loop: before its call, the call, after a failure and after a success."""
        style = self.style()
        before, undo, after = (self.random.randrange(odds) == 0 for odds in (2, 4, 2))

        def call(is_wanted, fails=0):
            return {**self.call(["down"]), **style, "fails": fails} if is_wanted else None

        fails = self.random.choices([0, 0, 1], k=3)
        return [[call(before), call(True, each), call(undo), call(after)] for each in fails]

    def wait(self, kind):
        choose = self.random.choice
        match kind:
            case "sleep":
                return [kind, self.name(kind)]
            case "receive":
                # If the task has to wait, a reply is sent to it, whereas a silence times out.
                return [kind, self.name(choose(["reply", "reply", "silence"])), choose([True, True, False])]
            case _:
                return [kind, self.name(kind), ["works", choose(["works", "works", "fails"])]]

    def block(self, depth, is_handling):
        return [self.statement(depth, is_handling) for _ in range(self.random.randint(1, 2))]

    def statement(self, depth, is_handling=False):
        """`is_handling` says whether it's inside an `except` or a `finally`."""
        choose = self.random.choice
        kinds = ["step"] * 4 + ["loop", "each", "repeat", "repeat"]
        kinds += ["approval", "sleep", "subtasks", "receive", "receive"]
        kinds += ["timeout", "gather", "twins", "tools", "batch", "batch"] if self.client == "asyncio" else []
        kinds += ["catch", "catch", "catch", "catch", "cleanup", "cleanup", "reraise"] * (2 - depth)
        # A new asyncio task can't tell which error its creator is handling, unless it comes straight from `task.step`.
        kinds = [kind for kind in kinds if not is_handling or kind not in ("twins", "tools")]
        branch_style = {} if is_handling else self.style()

        match kind := choose(kinds):
            case "step":
                return [kind, self.lone_call()]
            case "timeout":
                return [kind, {**self.call(["hang"]), **branch_style}]
            case "loop":
                return [kind, self.lone_call(), choose([2, 3]), choose([True, False])]
            case "each":
                return [kind, self.rounds(), choose([None, None, {**self.call(), "fails": 0}])]
            case "repeat":
                return ["block", self.repeat()]
            case "gather":
                return [kind, [{**self.call(), **branch_style} for _ in range(3)], choose([True, False])]
            case "twins":
                return [kind, {**self.call(), **self.style(["arguments", "key"]), "fails": 0}]
            case "batch":
                fails, style = choose([0, 1, 1, 2]), self.style()
                branches = [self.branch(fails, style) for _ in range(choose([2, 4]))]
                how = choose(["gather", "semaphore", "stream"])
                raises = choose(["nothing", "first", "all"])
                return [kind, self.name("step"), branches, how, raises, choose(["step", "section", "section"])]
            case "tools":
                return [kind, [[self.question(), {**self.call(), **branch_style, "fails": 0}] for _ in range(2)]]
            case "approval":
                return [kind, self.question()]
            case "sleep" | "receive" | "subtasks":
                return self.wait(kind)

        body, handler = self.block(depth + 1, is_handling), self.block(depth + 1, is_handling=True)
        match kind:
            case "catch":
                then = choose(["continue"] * 6 + ["raise", "wrap", "snooze", "fatal"])
                return [kind, body, choose(["all", "all", "down"]), handler, then]
            case "reraise":
                return [kind, body, choose(["all", "down"]), handler]
            case _:
                return [kind, body, handler]
