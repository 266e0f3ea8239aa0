"""Checks that real coding agents hear each other without a person as their messenger.

Each model is a generator that yields its next tool calls, or none to end its turn, and is sent whatever it has been
told since. It only ends its turn to wait for something if we've promised to wake it.
"""

import json
import re
import shutil
import sys
import time
from collections.abc import Callable, Generator
from typing import Any

import model
from journeys import ORDER_TO_LOCK, Journey, Terminal
from run import BEFORE, PORT, Claude, Copilot, check

Calls = list[dict[str, Any]]
Model = Generator[Calls, str, Any]

CLAUDE = Claude()
FIRST, SECOND = "fn work() { first() }", "fn work() { second() }"


class Models(dict[str, list[Any]]):
    """Runs a generator for each prompt, in place of a fixed script."""

    def __init__(self, models: dict[str, Model]) -> None:
        super().__init__({prompt: [] for prompt in models})
        self.models = models
        self.heard: dict[str, list[str]] = {prompt: [] for prompt in models}
        self.finished: set[str] = set()

    def get(self, prompt: Any, default: Any = None) -> Any:
        request = model.current.request
        messages = request["messages"]
        answers = [index for index, message in enumerate(messages) if message["role"] == "assistant"]
        news = model.text_of(messages[answers[-1] + 1 :]) if answers else ""
        # Claude Code also asks what its user might type next.
        if prompt is None or "SUGGESTION MODE" in news:
            return default

        self.heard[prompt].append(news)
        try:
            calls = self.models[prompt].send(news) if answers else next(self.models[prompt])
        except StopIteration:
            self.finished.add(prompt)
            calls = []
        # The server skips as many steps as the conversation has calls.
        return [{}] * model.history(request)[1] + [calls]


def tool(name: str, **arguments: Any) -> Calls:
    return [{"tool": f"{CLAUDE.server}__{name}", "input": arguments}]


def find(pattern: str, text: str) -> str:
    match = re.search(pattern, text)
    assert match, f"`{pattern}` isn't in: {text}"
    return match[1]


def introduce() -> Model:
    """Starts with `status`, as our MCP server says, and returns the agent's name."""
    status = yield tool("status")
    assert ORDER_TO_LOCK not in json.dumps(model.current.request), "an agent with hooks was told to lock files"
    return find(r"you are (\S+)", status)


def edit(journey: Journey, old: str, new: str) -> Model:
    reading, editing = CLAUDE.edit(journey.file("a.rs"), old, new)
    yield [reading]
    return (yield [editing])


def sleep_until(pattern: str, advice: str) -> Model:
    """Ends the turn, as the advice allows, and returns the pattern's group in the text that starts the next one."""
    find("(end your turn: you'll be woken)", advice)
    news = yield []
    # It isn't done with its file yet.
    while "which you hold" in news and not re.search(pattern, news):
        news = yield []
    find("(task-notification|Delivered by AgentCoord)", news)
    return find(pattern, news)


class Office(Journey):
    """A project with waking turned on, and its interactive sessions."""

    def __init__(self, name: str, server: Any) -> None:
        super().__init__(name, server, {".gitignore": ".claude/worktrees\n"})
        self.env["AGENTCOORD_CHECK"] = "true"
        self.run("agentcoord init --host claude-code --yes --wake && git add -A && git commit -qm 'Set up AgentCoord'")
        self.terminals: list[Terminal] = []

    def open(self, prompt: str) -> None:
        options = ["--permission-mode=acceptEdits", f"--allowedTools=Bash,{CLAUDE.server}"]
        self.terminals.append(Terminal(["claude", prompt, *options], self))

    def wait_until(self, condition: Callable[[], Any], what: str) -> None:
        self.terminals[-1].wait_until(condition, what)

    def wait_for_idle(self, count: int) -> None:
        def count_idle() -> int:
            return [agent["status"] for agent in self.agentcoord("agents")["items"]].count("idle")

        self.wait_until(lambda: count_idle() == count, f"{count} agents are idle")

    def close(self) -> None:
        for terminal in self.terminals:
            terminal.process.terminate()
        for terminal in self.terminals:
            terminal.process.wait()
        self.run("timeout 60 sh -c 'while pgrep -f \"claude-code [w]ake\"; do sleep 0.1; done'")


def cooperate(server: Any) -> None:
    """Two agents get one prompt each, and the person only approves."""
    office = Office("cooperation", server)

    def holder() -> Model:
        yield from introduce()
        yield from edit(office, BEFORE.strip(), FIRST)
        advice = yield tool("approval_request", type="commit", description="Change the API")
        yield CLAUDE.shell((yield from sleep_until(r"approved.*`(agentcoord approvals wait \w+)`", advice)))
        yield CLAUDE.shell("agentcoord commit -m 'Change the API'")

        thread = find(r'not from your user \(agentcoord board show (\w+)\): "What next\?"', (yield []))
        # A real model takes long enough for the other one to end its turn.
        office.wait_for_idle(1)
        yield tool("board_post", thread=thread, message="Call second")

    def latecomer() -> Model:
        yield from introduce()
        refusal = yield from edit(office, FIRST, SECOND)
        yield from sleep_until("now free: (a.rs)", refusal)

        office.wait_for_idle(1)
        advice = yield tool("board_post", to=[find(r"locked by ([\w-]+)", refusal)], message="What next?")
        name = yield from sleep_until(r'"Call (\w+)"', advice)
        yield from edit(office, FIRST, FIRST.replace("first", name))
        yield CLAUDE.shell("agentcoord commit -m 'Use the API'")

    server.scripts = models = Models({"task-one": holder(), "task-two": latecomer()})
    for count, prompt in enumerate(models, 1):
        office.open(prompt)
        office.wait_for_idle(count)
    office.run(f"agentcoord approve {office.asked()}")

    office.wait_until(lambda: len(models.finished) == 2, "both agents have finished")
    check(office.run("git show HEAD~:a.rs HEAD:a.rs") == f"{FIRST}\n{SECOND}\n", f"they heard: {models.heard}")
    office.close()


def lead_two_workers(server: Any) -> None:
    """They finish six tasks, two of which change the same file. Nobody commits, and the person does nothing."""
    office = Office("lead", server)
    files = ["a.rs", "a.rs", "b.txt", "c.txt", "d.txt", "e.txt"]
    refusals: list[str] = []

    def lead() -> Model:
        yield CLAUDE.shell("agentcoord locks acquire @plan")
        reminder = yield []
        assert reminder.count("You still hold @plan") == 1 and "error" not in reminder, reminder

        ids = []
        for file in files:
            ids.append(find(r"\b([0-9a-f]{8})\b", (yield tool("task_create", title=f"Extend {file}"))))
        news = yield tool("task_wait", tasks=ids, wait_s=1)
        find("(you'll be woken)", news)
        while "That was the last one" not in news:
            news = yield []

    def end_turn(pattern: str) -> Model:
        """Hands over any file that it's asked for, until the news matches."""
        news = yield []
        while True:
            for command in set(re.findall(r"hand it over with `(.*?)`", news)):
                news += yield CLAUDE.shell(command)
            if re.search(pattern, news):
                return
            news = yield []

    def worker() -> Model:
        while True:
            reply = yield tool("task_claim", wait_s=1)
            if "you'll be woken when" in reply:
                yield from end_turn("is ready")
                continue

            task, file = find(r"\b([0-9a-f]{8})\b", reply), find(r"Extend (\S+)", reply)
            while "is locked by" in (said := (yield CLAUDE.shell(f"echo {task} >> {file}"))):
                refusals.append(said)
                yield from end_turn("now free")
            # A real model takes long enough for the others to get this far.
            office.wait_until(lambda: refusals and len(models.heard["task-lead"]) > len(files) + 3, "both are waiting")
            yield tool("task_update", task=task, action="done")

    server.scripts = models = Models({"task-one": worker(), "task-two": worker(), "task-lead": lead()})
    for count, prompt in enumerate(["task-one", "task-two"], 1):
        office.open(prompt)
        office.wait_for_idle(count)
    office.open("task-lead")

    office.wait_until(lambda: "task-lead" in models.finished, "the lead has heard every result")
    written = re.findall("[0-9a-f]{8}", office.run("cat a.rs *.txt"))
    check(len(written) == len(set(written)) == len(files), f"they wrote {written}, and heard: {models.heard}")
    office.close()


def chatter(server: Any) -> None:
    """Two agents answer every message."""
    office = Office("chatter", server)
    names: list[str] = []

    def talker() -> Model:
        names.append((yield from introduce()))
        news = (yield tool("board_post", to=[names[0]], message="Thanks")) if len(names) == 2 else ""
        while True:
            message = re.search(r"Message from .*board show (\w+)", news)
            news = yield tool("board_post", thread=message[1], message="Thank you") if message else []

    server.scripts = models = Models({"task-one": talker(), "task-two": talker()})
    office.open("task-one")
    office.wait_for_idle(1)
    office.open("task-two")

    office.wait_until(lambda: "since your last prompt" in office.run("agentcoord inbox"), "the inbox says why")
    office.wait_for_idle(2)
    turns = [sum("Delivered by AgentCoord" in news for news in heard) for heard in models.heard.values()]
    check(max(turns) == 5, f"they got {turns} more turns: {models.heard}")
    office.close()


def run_unattended(agent: Any, server: Any) -> None:
    """An agent that can't be woken hears a message after reading a file, and exits despite the waiter."""
    office = Office(f"{type(agent).__name__}-unattended", server)

    def reader() -> Model:
        [own] = office.agentcoord("agents")["items"]
        office.agentcoord("--as", "heron", "board", "post", "Use port 8080", "--to", own["name"])
        yield agent.edit(office.file("a.rs"), "", "")[:1]

    server.scripts = models = Models({"task-one": reader()})
    # It inherits these if an interactive Claude Code starts it.
    agent.env = agent.env | {"CLAUDE_CODE_ENTRYPOINT": "cli", "CLAUDE_CODE_SESSION_ATTENDED": "1"}
    office.finish("task-one", office.start(agent, "task-one", []))
    check("Use port 8080" in models.heard["task-one"][1], f"it heard: {models.heard}")


def land_from_worktree(server: Any) -> None:
    """A subagent in a worktree lands its own branch, while its main agent stays on the person's draft."""
    office = Office("worktree", server)
    office.run("git switch -qc draft")

    def subagent() -> Model:
        office.run("touch draft.txt && git add draft.txt && git commit -qm Draft")
        yield CLAUDE.shell("touch work.txt && git add work.txt && git commit -qm Work")
        yield tool("land")

    def lead() -> Model:
        options = {"subagent_type": "general-purpose", "isolation": "worktree", "run_in_background": False}
        yield [{"tool": "Agent", "input": {"description": "Work", "prompt": "part-one"} | options}]

    server.scripts = models = Models({"task-one": lead(), "part-one": subagent()})
    office.finish("task-one", office.start(CLAUDE, "task-one", []))
    files = office.run("git ls-tree --name-only main")
    check("work.txt" in files and "draft.txt" not in files, f"main has {files}; they heard: {models.heard}")


def main() -> None:
    server = model.serve(PORT)
    cases: dict[str, Callable[[], None]] = {
        "two interactive Claude Codes cooperate": lambda: cooperate(server),
        "a lead and two workers finish six tasks": lambda: lead_two_workers(server),
        "two Claude Codes that always reply stop": lambda: chatter(server),
        "a subagent lands its worktree through MCP": lambda: land_from_worktree(server),
        "an unattended Claude Code": lambda: run_unattended(Claude(), server),
    }
    if shutil.which("copilot"):
        cases["an unattended Copilot CLI"] = lambda: run_unattended(Copilot(), server)

    for name, case in cases.items():
        # Words on the command line choose some cases.
        if all(word in name for word in sys.argv[1:]):
            began = time.monotonic()
            case()
            print(f"agents: {name}: passed ({time.monotonic() - began:.0f} s)", flush=True)


if __name__ == "__main__":
    main()
