"""Walks the README's two ways of using coding agents, from `agentcoord init` to main, with default settings.

The scripted model does what our MCP server's instructions say whenever it's offered the tools, as a real one would.
"""

import fcntl
import json
import os
import pty
import shutil
import struct
import subprocess
import sys
import termios
import threading
import time
import zipfile
from collections.abc import Callable
from typing import Any

import model
from run import BEFORE, PATIENCE, PORT, Claude, Codex, Scene, check, read, write

# Codex's sandbox can write to /tmp, where the other scenes are, but not to a real home or git directory.
OUTSIDE = "/var/tmp/journeys"
AFTER = "fn work() { done() }"
ORDER_TO_LOCK = "lock files before you edit"
# They stand in for the registries, and each tool still needs its cache to install from them.
PACKAGES = f"{OUTSIDE}/packages"
WHEEL = f"{PACKAGES}/tiny-1-py3-none-any.whl"
INSTALLS = {
    "pnpm": "pnpm add --offline ./two.tgz",
    "npm": "cd npm && npm install --offline --no-audit ../two.tgz",
    "uv": f"cd uv && uv add --offline {WHEEL} && uv run --offline python -c 'import tiny'",
    "cargo": f"cd cargo && cargo depend-on tiny --git file://{PACKAGES}/crate",
}
# These change nothing that git sees.
TRIALS = {
    "uvx": f"uv tool run --offline --from {WHEEL} python -c 'import tiny'",
    "pip": f"pip install --target .venv {WHEEL} && mkdir -p $(pip cache dir)",
    "home": "! touch ~/.cargo/file 2> /dev/null",
    "variables": "test $OWN = kept",
}


class Journey(Scene):
    """A person's project and home directory, after `init`."""

    def __init__(self, name: str, server: Any, files: dict[str, str]) -> None:
        super().__init__(name, [], server, OUTSIDE)
        self.env |= Claude.env | Codex.env | {"TMPDIR": f"{self.dir}/tmp"}
        os.makedirs(self.env["TMPDIR"])
        # Codex runs commands in a login shell.
        write(f"{self.home}/.profile", f"PATH={self.env['PATH']}\n")
        Codex().prepare(self.home, self.project)
        first_start = {"hasCompletedOnboarding": True, "customApiKeyResponses": {"approved": ["test"]}}
        project = {"hasTrustDialogAccepted": True, "enabledMcpjsonServers": ["agentcoord"]}
        write(f"{self.home}/.claude.json", json.dumps(first_start | {"projects": {self.project: project}}))
        # Otherwise the tools wouldn't be in its requests until it searches for them.
        self.env["ENABLE_TOOL_SEARCH"] = "false"

        for path, text in files.items():
            write(self.file(path), text)
        self.run("git config user.name t && git config user.email t@example.invalid")

    def run(self, script: str) -> str:
        """Runs a script as the person, and fails if it does."""
        options: dict[str, Any] = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        done = subprocess.run(script, shell=True, cwd=self.project, env=self.env, text=True, check=False, **options)
        check(done.returncode == 0, f"`{script}` exited with {done.returncode}: {done.stdout}\n{self.server.results}")
        return done.stdout

    def check_nothing_refused(self) -> None:
        told = json.dumps(self.server.results) + self.run("agentcoord log")
        for words in ("is locked by", "refused", "haven't granted", "another conversation", "ead-only file system"):
            check(words not in told, f"`{words}` is in: {told}")


class Obedient(dict[str, list[Any]]):
    """Scripts in which the model starts with `status` if it has our MCP server, and locks a file if it's told to."""

    def __init__(self, scripts: dict[str, Callable[[Any], list[Any]]]) -> None:
        super().__init__({prompt: [] for prompt in scripts})
        self.scripts = scripts
        self.offered: set[str] = set()

    def get(self, prompt: Any, default: Any = None) -> Any:
        request = model.current.request
        # Codex asks for the conversation's title in a format of its own, and offers tools for that too.
        if prompt is None or "format" in request.get("text", {}):
            return default
        agent = Claude() if "messages" in request else Codex()

        steps = self.scripts[prompt](agent)
        if not any(words in json.dumps(request) for words in ("mcp__agentcoord", "Start with `status`")):
            return steps
        self.offered.add(prompt)
        locking = agent.lock("a.rs", "change it") if ORDER_TO_LOCK in json.dumps(request) else []
        return [call_tool(agent, "status"), *locking, *steps]


def call_tool(agent: Any, name: str) -> dict[str, Any]:
    if isinstance(agent, Codex):
        return {"namespace": "mcp__agentcoord", "tool": name, "input": {}}
    return {"tool": f"{agent.server}__{name}", "input": {}}


def describe_crate(name: str) -> str:
    return f'[package]\nname = "{name}"\nversion = "1.0.0"\nedition = "2021"\n[lib]\npath = "Cargo.toml"\n[workspace]\n'


def publish_packages() -> None:
    for name in ("one", "two"):
        write(f"{PACKAGES}/package/package.json", json.dumps({"name": name, "version": "1.0.0"}))
        subprocess.run(["tar", "czf", f"{name}.tgz", "package"], cwd=PACKAGES, check=True)

    with zipfile.ZipFile(WHEEL, "w") as wheel:
        wheel.writestr("tiny.py", "")
        wheel.writestr("tiny-1.dist-info/METADATA", "Metadata-Version: 2.1\nName: tiny\nVersion: 1\n")
        wheel.writestr("tiny-1.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
        wheel.writestr("tiny-1.dist-info/RECORD", "")

    write(f"{PACKAGES}/crate/Cargo.toml", describe_crate("tiny"))
    commit = "git init -q && git add . && git -c user.name=t -c user.email=t@example.invalid commit -qm start"
    subprocess.run(commit, shell=True, cwd=f"{PACKAGES}/crate", check=True)


def start_project(name: str, server: Any, plan: str, more: dict[str, str]) -> Journey:
    """Sets up a pnpm project as the README says."""
    manifest = {"scripts": {"test": "node -p 1"}, "dependencies": {"one": "file:one.tgz"}}
    files = {"PLAN.md": plan, "package.json": json.dumps(manifest), ".gitignore": "node_modules\n.venv\n"}
    journey = Journey(name, server, files | more)

    write(f"{journey.home}/.npmrc", "offline=true\nupdate-notifier=false\n")
    journey.run(f"cp {PACKAGES}/*.tgz .")
    journey.run("pnpm install && agentcoord init --yes && git add -A && git commit -qm 'Set up AgentCoord'")
    return journey


def hand_plan_to_team(server: Any) -> None:
    """The README's commands. Each of the three agents gets a task, because none can finish until all have started."""
    names = ("T1", "T2", "T3")
    journey = start_project("readme", server, "".join(f"- [ ] {name} Add a file\n" for name in names), {})
    started = f"{journey.env['TMPDIR']}/started"
    os.mkdir(started)

    def add_file(name: str) -> Callable[[Any], list[Any]]:
        meet = f"touch {started}/{name}; until [ $(ls {started} | wc -l) = 3 ]; do sleep 0.1; done"
        return lambda agent: agent.shell(meet) + agent.shell(f"echo {name} > {name}.txt; echo '{AFTER}' > a.rs")

    scripts = {f"Your task\n\n{name}": add_file(name) for name in names}
    server.scripts = Obedient(scripts | {"Divide the plan into tasks": lambda _: []})
    server.split = [{"id": n, "title": name, "lines": [[n, n]], "after": []} for n, name in enumerate(names, 1)]

    # The option stands for a person who has trusted the hooks, as `init` asks.
    codex = "'codex --dangerously-bypass-hook-trust'"
    journey.run(f"agentcoord team PLAN.md --with claude-code:2 --with {codex} --allow-commands --yes --deadline 5m")
    report = journey.run("agentcoord report team/plan")
    journey.run("agentcoord land team/plan")
    server.split = None

    check(not server.scripts.offered, f"our MCP server spoke to the team's agents: {server.scripts.offered}")
    check("3 done" in report and "refused" not in report, report)
    check(journey.run("cat T?.txt a.rs").split("\n") == [*names, AFTER, ""], "main lacks some of the work")
    check("codex-1" in journey.run("agentcoord log"), "Codex got no task")
    journey.check_nothing_refused()


def finish_one_task(journey: Journey, agent: str, script: Callable[[Any], list[Any]]) -> str:
    """Returns what the tools have answered."""
    prompt = "Your task\n\nWork"
    journey.server.scripts = Obedient({prompt: script})
    report = journey.run(f"agentcoord team PLAN.md --with {agent} --allow-commands --yes --split literal --deadline 5m")

    check("1 done" in report and "refused" not in report, report)
    journey.check_nothing_refused()
    return "\n".join(journey.server.results[prompt])


def install_in_sandbox(server: Any) -> None:
    """Codex adds a dependency with each package manager, and still can't write to the person's own caches."""
    files = {
        "npm/package.json": "{}",
        "uv/pyproject.toml": '[project]\nname = "shop"\nversion = "1"\nrequires-python = ">=3"\n',
        "cargo/Cargo.toml": describe_crate("shop"),
    }
    journey = start_project("caches", server, "- [ ] Work\n", files)
    # The alias and the variable show that the person's own configuration still applies.
    write(f"{journey.home}/.cargo/config.toml", '[alias]\ndepend-on = ["add"]\n')
    with open(f"{journey.home}/.codex/config.toml", "a") as config:
        config.write('[shell_environment_policy.set]\nOWN = "kept"\n')

    def list_steps(agent: Any) -> list[Any]:
        # A turn that changes nothing is continued, which shows that a resumed session has the caches too.
        is_resumed = "Continue with your task" in json.dumps(model.current.request)
        commands = TRIALS | INSTALLS if is_resumed else TRIALS
        lines = ["agentcoord status", *(f"{command} && echo {name} works" for name, command in commands.items())]
        return [step for line in lines for step in agent.shell(line)]

    told = finish_one_task(journey, "codex", list_steps)

    for name in TRIALS | INSTALLS:
        check(f"\n{name} works" in told, f"{name} failed: {told}")
    check("carry on without it" in told and "STATE_DIR" not in told, f"it got the wrong advice: {told}")
    journey.run("git grep -q two team/plan -- pnpm-lock.yaml && git grep -q tiny team/plan -- cargo/Cargo.lock")


def use_ordinary_tools(server: Any) -> None:
    """Claude Code reads a library's source, writes scratch files and searches the web."""
    journey = start_project("tools", server, "- [ ] Work\n", {})
    write(f"{journey.home}/library/lib.rs", "fn from_the_library() {}\n")
    scratch_files = ["/tmp/scratch.py", f"{journey.env['TMPDIR']}/scratch.py"]

    steps = [
        {"tool": "Read", "input": {"file_path": f"{journey.home}/library/lib.rs"}},
        *({"tool": "Write", "input": {"file_path": file, "content": "print()\n"}} for file in scratch_files),
        # The model's vendor does the searching, so this request goes to the scripted model too.
        {"tool": "WebSearch", "input": {"query": "how to sort"}},
        *Claude().shell("touch new.txt"),
    ]
    told = finish_one_task(journey, "claude-code", lambda _: steps)

    check("from_the_library" in told and "search results" in told and all(map(os.path.exists, scratch_files)), told)


class Terminal:
    """An interactive program in a pseudo-terminal."""

    def __init__(self, command: list[str], journey: Journey) -> None:
        self.keyboard, device = pty.openpty()
        fcntl.ioctl(device, termios.TIOCSWINSZ, struct.pack("4H", 40, 120, 0, 0))
        streams = dict.fromkeys(("stdin", "stdout", "stderr"), device)
        self.process = subprocess.Popen(["setsid", "--ctty", *command], cwd=journey.project, env=journey.env, **streams)
        os.close(device)
        self.screen = b""
        threading.Thread(target=self.read_screen, daemon=True).start()

    def read_screen(self) -> None:
        try:
            while output := os.read(self.keyboard, 65536):
                self.screen += output
                # Codex won't start until it knows where the cursor is.
                if b"\x1b[6n" in output:
                    os.write(self.keyboard, b"\x1b[1;1R")
        except OSError:
            # The program has exited.
            return

    def wait_until(self, condition: Callable[[], bool], what: str) -> None:
        deadline = time.monotonic() + PATIENCE
        while not condition():
            is_hopeful = time.monotonic() < deadline and self.process.poll() is None
            check(is_hopeful, f"gave up waiting until {what}: {self.screen[-4000:]!r}")
            time.sleep(0.2)


def commit_by_hand(agent: Any, options: list[str], server: Any) -> None:
    """An interactive agent finishes its turn and stays open, and the person commits its work with git."""
    journey = Journey(f"{type(agent).__name__}-interactive", server, {})
    journey.run("agentcoord init --yes && git add -A && git commit -qm 'Set up AgentCoord'")

    # Releasing everything doesn't expose the file that it has just edited.
    edits = [agent.edit(journey.file(name), BEFORE.strip(), AFTER) for name in ("a.rs", "b.rs")]
    steps = [*edits[0], call_tool(agent, "lock_release"), *edits[1]]
    server.scripts = Obedient({"task-one": lambda _: steps})
    terminal = Terminal([options[0], "task-one", *options[1:]], journey)

    def has_finished() -> bool:
        agents = journey.agentcoord("agents")["items"]
        return AFTER in read(journey.file("b.rs")) and [one["status"] for one in agents] == ["idle"]

    terminal.wait_until(has_finished, "the agent has finished its turn")
    check("b.rs" in str(journey.agentcoord("locks")), "the hooks haven't locked the file")
    journey.run("git commit -qam 'Do the work'")

    told = " ".join(server.results["task-one"])
    check("kept the hooks' lock on a.rs" in told and ORDER_TO_LOCK not in told, f"our MCP tools said: {told}")
    check(journey.run("git show HEAD:a.rs HEAD:b.rs").count(AFTER) == 2, "the commit lacks some of the work")
    check(terminal.process.poll() is None, "the agent has exited")
    journey.check_nothing_refused()
    terminal.process.terminate()
    terminal.process.wait()


def main() -> None:
    server = model.serve(PORT)
    shutil.rmtree(OUTSIDE, ignore_errors=True)
    publish_packages()

    # The options stand for a person who answers each permission prompt with yes.
    claude = ["claude", "--permission-mode=acceptEdits", f"--allowedTools={Claude.server}"]
    codex = ["codex", "--dangerously-bypass-hook-trust"]
    cases: dict[str, Callable[[], None]] = {
        "the README's team, after init": lambda: hand_plan_to_team(server),
        "package managers in Codex's sandbox": lambda: install_in_sandbox(server),
        "ordinary tools of Claude Code": lambda: use_ordinary_tools(server),
        "a person commits for an interactive Claude Code": lambda: commit_by_hand(Claude(), claude, server),
        "a person commits for an interactive Codex": lambda: commit_by_hand(Codex(), codex, server),
    }
    for name, case in cases.items():
        # Words on the command line choose some cases.
        if all(word in name for word in sys.argv[1:]):
            began = time.monotonic()
            case()
            print(f"agents: {name}: passed ({time.monotonic() - began:.0f} s)", flush=True)


if __name__ == "__main__":
    main()
