//! Decides whether an agent can be woken once it has ended its turn.

use std::path::Path;

use agentcoord_caller::Invocation;

use crate::event::Event;
use crate::integrations::HookCall;

/// Whether the event comes from the main agent of an interactive Claude Code, whose person has turned waking on.
///
/// Anything else may wait for the waiter to exit, including `claude -p` and the coding agents that borrow its hooks.
pub(crate) fn allows_waking(event: &Event, invocation: &Invocation) -> bool {
    // Claude Code sets both afresh, even if it has inherited them.
    let has_value = |name, value| invocation.environment().variable(name).as_deref() == Some(value);
    let is_interactive = has_value("CLAUDE_CODE_ENTRYPOINT", "cli") && has_value("CLAUDE_CODE_SESSION_ATTENDED", "1");

    invocation.settings().wake_period().is_some()
        && event.sender == "claude"
        && event.subagent.is_none()
        && is_interactive
        && !invocation.is_in_team()
}

/// Whether the session's hooks include the waiter, which earlier versions didn't install.
pub(super) fn has_waiter_hook(event: &Event, invocation: &Invocation) -> bool {
    let command = event.integration.bare_command(HookCall::Wake);
    let sources = [
        ("CLAUDE_PROJECT_DIR", event.integration.hooks.main_file()),
        ("CLAUDE_PLUGIN_ROOT", "hooks/hooks.json"),
    ];

    sources
        .into_iter()
        .filter_map(|(variable, file)| Some(Path::new(&invocation.environment().variable(variable)?).join(file)))
        .any(|file| std::fs::read_to_string(file).is_ok_and(|text| text.contains(&command)))
}
