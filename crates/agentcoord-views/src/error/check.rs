//! The error for a check that has failed while `team` was starting, or while its run was being landed.

use std::path::Path;

use agentcoord_check::last_lines;
use agentcoord_system::quote::shell_quote;

use super::CliError;
use crate::exit::Exit;

impl CliError {
    /// Shows the end of the check's output, and then the `notes` that may explain it.
    pub fn check_failed(message: impl Into<String>, log: &Path, notes: &[String]) -> Self {
        let output = last_lines(log).into_iter().map(|line| format!("| {line}"));
        let notes = notes.iter().map(|note| format!("note: {note}"));

        Self::new(Exit::CheckFailed, "CHECK_FAILED", message.into())
            .notes(output.chain(notes).collect())
            .next(
                "read the whole output",
                format!("less {}", shell_quote(&log.to_string_lossy())),
            )
    }

    /// Adds the next steps for a branch that fails the check without anyone's changes.
    pub fn with_broken_base(self, branch: &str) -> Self {
        self.next("after changing a setting, try the check again", "agentcoord try --head")
            .next(
                "if it fails in your own checkout too, commit a repair",
                format!("git switch {}", shell_quote(branch)),
            )
    }
}
