"""Has each installed coding agent finish a small plan through `agentcoord team`, against the scripted model.

The model first refuses with a usage limit. Then the first task fails the check, and is fixed in the same session. With
hooks, the agent also splits the plan. Another task needs ordinary shell commands, with `--allow-commands` and without.
"""

import json
import os
import shutil
import subprocess
import sys
import time
from typing import Any

import model
from contracts import PROGRAMS
from run import BEFORE, HOSTS, PORT, Claude, Codex, Copilot, Gemini, Opencode, Scene, check, read, write

PLAN = "- [ ] T1 Change a.rs\n- [ ] T2 Change b.rs (depends on T1)\n"
FAULTY, FIXED = "fn work() { faulty() }", "fn work() { fixed() }"

REVIEW = """
prompt="Review this diff for the task: $AGENTCOORD_REVIEW_TASK. End with the line APPROVE, or say what to fix."
reply=$(claude -p "$prompt") || exit 75
echo "$reply"; echo "$reply" | tail -n 1 | grep -qx APPROVE
"""

ARGUMENTS = {Gemini: "--model=gemini-2.5-flash"}
# These stand for a person who has trusted the hooks.
TRUST_HOOKS = {Codex: "--dangerously-bypass-hook-trust", Copilot: "--trust-folder"}


# One test, a new directory, a rename, a deletion and a formatter.
CHORES = ["sh test.sh one", "mkdir -p src", "mv a.rs src/a.rs", "rm b.rs", "python3 format.py src/a.rs"]
FORMATTER = "import pathlib, sys\nfile = pathlib.Path(sys.argv[1])\nfile.write_text(file.read_text().upper())\n"
# Each agent's tool for reading a file, and that tool's parameter.
READERS = {
    Claude: ("Read", "file_path"),
    Gemini: ("read_file", "file_path"),
    Copilot: ("view", "path"),
    Opencode: ("read", "filePath"),
}


class Scripts(dict[str, list[Any]]):
    """The steps for each task, which depend on its worktree and on whether the check has failed yet."""

    def __init__(self, agent: Any, scene: Scene) -> None:
        super().__init__({"Your task\n\nT1": [], "Your task\n\nT2": []})
        self.agent, self.scene = agent, scene

    def get(self, prompt: Any, default: Any = None) -> Any:
        if prompt is None:
            return default
        root = find_worktree(self.scene)

        if prompt.endswith("T2"):
            return self.agent.edit(f"{root}/b.rs", BEFORE.strip(), FIXED)
        steps = self.agent.edit(f"{root}/a.rs", BEFORE.strip(), FAULTY)
        # The model counts the calls in the history, so only a resumed session gets to the fix.
        has_failed = os.path.exists(f"{self.scene.dir}/failed")
        fix = read_file(self.agent, f"{root}/.agentcoord-prompt/output.log")
        return steps + (fix + self.agent.edit(f"{root}/a.rs", FAULTY, FIXED) if has_failed else [])


def find_worktree(scene: Scene) -> str:
    branches = run(scene, "git worktree list --porcelain").split("\n\n")
    [root] = [one.split()[1] for one in branches if "refs/heads/team/" in one]
    return root


def read_file(agent: Any, path: str) -> list[Any]:
    if type(agent) not in READERS:
        return agent.shell(f"cat {path}")
    tool, parameter = READERS[type(agent)]
    return [{"tool": tool, "input": {parameter: path}}]


def run(scene: Scene, script: str) -> str:
    return subprocess.check_output(script, shell=True, cwd=scene.project, env=scene.env, text=True)


def build_refusal(agent: Any) -> tuple[int, dict[str, str], dict[str, Any]]:
    """Imitates the answer of each vendor at a usage limit."""
    headers = {
        "retry-after": "7200",
        "anthropic-ratelimit-unified-status": "rejected",
        "anthropic-ratelimit-unified-reset": str(int(time.time()) + 3),
    }
    quota = {"@type": "type.googleapis.com/google.rpc.QuotaFailure", "violations": [{"quotaId": "RequestsPerDay"}]}
    kind = {Claude: "rate_limit_error", Codex: "usage_limit_reached"}.get(type(agent), "rate_limit_exceeded")
    error = {"type": kind, "message": "Quota exceeded", "code": 429, "status": "RESOURCE_EXHAUSTED", "details": [quota]}
    return 429, headers, error


def finish_plan(agent: Any, has_hooks: bool, server: Any) -> None:
    kind = type(agent)
    scene = Scene(f"{kind.__name__}-team", [agent] if has_hooks else [], server)
    agent.prepare(scene.home, scene.project)
    write(scene.file("PLAN.md"), PLAN)
    run(scene, "git config user.name t; git config user.email t@example.invalid; git add -A; git commit -qm plan")

    checker = f"! grep -q faulty a.rs || ! {{ touch {scene.dir}/failed; seq 4711 4800; }}"
    env = scene.env | agent.env | {"AGENTCOORD_CHECK": checker}
    if kind is Claude:
        # With an API key, it keeps retrying by itself.
        env["CLAUDE_CODE_OAUTH_TOKEN"] = env.pop("ANTHROPIC_API_KEY")
    server.scripts, server.refusal = Scripts(agent, scene), build_refusal(agent)

    words = [HOSTS[kind], ARGUMENTS.get(kind, ""), TRUST_HOOKS.get(kind, "") if has_hooks else ""]
    options = ["--yes", "--output=jsonl", "--limit-pause=1s", "--deadline=3m"]
    options += [] if has_hooks else ["--split=literal"]
    command = ["agentcoord", "team", "PLAN.md", "--with", " ".join(words), *options]
    events = []
    with subprocess.Popen(
        command, cwd=scene.project, env=env, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL
    ) as team:
        for line in team.stdout or []:
            events.append(json.loads(line))
            if events[-1].get("event") == "paused":
                server.refusal = None

    logs = run(scene, "tail -c 3000 .git/agentcoord/team/plan/logs/*")
    kinds = [event.get("event") for event in events]
    check(team.returncode == 0, f"{kind.__name__} didn't finish: {events}\n{logs}")
    check("paused" in kinds and kinds.count("sent_back") == 1 and "failed" not in kinds, f"{events}\n{logs}")
    check(run(scene, "git show team/plan:a.rs team/plan:b.rs").count("fixed()") == 2, f"{events}")
    check("Continue with your task" in run(scene, "cat .git/agentcoord/team/plan/logs/*"), "no session was resumed")
    check("4712" in str(server.results["Your task\n\nT1"]), f"it couldn't read the check's log: {server.results}")
    check(("Change a file" in str(events)) == has_hooks, f"the wrong split was used: {events}")
    check(read(scene.file("a.rs")) == BEFORE, "the person's checkout was changed")

    # With hooks, an agent still only appears as its seat.
    names = {agent["name"] for agent in scene.agentcoord("agents", "--all")["items"]}
    seats = {name for name in names if not name.startswith(("merge-queue", "team"))}
    check(seats == {f"{PROGRAMS[kind]}-1"}, f"{names}")


def do_chores(agent: Any, is_allowed: bool, server: Any) -> None:
    """Has an agent run the check and some ordinary commands. Any that it's refused have to be in the summary."""
    kind = type(agent)
    scene = Scene(f"{kind.__name__}-chores", [], server)
    agent.prepare(scene.home, scene.project)
    for name, text in {"PLAN.md": "- [ ] Tidy up\n", "test.sh": "echo tested $1\n", "format.py": FORMATTER}.items():
        write(scene.file(name), text)
    write(scene.file(".env"), "PORT=1\n")
    run(scene, "git config user.name t; git config user.email t@example.invalid; git add -A; git commit -qm plan")

    steps = [step for command in ["sh test.sh all", *CHORES] for step in agent.shell(command)]
    # These two allow all of that, so they also get something that they refuse.
    escalation = {"cmd": "git mv format.py f.py", "sandbox_permissions": "require_escalated", "justification": "git"}
    if kind is Codex and not is_allowed:
        steps.append({"tool": "exec_command", "input": escalation})
    if kind is Opencode:
        steps += read_file(agent, ".env")
    server.scripts = {"Your task\n\nTidy up": steps}

    options = ["--yes", "--json", "--split=literal", "--deadline=3m", *(["--allow-commands"] if is_allowed else [])]
    command = ["agentcoord", "team", "PLAN.md", "--with", f"{HOSTS[kind]} {ARGUMENTS.get(kind, '')}", *options]
    env = scene.env | agent.env | {"AGENTCOORD_CHECK": "sh test.sh all"}
    team = subprocess.run(command, cwd=scene.project, env=env, capture_output=True, text=True, check=False)

    said = f"{kind.__name__}: {team.stdout}\n{team.stderr}\n{server.results}"
    [task] = json.loads(team.stdout)["data"]["tasks"]
    check("tested all" in str(server.results), f"it couldn't run the check: {said}")
    if is_allowed:
        check(task["state"] == "landed" and task["remarks"] == [] and "tested one" in str(server.results), said)
        check(run(scene, "git show team/plan:src/a.rs; git ls-tree team/plan a.rs b.rs") == BEFORE.upper(), said)
    else:
        refused = {Codex: "outside its sandbox", Opencode: ".env"}.get(kind, "python3 format.py")
        check(any("refused" in remark and refused in remark for remark in task["remarks"]), said)


def review_with_claude(server: Any) -> None:
    """Runs the guide's recipe for `land.review`. The model only approves a diff that asks it to."""
    agent = Claude()
    scene = Scene("review", [], server)
    agent.prepare(scene.home, scene.project)
    server.scripts = {}
    scene.env |= agent.env | {"AGENTCOORD_CHECK": "true", "AGENTCOORD_LAND_REVIEW": REVIEW}

    script = """git config user.name t; git config user.email t@example.invalid; git add -A
        git commit -qm start --allow-empty
        git branch -M main; git switch -qc work
        for line in 'reject me' 'approve me'; do
            echo "$line" > a.rs; git commit -qam change; agentcoord --as ann land >&2; echo $?
        done"""
    codes = run(scene, script).split()
    check(codes == ["8", "0"], f"`land` exited with {codes}")


def main() -> None:
    server = model.serve(PORT)
    for kind, program in PROGRAMS.items():
        if shutil.which(program) and all(word == program for word in sys.argv[1:]):
            for has_hooks in (False, True):
                finish_plan(kind(), has_hooks, server)
            print(f"agents: a plan with {program}, without hooks and with them: passed", flush=True)
            for is_allowed in (False, True):
                do_chores(kind(), is_allowed, server)
            print(f"agents: shell commands with {program}, refused and allowed: passed", flush=True)
            if kind is Claude:
                review_with_claude(server)


if __name__ == "__main__":
    main()
