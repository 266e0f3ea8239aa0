//! The records of cleanup tasks, which follow each ending without completion.

use serde::{Deserialize, Serialize};

use super::TaskStatus;

/// The options that a task still needs after it has been created, and what has come of them. Most tasks have none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeptOptions {
    /// The tag of its cleanup tasks.
    pub(crate) cleanup: Option<String>,
    /// The short ID of the latest one.
    pub(crate) last_cleanup: Option<String>,
    /// The token of the claim that was cancelled, if that cleanup was delayed so that its run could stop.
    pub(crate) stopping: Option<u64>,
    pub(crate) trace_context: Option<String>,
}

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
