//! Recognizes what any release of `init` has written, so that it can be replaced or removed.

use serde_json::{Map, Value};

use crate::integrations::{HookCall, Integration, JsonHookConfig, ResponseFormat};

/// The line that release 1863788 wrote in git's pre-commit hook.
pub(super) const LEGACY_PRE_COMMIT_LINE: &str =
    "if command -v agentcoord >/dev/null 2>&1; then agentcoord commit --check || [ $? -ne 4 ] || exit 1; fi\n";

/// The tool matchers that it wrote, for any coding agent.
const LEGACY_MATCHERS: [&str; 3] = [
    "Bash|apply_patch",
    "Edit|Write|MultiEdit|NotebookEdit|Bash",
    "^(write_file|replace|run_shell_command)$",
];

/// Returns the command line that it wrote.
fn legacy_command(integration: &Integration) -> String {
    let on_failure = match integration.response_format {
        ResponseFormat::ExitCode => "[ $? -ne 2 ] || exit 2",
        _ => "exit 0",
    };
    let hook = integration.bare_command(HookCall::Standard);

    format!("command -v agentcoord >/dev/null 2>&1 || exit 0; {hook} || {on_failure}")
}

/// Returns whether a command line is exactly one that some release has written.
pub(super) fn is_generated_command(integration: &Integration, command: &str) -> bool {
    let list_forms = |call| {
        [
            integration.bare_command(call),
            integration.installed_command(call),
            integration.sh_command(call),
            integration.polyglot_command(call),
        ]
    };
    let calls = [HookCall::Standard, HookCall::BeforeShell, HookCall::Wake];

    calls.into_iter().flat_map(list_forms).any(|form| form == command) || command == legacy_command(integration)
}

/// Returns whether a hook's settings are today's, or those that an earlier release wrote in their place.
pub(super) fn is_unedited(
    integration: &Integration,
    config: &JsonHookConfig,
    stored: &Map<String, Value>,
    current: &Map<String, Value>,
) -> bool {
    let is_legacy = stored.get("command") == Some(&legacy_command(integration).into());
    // Only `commandWindows` has ever been a bare command.
    let is_wrapped = |line: &str| !line.starts_with("agentcoord ");

    stored
        .keys()
        .chain(current.keys())
        .all(|key| match (key.as_str(), stored.get(key), current.get(key)) {
            (_, old, new) if old == new => true,
            ("command", Some(Value::String(old)), _) => is_generated_command(integration, old) && is_wrapped(old),
            ("commandWindows", None, _) => is_legacy,
            ("matcher", Some(old), _) if is_legacy => LEGACY_MATCHERS.iter().any(|matcher| old == matcher),
            ("matcher", Some(old), Some(new)) => *old == config.match_changing_tools() && new == ".*",
            ("timeout", Some(old), Some(new)) => old == 10 && new == 3,
            ("name" | "statusMessage", Some(old), _) => old == "agentcoord: waiting for its turn",
            _ => false,
        })
}
