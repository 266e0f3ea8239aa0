//! The record of cleanup tasks, which follow each ending without completion.

use serde::{Deserialize, Serialize};

use super::TaskStatus;

/// The ending that a cleanup task was created for. The task itself may have been retried since.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TaskEnding {
    /// The task's full ID, which its payload is stored under.
    pub(crate) id: String,
    /// `Failed`, `Dead` or `Cancelled`.
    pub status: TaskStatus,
    /// The task's error.
    pub reason: String,
    /// The task's group, which may be waiting for the cleanup.
    pub(crate) group: Option<String>,
}
