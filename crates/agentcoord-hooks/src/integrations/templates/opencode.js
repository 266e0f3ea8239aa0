// Calls AgentCoord before and after each tool that can change files. `agentcoord init` writes and removes this file.
import { spawn, spawnSync } from "node:child_process";

const TOOLS = ["apply_patch", "bash", "edit", "write"];
// The commands of the hook. The second one is for shell commands, which may wait for their turn.
const WINDOWS = process.platform === "win32";
const CALL = WINDOWS
  ? "$BARE"
  : "$CALL";
const TURN = WINDOWS
  ? "$BARE shell"
  : "$TURN";
const EVENTS = {
  "session.created": "SessionStart",
  "session.idle": "Stop",
  "session.deleted": "SessionEnd",
};

// Resolves to the answer. A hook that is missing or fails has none, and never stops a tool.
const ask = (event, command = CALL) =>
  new Promise((resolve) => {
    let text = "";
    const hook = spawn(command, {
      shell: true,
      stdio: ["pipe", "pipe", "ignore"],
    });
    hook.on("error", () => resolve({}));
    hook.stdin.on("error", () => {});
    hook.stdout.on("data", (part) => (text += part));
    hook.on("close", () => {
      try {
        resolve(JSON.parse(text).hookSpecificOutput ?? {});
      } catch {
        resolve({});
      }
    });
    hook.stdin.end(JSON.stringify(event));
  });

export const AgentCoord = async ({ directory }) => {
  const sessions = new Set();
  // Sessions of subagents, and those that have started them.
  const parents = new Map();
  const agentOf = (session) =>
    parents.has(session) ? agentOf(parents.get(session)) : session;
  const event = (name, session) => {
    const agent = agentOf(session);
    if (agent === session)
      return { hook_event_name: name, session_id: agent, cwd: directory };
    // A subagent has done its work when it is idle.
    return {
      hook_event_name: name === "Stop" ? "SubagentStop" : name,
      session_id: agent,
      agent_id: session,
      cwd: directory,
    };
  };
  const tell = (name, session, tool, input, call, command) => {
    sessions.add(session);
    return ask(
      {
        ...event(name, session),
        tool_name: tool,
        tool_input: input,
        tool_use_id: call,
      },
      command,
    );
  };
  process.on("exit", () => {
    for (const session of sessions) {
      spawnSync(CALL, {
        shell: true,
        input: JSON.stringify(event("SessionEnd", session)),
      });
    }
  });
  return {
    event: async ({ event }) => {
      if (!EVENTS[event.type]) return;
      const { sessionID, info } = event.properties ?? {};
      const session = sessionID ?? info?.id;
      if (info?.parentID) parents.set(session, info.parentID);
      if (session) await tell(EVENTS[event.type], session);
    },
    "tool.execute.before": async ({ tool, sessionID, callID }, { args }) => {
      if (!TOOLS.includes(tool)) return;
      const answer = await tell(
        "PreToolUse",
        sessionID,
        tool,
        args,
        callID,
        tool === "bash" ? TURN : CALL,
      );
      if (answer.permissionDecision === "deny")
        throw new Error(answer.permissionDecisionReason);
    },
    "tool.execute.after": async ({ tool, sessionID, callID, args }, output) => {
      if (!TOOLS.includes(tool)) return;
      const answer = await tell("PostToolUse", sessionID, tool, args, callID);
      if (answer.additionalContext)
        output.output += `\n\n${answer.additionalContext}`;
    },
    "shell.env": async ({ sessionID }, { env }) => {
      if (sessionID) env.OPENCODE_SESSION_ID = agentOf(sessionID);
    },
  };
};
