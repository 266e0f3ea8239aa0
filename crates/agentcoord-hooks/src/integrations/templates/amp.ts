// @i-know-the-amp-plugin-api-is-wip-and-very-experimental-right-now
// Calls AgentCoord before and after each tool that changes files. `agentcoord init` writes and removes this file.
import { spawnSync } from "node:child_process";

const CALL =
  process.platform === "win32"
    ? "$BARE"
    : "$CALL";

export default function (amp: any) {
  const root = amp.system.workspaceRoot
    ? amp.helpers.filePathFromURI(amp.system.workspaceRoot)
    : process.cwd();

  // Returns the answer. A hook that is missing or fails has none, and never stops a tool.
  const ask = (name: string, event: any) => {
    const files = amp.helpers
      .filesModifiedByToolCall(event)
      ?.map(amp.helpers.filePathFromURI);
    const shell = amp.helpers.shellCommandFromToolCall(event);
    if (!files && !shell) return {};
    const tool = files
      ? { tool_name: "edit", tool_input: { files } }
      : { tool_name: "shell", tool_input: shell };
    const input = JSON.stringify({
      hook_event_name: name,
      session_id: event.thread.id,
      cwd: shell?.dir ?? root,
      ...tool,
    });
    try {
      return (
        JSON.parse(
          spawnSync(CALL, { shell: true, input, encoding: "utf8" }).stdout,
        ).hookSpecificOutput ?? {}
      );
    } catch {
      return {};
    }
  };

  amp.on("tool.call", async (event: any) => {
    const answer = ask("PreToolUse", event);
    if (answer.permissionDecision !== "deny") return { action: "allow" };
    return {
      action: "reject-and-continue",
      message: answer.permissionDecisionReason,
    };
  });
  amp.on("tool.result", async (event: any) => {
    ask("PostToolUse", event);
  });
}
