//! Recognises the hook entries that an earlier version wrote, which are replaced as a whole when they're upgraded.

use serde_json::Value;

use super::syntax::parse_value;

/// The tool matchers that it wrote, for any coding agent.
const MATCHERS: [&str; 4] = [
    "Bash|apply_patch",
    "Edit|Write|MultiEdit|NotebookEdit|Bash",
    "Write|Delete|Shell",
    "^(write_file|replace|run_shell_command)$",
];

/// The timeouts that it wrote, each in the unit of its coding agent.
const TIMEOUTS: [u64; 3] = [10, 3_700, 10_000];

/// Returns whether an entry with a legacy command has no settings of the user's, which an upgrade would lose.
pub(super) fn is_unedited(entry: &str) -> bool {
    parse_value(entry).is_some_and(|entry| has_only_generated_fields(&entry))
}

fn has_only_generated_fields(entry: &Value) -> bool {
    let mut fields = entry.as_object().into_iter().flatten();

    fields.all(|(key, value)| match key.as_str() {
        "command" | "type" => true,
        "hooks" => value.as_array().into_iter().flatten().all(has_only_generated_fields),
        "matcher" => MATCHERS.iter().any(|matcher| value == matcher),
        "show_output" => value == false,
        "timeout" => TIMEOUTS.iter().any(|timeout| value == timeout),
        _ => false,
    })
}
