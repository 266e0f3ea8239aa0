//! Variables of the environment: their values, and whether they mark a shell as an agent's.

/// Variables that mark a shell as an agent's: those of AgentCoord, those that coding agents set for their commands, and
/// one that several coding agents share.
///
/// `CLAUDECODE` and other variables of editors' terminals do not count, because people type there. Some agents, such as
/// Aider, set no variable.
pub(crate) const MARKERS: &[&str] = &[
    "AGENTCOORD_AGENT",
    "AGENTCOORD_SESSION",
    "AI_AGENT",
    "AMP_CURRENT_THREAD_ID",
    "ANTIGRAVITY_AGENT",
    "AUGMENT_AGENT",
    // Claude Code sets it only for processes that its tools and hooks start.
    "CLAUDE_CODE_CHILD_SESSION",
    "CLINE_ACTIVE",
    // Codex sets the first only in its sandbox, the second for every command.
    "CODEX_SANDBOX",
    "CODEX_THREAD_ID",
    "COPILOT_AGENT",
    "COPILOT_CLI",
    "CURSOR_AGENT",
    "GEMINI_CLI",
    "GOOSE_TERMINAL",
    "OPENCODE",
];

pub(crate) fn is_agents_shell() -> bool {
    MARKERS.iter().any(|name| variable(name).is_some())
}

/// Returns the value of a variable; empty counts as unset.
pub(crate) fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}
