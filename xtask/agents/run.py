"""Drives real coding agents against a scripted model, in the closed box of box.sh, and checks that they coordinate.

Two agents meet at one file: exactly one edits it, the other is told which agent has it, goes on with another file, and gets
through after the first has ended. In the end nothing is held.

The permission prompts of Claude Code and Codex are answered by a person in another terminal.
"""

import json
import os
import shutil
import subprocess
import sys
import time

import model

PORT = 8787
URL = f"http://127.0.0.1:{PORT}"
PATIENCE = 120
ROOT = os.path.dirname(os.path.abspath(__file__))
BEFORE = "fn work() {}\n"


class Claude:
    """Claude Code."""

    server = "mcp__agentcoord"

    env = {
        "ANTHROPIC_BASE_URL": URL,
        "ANTHROPIC_API_KEY": "test",
        "CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC": "1",
        "DISABLE_AUTOUPDATER": "1",
        "DISABLE_ERROR_REPORTING": "1",
        "DISABLE_TELEMETRY": "1",
    }

    def command(self, prompt):
        return ["claude", "-p", prompt, "--permission-mode", "acceptEdits", "--allowedTools", f"Bash,{self.server}"]

    def asking(self, prompt):
        """Returns the command of a session that may not edit files without permission."""
        return ["claude", "-p", prompt, "--permission-mode", "default"]

    def prepare(self, home, project):
        write(f"{home}/.claude.json", json.dumps({"projects": {project: {"hasTrustDialogAccepted": True}}}))

    def edit(self, file, old, new):
        change = {"file_path": file, "old_string": old, "new_string": new}
        return [{"tool": "Read", "input": {"file_path": file}}, {"tool": "Edit", "input": change}]

    def lock(self, path, intent):
        return [{"tool": f"{self.server}__lock_acquire", "input": {"paths": [path], "intent": intent}}]

    def shell(self, command):
        return [{"tool": "Bash", "input": {"command": command, "description": "Wait", "timeout": PATIENCE * 1000}}]


class PluginOfClaude(Claude):
    """Claude Code in a repository that has no configuration, with the plugin."""

    server = "mcp__plugin_agentcoord_agentcoord"

    def command(self, prompt):
        return super().command(prompt) + ["--plugin-dir", f"{ROOT}/plugin"]


class Codex:
    """Codex."""

    env = {"FAKE_KEY": "test", "TMPDIR": "/var/tmp"}

    def command(self, prompt):
        # The second flag stands for a person who has trusted the hooks in /hooks.
        return ["codex", "exec", "--dangerously-bypass-approvals-and-sandbox", "--dangerously-bypass-hook-trust", prompt]

    def asking(self, prompt):
        """Returns the command of a session that may not edit files without permission."""
        policy = ["--sandbox", "read-only", "-c", 'approval_policy="on-request"']
        return ["codex", "exec", *policy, "--dangerously-bypass-hook-trust", prompt]

    def prepare(self, home, project):
        config = f"""model = "gpt-5.5-codex"
model_provider = "fake"
check_for_update_on_startup = false
[model_providers.fake]
name = "fake"
base_url = "{URL}/v1"
wire_api = "responses"
env_key = "FAKE_KEY"
[analytics]
enabled = false
[projects."{project}"]
trust_level = "trusted"
"""
        write(f"{home}/.codex/config.toml", config)

    def edit(self, file, old, new):
        patch = f"*** Begin Patch\n*** Update File: {os.path.basename(file)}\n@@\n-{old}\n+{new}\n*** End Patch"
        return [{"tool": "apply_patch", "custom": patch}]

    def lock(self, path, intent):
        return [{"namespace": "mcp__agentcoord", "tool": "lock_acquire", "input": {"paths": [path], "intent": intent}}]

    def shell(self, command):
        return [{"tool": "exec_command", "input": {"cmd": command, "yield_time_ms": 30000}}]


class Gemini:
    """Gemini CLI."""

    env = {"GEMINI_API_KEY": "test", "GOOGLE_GEMINI_BASE_URL": URL, "GEMINI_CLI_TRUST_WORKSPACE": "true"}

    def command(self, prompt):
        return ["gemini", "-p", prompt, "--approval-mode", "yolo", "-m", "gemini-2.5-flash"]

    def prepare(self, home, project):
        quiet = {"general": {"enableAutoUpdate": False}, "privacy": {"usageStatisticsEnabled": False}, "telemetry": {"enabled": False}}
        write(f"{home}/.gemini/settings.json", json.dumps(quiet | {"security": {"auth": {"selectedType": "gemini-api-key"}}}))

    def edit(self, file, old, new):
        change = {"file_path": file, "old_string": old, "new_string": new, "instruction": "change it"}
        return [{"tool": "read_file", "input": {"file_path": file}}, {"tool": "replace", "input": change}]

    def lock(self, path, intent):
        return [{"tool": "mcp_agentcoord_lock_acquire", "input": {"paths": [path], "intent": intent}}]

    def shell(self, command):
        return [{"tool": "run_shell_command", "input": {"command": command, "description": "Wait"}}]


class Copilot:
    """Copilot CLI, which runs the hooks of Claude Code's configuration."""

    env = {
        "COPILOT_PROVIDER_BASE_URL": f"{URL}/v1",
        "COPILOT_PROVIDER_API_KEY": "test",
        "COPILOT_MODEL": "fake",
        "COPILOT_OFFLINE": "true",
        "COPILOT_AUTO_UPDATE": "false",
    }

    def command(self, prompt):
        return ["copilot", "-p", prompt, "--allow-all-tools", "--no-color", "--trust-folder"]

    def prepare(self, home, project):
        pass

    def edit(self, file, old, new):
        return [{"tool": "view", "input": {"path": file}}, {"tool": "edit", "input": {"path": file, "old_str": old, "new_str": new}}]

    def lock(self, path, intent):
        return [{"tool": "agentcoord-lock_acquire", "input": {"paths": [path], "intent": intent}}]

    def shell(self, command):
        return [{"tool": "bash", "input": {"command": command, "description": "Wait"}}]


class Opencode:
    """opencode."""

    env = {f"OPENCODE_DISABLE_{what}": "1" for what in ("AUTOUPDATE", "MODELS_FETCH", "LSP_DOWNLOAD", "SHARE")}

    def command(self, prompt):
        return ["opencode", "run", prompt]

    def prepare(self, home, project):
        # Otherwise it waits for npm at its start, as soon as there is a plugin.
        write(f"{home}/.npmrc", "offline=true\n")
        options = {"baseURL": f"{URL}/v1", "apiKey": "test"}
        provider = {"npm": "@ai-sdk/openai-compatible", "options": options, "models": {"fake": {"tool_call": True}}}
        config = {"model": "fake/fake", "small_model": "fake/fake", "enabled_providers": ["fake"], "provider": {"fake": provider}}
        write(f"{home}/.config/opencode/opencode.json", json.dumps(config))

    def edit(self, file, old, new):
        change = {"filePath": file, "oldString": old, "newString": new}
        return [{"tool": "read", "input": {"filePath": file}}, {"tool": "edit", "input": change}]

    def lock(self, path, intent):
        return [{"tool": "agentcoord_lock_acquire", "input": {"paths": [path], "intent": intent}}]

    def shell(self, command):
        return [{"tool": "bash", "input": {"command": command, "description": "Wait"}}]


class Scene:
    """A fresh repository, set up by one command."""

    def __init__(self, name, agents, server, runs=f"{ROOT}/runs"):
        self.dir, self.server = f"{runs}/{name}", server
        shutil.rmtree(self.dir, ignore_errors=True)
        self.project, self.home = f"{self.dir}/project", f"{self.dir}/home"
        self.env = {"PATH": os.environ["PATH"], "HOME": self.home, "LANG": "C.UTF-8", "TERM": "xterm"}
        for file in ("a.rs", "b.rs"):
            write(f"{self.project}/{file}", BEFORE)
        commit = "git init -qb main && git add . && git -c user.name=t -c user.email=t@t commit -qm start"
        subprocess.run(commit, shell=True, cwd=self.project, env=self.env, check=True)
        hosts = [word for agent in agents if type(agent) in HOSTS for word in ("--host", HOSTS[type(agent)])]
        if hosts:
            self.agentcoord("init", "--yes", *hosts)
        for agent in agents:
            agent.prepare(self.home, self.project)
        os.mkfifo(f"{self.project}/.git/go")
        server.scripts, server.results = {}, {}

    def agentcoord(self, *words):
        done = subprocess.run(["agentcoord", "--json", *words], cwd=self.project, env=self.env, capture_output=True, text=True)
        check(done.returncode == 0, f"agentcoord {words}: {done.stderr}")
        return json.loads(done.stdout)["data"]

    def start(self, agent, prompt, steps, asks=False):
        self.server.scripts[prompt] = steps
        log = open(f"{self.dir}/{prompt}.log", "w")
        env = self.env | agent.env
        command = agent.asking(prompt) if asks else agent.command(prompt)
        return subprocess.Popen(command, cwd=self.project, env=env, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def finish(self, prompt, process):
        try:
            code = process.wait(PATIENCE)
        except subprocess.TimeoutExpired:
            process.kill()
            code = "no end"
        check(code == 0, f"{prompt} ended with {code}: {read(f'{self.dir}/{prompt}.log')[-2000:]}")

    def file(self, name):
        return f"{self.project}/{name}"

    def until(self, name, word):
        """Waits until a file contains a word."""
        deadline = time.monotonic() + PATIENCE
        while word not in read(self.file(name)):
            check(time.monotonic() < deadline, f"{name} never had {word}; told: {self.server.results}")
            time.sleep(0.02)

    def asked(self):
        """Waits for an approval that people can answer, and returns its id."""
        deadline = time.monotonic() + PATIENCE
        while not (asked := self.agentcoord("approvals")["items"]):
            check(time.monotonic() < deadline, f"no approval was requested; told: {self.server.results}")
            time.sleep(0.02)
        return asked[0]["id"]

    def go(self):
        """Ends the command that waits at the pipe."""
        with open(self.file(".git/go"), "w") as pipe:
            pipe.write("go\n")

    def check_meeting(self, loser, reason=""):
        """Checks that one agent has edited the file, and that the other was told and has done something else."""
        check("first()" in read(self.file("a.rs")) and "second()" not in read(self.file("a.rs")), read(self.file("a.rs")))
        check("second()" in read(self.file("b.rs")), f"{loser} did not go on; told: {self.server.results.get(loser)}")
        told = " ".join(self.server.results[loser])
        check("a.rs is locked by " in told and reason in told, f"{loser} was told: {told}")

    def check_released(self):
        check(self.agentcoord("locks")["items"] == [], f"still held: {self.agentcoord('locks')}")
        check(self.agentcoord("agents")["items"] == [], f"still here: {self.agentcoord('agents')}")


def meeting(first, second, server):
    """Two agents, one file."""
    scene = Scene(f"{type(first).__name__}-{type(second).__name__}", [first, second], server)
    line, ours = BEFORE.strip(), "fn work() { first() }"
    wait = first.shell("cat .git/go")
    # The tool and the hook act as the same agent, so the edit is not refused, and the other one reads the reason.
    tools = first.lock("a.rs", "rotate the keys")
    one = scene.start(first, "task-one", tools + first.edit(scene.file("a.rs"), line, ours) + wait)
    scene.until("a.rs", "first()")
    theirs = "fn work() { second() }"
    steps = second.edit(scene.file("a.rs"), ours, theirs) + second.edit(scene.file("b.rs"), line, theirs)
    scene.finish("task-two", scene.start(second, "task-two", steps))
    scene.check_meeting("task-two", '("rotate the keys")')
    scene.go()
    scene.finish("task-one", one)
    scene.check_released()
    scene.finish("task-three", scene.start(second, "task-three", second.edit(scene.file("a.rs"), ours, theirs)))
    check("second()" in read(scene.file("a.rs")), f"the file is free: {server.results.get('task-three')}")
    scene.check_released()


def subagents(server):
    """Two subagents of one session, one file."""
    claude = Claude()
    scene = Scene("subagents", [claude], server)
    line, ours, theirs = BEFORE.strip(), "fn work() { first() }", "fn work() { second() }"
    agent = {"description": "Work", "subagent_type": "general-purpose", "run_in_background": False}
    both = [{"tool": "Agent", "input": agent | {"prompt": prompt}} for prompt in ("part-one", "part-two")]
    server.scripts["part-one"] = claude.edit(scene.file("a.rs"), line, ours) + claude.shell("cat .git/go")
    wait = claude.shell("until grep -q first a.rs; do sleep 0.05; done")
    edits = claude.edit(scene.file("a.rs"), ours, theirs) + claude.edit(scene.file("b.rs"), line, theirs)
    server.scripts["part-two"] = wait + edits
    main = scene.start(claude, "whole-task", [both])
    scene.until("b.rs", "second()")
    scene.go()
    scene.finish("whole-task", main)
    scene.check_meeting("part-two")
    scene.check_released()


def prompts(agent, server):
    """A person answers the permission prompts of one agent, first with no, then with yes."""
    scene = Scene(f"{type(agent).__name__}-prompts", [agent], server)
    write(f"{scene.home}/.config/agentcoord/config.toml", '[hooks]\npermission_prompts = "1h"\n')
    edit = agent.edit(scene.file("a.rs"), BEFORE.strip(), "fn work() { first() }")
    for prompt, answer in {"task-one": ["reject", "-m", "not on a Friday"], "task-two": ["approve"]}.items():
        check(read(scene.file("a.rs")) == BEFORE, "the file was edited without permission")
        process = scene.start(agent, prompt, edit, asks=True)
        scene.agentcoord(*answer, "--by", "ada", scene.asked())
        scene.finish(prompt, process)
    told = server.results["task-one"]
    check("ada refused this: not on a Friday" in " ".join(told), f"the agent was told: {told}")
    check("first()" in read(scene.file("a.rs")), f"a yes allows the edit; told: {server.results['task-two']}")
    scene.check_released()


def allow_rules(server):
    """After `init`, Claude Code needs no permission to coordinate, even in a new worktree, but does to get a command run."""
    agent = Claude()
    scene = Scene("allow-rules", [agent], server)
    commit = "git add -A && git -c user.name=t -c user.email=t@t commit -qm setup && git worktree add -q ../other"
    subprocess.run(commit, shell=True, cwd=scene.project, env=scene.env, check=True)

    for prompt, directory in (("task-one", scene.project), ("task-two", f"{scene.dir}/other")):
        scene.project = directory
        task = scene.agentcoord("tasks", "add", "Paint")["task"]["id"]
        calls = {
            "task_claim": {},
            "board_post": {"message": "Painting"},
            "task_update": {"task": task, "action": "done"},
            "task_create": {"title": "Deploy"},
            "land": {},
        }
        steps = [{"tool": f"{agent.server}__{name}", "input": arguments} for name, arguments in calls.items()]
        scene.finish(prompt, scene.start(agent, prompt, steps, asks=True))

        told = " ".join(server.results[prompt])
        denied = [name for name in calls if f"permissions to use {agent.server}__{name}," in told]
        check(denied == ["task_create", "land"], f"{denied} needed permission in {directory}; told: {told}")
        check(scene.agentcoord("tasks", "show", task)["task"]["status"] == "completed", f"told: {told}")


def refused(agent, steps, server, held="a.rs", **env):
    """A person holds a file, and a tool that names it in a way of its own does not change it."""
    scene = Scene(f"{type(agent).__name__}-refused", [agent], server)
    for file in ("src/a.rs", held):
        write(scene.file(file), BEFORE)
    scene.agentcoord("--as", "heron", "locks", "acquire", held, "-m", "rotate the keys")
    agent.env = agent.env | env
    scene.finish("task-one", scene.start(agent, "task-one", steps(scene)))
    told = " ".join(server.results["task-one"])
    check(read(scene.file(held)) == BEFORE, f"{held} was changed; told: {told}")
    check(f"{held} is locked by heron" in told, f"told: {told}")


def failing_command(server):
    """A command that fails has changed a held file: the holder is told."""
    claude = Claude()
    scene = Scene("failing-command", [claude], server)
    scene.agentcoord("--as", "heron", "locks", "acquire", "a.rs")
    change = "python3 -c \"open('a.rs', 'a').write('// changed')\"; exit 3"
    scene.finish("task-one", scene.start(claude, "task-one", claude.shell(change) + claude.shell("true")))
    told = json.dumps(scene.agentcoord("--as", "heron", "board", "read"))
    check("a.rs, which you hold, was changed while another agent's shell command" in told, f"heron reads: {told}")


def turns(agents, server, first=None):
    """Each agent runs a build at the same time. Never two run together, and each command stays as the agent has typed it."""
    scene = Scene("turns", agents, server)
    write(scene.file(".git/make"), '#!/bin/sh\necho "begin $1" >> .git/ran\nsleep 1\necho "end $1" >> .git/ran\n')
    os.chmod(scene.file(".git/make"), 0o755)
    write(scene.file(".git/ran"), "")
    prompts = [f"task-{number}" for number, _ in enumerate(agents)]
    sessions = []
    for agent, prompt in zip(agents, prompts):
        steps = agent.shell(f"./.git/make {prompt}")
        if first == "background" and not sessions:
            # The tool answers at once, long before the build has ended.
            steps[0]["input"]["run_in_background"] = True
            steps += agent.shell("sleep 3")
        sessions.append(scene.start(agent, prompt, steps))
        if first:
            scene.until(".git/ran", "begin")
        if first == "killed" and len(sessions) == 1:
            # Its command runs on.
            sessions[0].kill()
            sessions[0].wait()
    for prompt, session in list(zip(prompts, sessions))[first == "killed" :]:
        scene.finish(prompt, session)
    ran = read(scene.file(".git/ran")).splitlines()
    one_by_one = all(end == begin.replace("begin", "end") for begin, end in zip(ran[::2], ran[1::2]))
    check(one_by_one and len(ran) == 2 * len(agents), f"they ran like this: {ran}; told: {server.results}")


def family(agent, delegate, server):
    """An agent and its subagent edit the files of each other, one after the other."""
    scene = Scene(f"{type(agent).__name__}-family", [agent], server)
    first, second, third = (f"fn work() {{ {name}() }}" for name in ("first", "second", "third"))
    a, b = scene.file("a.rs"), scene.file("b.rs")
    server.scripts["part-one"] = agent.edit(a, first, second) + agent.edit(b, BEFORE.strip(), second)
    steps = agent.edit(a, BEFORE.strip(), first) + [delegate("part-one")] + agent.edit(b, second, third)
    scene.finish("task-one", scene.start(agent, "task-one", steps))
    check("second()" in read(a) and "third()" in read(b), f"told: {server.results}")
    scene.check_released()


def check(holds, otherwise):
    if not holds:
        sys.exit(f"agents: {otherwise}")


def read(path):
    with open(path) as file:
        return file.read()


def write(path, text):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "w") as file:
        file.write(text)


def patch(_):
    """Returns an edit as models of GPT make it."""
    text = f"*** Begin Patch\n*** Update File: a.rs\n@@\n-{BEFORE.strip()}\n+fn work() {{ first() }}\n*** End Patch"
    return [{"tool": "apply_patch", "input": {"input": text}}]


def inside(tool, directory):
    """Returns a shell command that runs in a directory of its own."""
    return lambda _: [{"tool": tool, "input": {"command": "echo x > a.rs", "description": "x", directory: "src"}}]


def loosely(tool, path):
    """Returns an edit with a path that Gemini CLI corrects."""
    change = {"old_string": BEFORE.strip(), "new_string": "x", "instruction": "x"} if tool == "replace" else {"content": "x"}
    return lambda _: [{"tool": tool, "input": {"file_path": path, **change}}]


def delegate(kind, field, mode=None):
    """Returns how an agent gives a part of its task to a subagent."""
    extra = {"name": "helper", "mode": mode} if mode else {}
    return lambda prompt: {"tool": "task", "input": {"description": "Work", "prompt": prompt, field: kind} | extra}


HOSTS = {Claude: "claude-code", Codex: "codex", Gemini: "gemini", Copilot: "copilot", Opencode: "opencode"}


def missing():
    """Returns the programs that are not installed: those of `cargo xtask agents --all`."""
    programs = {"gemini": "Gemini CLI", "copilot": "Copilot CLI", "opencode": "opencode"}
    return [name for program, name in programs.items() if shutil.which(program) is None]


def main():
    server = model.serve(PORT)
    cases = {
        "Claude Code, then Codex": lambda: meeting(Claude(), Codex(), server),
        "Codex, then Claude Code": lambda: meeting(Codex(), Claude(), server),
        "two subagents of Claude Code": lambda: subagents(server),
        "two times the plugin of Claude Code": lambda: meeting(PluginOfClaude(), PluginOfClaude(), server),
        "permission prompts of Claude Code": lambda: prompts(Claude(), server),
        "allow rules of Claude Code": lambda: allow_rules(server),
        "permission prompts of Codex": lambda: prompts(Codex(), server),
        "a failing command of Claude Code": lambda: failing_command(server),
        "builds of Claude Code and Codex": lambda: turns([Claude(), Codex()], server),
        "a build of Claude Code in the background, and one of Codex": lambda: turns(
            [Claude(), Codex()], server, "background"
        ),
        "a build that outlives Claude Code, and one of Codex": lambda: turns([Claude(), Codex()], server, "killed"),
        "builds of Claude Code, Codex, Gemini CLI, Copilot CLI and opencode": lambda: turns(
            [Claude(), Codex(), Gemini(), Copilot(), Opencode()], server
        ),
        "a patch of Copilot CLI": lambda: refused(Copilot(), patch, server, COPILOT_MODEL="gpt-5.5-codex"),
        "a directory of Gemini CLI": lambda: refused(Gemini(), inside("run_shell_command", "dir_path"), server, "src/a.rs"),
        "a short path of Gemini CLI": lambda: refused(Gemini(), loosely("replace", "c.rs"), server, "src/c.rs"),
        "an @ path of Gemini CLI": lambda: refused(Gemini(), loosely("write_file", "@src/c.rs"), server, "src/c.rs"),
        "a directory of opencode": lambda: refused(Opencode(), inside("bash", "workdir"), server, "src/a.rs"),
        "a subagent of Copilot CLI": lambda: family(Copilot(), delegate("general-purpose", "agent_type", "sync"), server),
        "a subagent of opencode": lambda: family(Opencode(), delegate("general", "subagent_type"), server),
        "Gemini CLI, then Claude Code": lambda: meeting(Gemini(), Claude(), server),
        "Claude Code, then Gemini CLI": lambda: meeting(Claude(), Gemini(), server),
        "Copilot CLI, then Codex": lambda: meeting(Copilot(), Codex(), server),
        "Codex, then Copilot CLI": lambda: meeting(Codex(), Copilot(), server),
        "opencode, then Claude Code": lambda: meeting(Opencode(), Claude(), server),
        "Claude Code, then opencode": lambda: meeting(Claude(), Opencode(), server),
    }
    cases = {name: case for name, case in cases.items() if all(word not in name for word in missing())}
    # Words on the command line choose some cases.
    cases = {name: case for name, case in cases.items() if all(word in name for word in sys.argv[1:])}
    for name, case in cases.items():
        began = time.monotonic()
        case()
        print(f"agents: {name}: passed ({time.monotonic() - began:.0f} s)", flush=True)


if __name__ == "__main__":
    main()
