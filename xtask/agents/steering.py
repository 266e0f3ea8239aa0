"""Watches each installed coding agent, redirects it in the middle of a turn, and opens its session afterwards."""

import json
import os
import shutil
import signal
import subprocess
import sys
import time
from typing import Any

import model
from contracts import PROGRAMS
from journeys import Journey, Terminal
from run import BEFORE, HOSTS, PATIENCE, PORT, Claude, Codex, Copilot, Gemini, check, read, write
from team import ARGUMENTS, find_worktree

TASK = "Your task\n\nT1"
RED, TEAL = "fn work() { red() }", "fn work() { teal() }"
MESSAGE = "Use teal instead"
QUESTION = "Where are you"
# How to give each of them a first prompt. opencode ignores one when it opens a session, so there it's typed.
PROMPT_OPTIONS = {
    Claude: "--allowedTools=Bash --",
    Codex: "",
    Gemini: f"{ARGUMENTS[Gemini]} --yolo --prompt",
    Copilot: "--allow-all-tools --prompt",
}


class Scripts(dict[str, list[Any]]):
    """Starts on the task and gets stuck in a command. Only a message or a question gets it any further."""

    def __init__(self, agent: Any, journey: Journey) -> None:
        super().__init__({TASK: []})
        self.agent, self.journey = agent, journey
        # For the message and the question: the first request that had it, and how many calls had been made by then.
        self.requests: dict[str, str] = {}
        self.calls: dict[str, int] = {}

    def get(self, prompt: Any, default: Any = None) -> Any:
        if prompt is None:
            return default
        request = json.dumps(model.current.request)

        if QUESTION in request:
            return self.skip_earlier_calls(QUESTION) + self.agent.shell("pwd > where")
        file = f"{find_worktree(self.journey)}/a.rs"
        if MESSAGE in request:
            return self.skip_earlier_calls(MESSAGE) + self.agent.edit(file, RED, TEAL)

        steps = self.agent.edit(file, BEFORE.strip(), RED)
        steps[0]["say"] = "I'll paint it red."
        return steps + self.agent.shell("echo red is on") + self.agent.shell("touch stuck; tail -f /dev/null")

    def skip_earlier_calls(self, words: str) -> list[Any]:
        self.requests.setdefault(words, json.dumps(model.current.request))
        return [{}] * self.calls.setdefault(words, model.history(model.current.request)[1])


def wait_until_stuck(journey: Journey, team: subprocess.Popen[str]) -> None:
    deadline = time.monotonic() + PATIENCE
    while not journey.run("find ~/.local/state -name stuck 2> /dev/null || true"):
        check(time.monotonic() < deadline and team.poll() is None, f"it never got to work: {journey.server.results}")
        time.sleep(0.1)


def check_in_order(text: str, parts: list[str]) -> None:
    rest = " ".join(text.split())
    for part in parts:
        check(part in rest, f"`{part}` is missing or out of order:\n{text}")
        rest = rest.split(part, 1)[1]


def steer(agent: Any, server: Any) -> None:
    kind = type(agent)
    journey = Journey(f"{kind.__name__}-steering", server, {"PLAN.md": "- [ ] T1 Paint a.rs\n"})
    if kind not in (Claude, Codex):
        agent.prepare(journey.home, journey.project)
    journey.env |= agent.env | {"AGENTCOORD_CHECK": "true", "TMPDIR": journey.env["TMPDIR"]}
    write(journey.file(".git/info/exclude"), "stuck\n")
    journey.run("git add -A && git commit -qm plan")
    scripts = server.scripts = Scripts(agent, journey)

    def start(*words: str) -> subprocess.Popen[str]:
        streams: dict[str, Any] = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        return subprocess.Popen(["agentcoord", *words], cwd=journey.project, env=journey.env, text=True, **streams)

    options = ["--yes", "--split=literal", "--allow-commands", "--deadline=3m"]
    team = start("team", "PLAN.md", "--with", f"{HOSTS[kind]} {ARGUMENTS.get(kind, '')}", *options)
    wait_until_stuck(journey, team)
    follower = start("tasks", "show", "T1", "--follow")
    check(journey.agentcoord("tell", "T1", MESSAGE)["effect"] == "interrupts", "it wasn't interrupted")

    said, transcript = team.communicate()[0], follower.communicate()[0]
    check(team.returncode == 0 and follower.returncode == 0, f"{said}\n{transcript}")
    check(journey.agentcoord("tasks", "show", "T1")["task"]["attempt"] == 1, "the message has cost it a try")
    # Copilot CLI may not name its session before the end of a turn, and then gets a new one with the work so far.
    check("red is on" in scripts.requests[MESSAGE] or kind is Copilot, "the session wasn't continued")

    seat = f"{PROGRAMS[kind]}-1"
    first_turn = [f"{seat} starts", "said I'll paint it red.", "edited a.rs", "ran echo red is on red is on"]
    second_turn = [f"{seat} continues", f"was told {MESSAGE}", "edited a.rs", "said I changed a file."]
    check_in_order(transcript, [*first_turn, *second_turn, "not on main yet"])
    check('{"' not in transcript, f"an event wasn't understood:\n{transcript}")

    journey.run("agentcoord land team/plan")
    check(read(journey.file("a.rs")).strip() == TEAL, f"the message had no effect:\n{transcript}")
    open_session(journey, PROMPT_OPTIONS.get(kind))
    check("I changed a file" in scripts.requests[QUESTION], "the command has opened another session")


def open_session(journey: Journey, options: str | None) -> None:
    """Runs the command from `tasks show`, now that the worktree is gone. The agent has to end up in the checkout."""
    command = journey.agentcoord("tasks", "show", "T1")["transcript"]["session_command"]
    terminal = Terminal(["sh", "-c", command if options is None else f"{command} {options} '{QUESTION}'"], journey)
    if options is None:
        terminal.wait_until(lambda: b"I changed a file" in terminal.screen, "the session is shown")
        os.write(terminal.keyboard, QUESTION.encode())
        terminal.wait_until(lambda: b"you" in terminal.screen.rsplit(b"I changed a file")[-1], "the question is typed")
        os.write(terminal.keyboard, b"\r")
    where = journey.file("where")

    terminal.wait_until(lambda: os.path.exists(where) and read(where) != "", "the agent has answered")
    check(read(where).strip() == journey.project, f"the session was opened in {read(where)}")
    os.killpg(terminal.process.pid, signal.SIGKILL)
    terminal.process.wait()


def main() -> None:
    server = model.serve(PORT)
    for kind, program in PROGRAMS.items():
        if shutil.which(program) and all(word == program for word in sys.argv[1:]):
            steer(kind(), server)
            print(f"agents: watching, redirecting and taking over {program}: passed", flush=True)


if __name__ == "__main__":
    main()
