//! The exit codes and next steps for errors from restoring saved work.

use agentcoord_snapshots::SnapshotError;

use super::CliError;
use crate::exit::Exit;

impl From<SnapshotError> for CliError {
    fn from(error: SnapshotError) -> Self {
        let message = error.to_string();
        let not_found = Self::new(Exit::NotFound, "NOT_FOUND", &message);

        match error {
            SnapshotError::Git(error) => error.into(),
            SnapshotError::NoSuchChange(_) => not_found
                .next("list the work that has vanished", "agentcoord restore")
                .next("list every version of a file", "agentcoord restore --history PATH"),
            SnapshotError::NoSuchFile { id, .. } => {
                not_found.next("see its files", format!("agentcoord restore {id} --diff"))
            }
            SnapshotError::Busy | SnapshotError::ChangedMeanwhile(_) | SnapshotError::IgnoredConflict(_) => {
                Self::new(Exit::Failed, "FAILED", message).retryable()
            }
            SnapshotError::Io { .. } | SnapshotError::Damaged(_) => Self::new(Exit::Failed, "FAILED", message),
        }
    }
}
