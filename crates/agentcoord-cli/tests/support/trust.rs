//! Approves a repository's settings, or expects a refusal.

use super::terminal::{Said, Terminal};

/// Checks that a command was refused because no person has approved the configuration.
#[track_caller]
pub(crate) fn not_trusted(output: &Said) {
    assert!(
        output.exit == 5 && output.stderr.contains("agentcoord trust"),
        "{} {}",
        output.exit,
        output.stderr
    );
    assert_eq!(output.stdout, "");
}

/// Confirms the prompt of `trust`, and returns what it displayed.
pub(crate) fn approve_settings(terminal: &Terminal) -> String {
    let output = terminal.typing("y", &["trust"]);
    assert_eq!(output.exit, 0, "{}", output.stderr);
    output.stderr
}
