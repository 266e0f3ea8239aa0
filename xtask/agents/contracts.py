"""Checks that our hooks match what each installed coding agent offers, and are harmless without AgentCoord.

Every hook event and every tool must either be handled by the files that `init` writes, or be listed here. When an
agent's new version fails this, decide whether its new tool can change files, or its new event can end a turn.
"""

import glob
import json
import mmap
import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from typing import Any

import model
from run import BEFORE, PORT, ROOT, Claude, Codex, Copilot, Gemini, Opencode, Scene, check, read, write

# These events say nothing about files, turns or sessions that the handled ones don't.
IGNORED_EVENTS = {
    Claude: """
        ConfigChange CwdChanged DirectoryAdded Elicitation ElicitationResult FileChanged InstructionsLoaded
        MessageDisplay Notification PermissionDenied PostCompact PostModelSwitch PostToolBatch PreCompact
        PreModelSwitch PreSkillShellCommand Setup TaskCompleted TaskCreated TeammateIdle UserPromptExpansion
        WorktreeCreate WorktreeRemove
    """,
    Codex: "PostCompact PreCompact",
    Gemini: "AfterModel BeforeModel BeforeToolSelection Notification PreCompress",
    Copilot: "errorOccurred notification postResult preCompact preMcpToolCall prePRDescription userPromptTransformed",
}

# These tools don't change the project's files themselves, except where a comment says so.
IGNORED_TOOLS = {
    Claude: """
        Agent CronCreate CronDelete CronList EnterWorktree ExitWorktree ListAgents Read ReportFindings
        ScheduleWakeup SendMessage Skill TaskStop WebFetch WebSearch Workflow
    """,
    # `write_stdin` can type commands into a shell, but Codex calls no hook for it.
    Codex: """
        list_agent_models list_mcp_resource_templates list_mcp_resources read_mcp_resource tool_search view_image
        web_search write_stdin
    """,
    Gemini: """
        activate_skill enter_plan_mode glob google_web_search grep_search invoke_agent list_background_processes
        list_directory read_background_output read_file update_topic web_fetch write_todos
    """,
    Copilot: """
        fetch_copilot_cli_documentation glob grep list_agents list_bash read_agent read_bash session_store_sql
        skill sql stop_bash task view write_agent
    """,
    Opencode: "glob grep read skill task todowrite webfetch",
}

HOOK_FILES = {
    Claude: ".claude/settings.json",
    Codex: ".codex/hooks.json",
    Gemini: ".gemini/settings.json",
    Copilot: ".claude/settings.json",
}

# The names that hooks see, where they differ from those that the model sees or that the agent lists.
ALIASES = {
    Codex: {"exec_command": "Bash"},
    Copilot: {
        "agentStop": "Stop",
        "bash": "Bash",
        "create": "Write",
        "edit": "Edit",
        "userPromptSubmitted": "UserPromptSubmit",
    },
}

PROGRAMS = {Claude: "claude", Codex: "codex", Gemini: "gemini", Copilot: "copilot", Opencode: "opencode"}


def search_files(pattern: str, expression: bytes) -> set[str]:
    """Finds the matches of an expression's group in files that may be too large to read."""
    found = set()
    for path in glob.glob(pattern):
        with open(path, "rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as content:
            found |= {match.decode() for match in re.findall(expression, content)}
    return found


def list_events(agent: Any, scene: Scene) -> set[str]:
    """Lists an agent's hook events. None of them has a command for that."""
    if isinstance(agent, Claude):
        write(scene.file(".claude/settings.local.json"), json.dumps({"hooks": {"Unknown": []}}))
        options = {"cwd": scene.project, "env": scene.env | agent.env, "stdin": subprocess.DEVNULL}
        report = subprocess.run(["claude", "doctor"], capture_output=True, text=True, **options).stdout
        return set(", ".join(re.findall(r"Valid events: (.*)", report)).replace(",", " ").split())
    if isinstance(agent, Codex):
        binary = f"{ROOT}/node_modules/@openai/codex-*/vendor/*/bin/codex"
        schemas = search_files(binary, rb'"title": "([a-z-]+)\.command\.input"')
        return {name.title().replace("-", "") for name in schemas}
    if isinstance(agent, Gemini):
        return search_files(f"{ROOT}/node_modules/@google/gemini-cli/bundle/*.js", rb'HookEventName\d*\["(\w+)"\]')

    [schema] = glob.glob(f"{scene.home}/.cache/copilot/pkg/*/*/schemas/api.schema.json")
    return set(json.loads(read(schema))["definitions"]["HookType"]["enum"])


def list_tools(offered: list[dict[str, Any]]) -> Iterator[str]:
    """Lists the names of the tools in a request to any of the models."""
    for tool in offered:
        if "functionDeclarations" in tool:
            yield from list_tools(tool["functionDeclarations"])
        else:
            yield tool.get("function", tool).get("name") or tool["type"]


def check_complete(agent: Any, noun: str, found: set[str], handled: str, ignored: str) -> None:
    """Fails if something that was found neither matches the `handled` pattern nor is among the `ignored` words."""
    name, aliases = type(agent).__name__, ALIASES.get(type(agent), {})
    known = {one for one in found if re.fullmatch(handled, aliases.get(one, one), re.IGNORECASE)}
    check(known, f"could not list the {noun} of {name}; found {sorted(found)}")

    unknown = found - known - set(ignored.split())
    check(not unknown, f"{name} has {noun} that are neither handled nor ignored: {' '.join(sorted(unknown))}")


def edit_a_file(agent: Any, scene: Scene) -> None:
    """Has an agent edit a file, and checks that neither its user nor its model hears a complaint."""
    steps = agent.edit(scene.file("a.rs"), BEFORE.strip(), "fn work() { first() }") + agent.shell("true")
    scene.finish("task-one", scene.start(agent, "task-one", steps))

    said = read(f"{scene.dir}/task-one.log") + " ".join(scene.server.results["task-one"])
    check("first()" in read(scene.file("a.rs")), f"{type(agent).__name__} could not edit a file: {said}")
    complaints = re.findall(r".*hook.*(?:fail|error|timeout).*|.*not found.*", said, re.IGNORECASE)
    check(not complaints, f"{type(agent).__name__} complained: {complaints}")


def check_events_and_tools(agent: Any, server: Any) -> None:
    kind = type(agent)
    scene = Scene(f"{kind.__name__}-contract", [agent], server)
    # Otherwise Claude Code only offers the most common tools.
    scene.env["ENABLE_TOOL_SEARCH"] = "false"
    edit_a_file(agent, scene)

    if kind is Opencode:
        # Its events are those of its whole server, and plugins pick the ones that they need.
        [names] = re.findall(r"const TOOLS = (.*)", read(scene.file(".opencode/plugins/agentcoord.js")))
        matchers = json.loads(names)
    else:
        hooks = json.loads(read(scene.file(HOOK_FILES[kind])))["hooks"]
        matchers = [entry["matcher"] for entry in hooks.get("PreToolUse") or hooks["BeforeTool"]]
        check_complete(agent, "events", list_events(agent, scene), "|".join(hooks), IGNORED_EVENTS[kind])

    tools = {name for name in list_tools(server.tools["task-one"]) if "agentcoord" not in name}
    check_complete(agent, "tools", tools, "|".join(matchers), IGNORED_TOOLS[kind])


def check_without_agentcoord(agent: Any, server: Any) -> None:
    """A teammate who hasn't installed AgentCoord gets the same hooks."""
    scene = Scene(f"{type(agent).__name__}-missing", [agent], server)
    dirs = scene.env["PATH"].split(":")
    scene.env["PATH"] = ":".join(one for one in dirs if not os.path.exists(f"{one}/agentcoord"))

    edit_a_file(agent, scene)
    check(not os.path.exists(scene.file(".git/agentcoord/changes")), "the hooks found an agentcoord after all")


def main() -> None:
    server = model.serve(PORT)
    for kind, program in PROGRAMS.items():
        if shutil.which(program):
            check_events_and_tools(kind(), server)
            check_without_agentcoord(kind(), server)
            print(f"agents: events and tools of {program}, and its hooks without AgentCoord: passed", flush=True)


if __name__ == "__main__":
    main()
