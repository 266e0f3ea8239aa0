//! The record of cleanup tasks, which follow each ending without completion, and of the tasks that are parked instead.

use serde::{Deserialize, Serialize};

use super::TaskStatus;
use crate::time::WallMs;

/// The ending that a cleanup task was created for. The task itself may have been retried since.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TaskEnding {
    /// The task's short ID.
    pub(crate) task: String,
    /// `Failed`, `Dead` or `Cancelled`.
    pub status: TaskStatus,
    /// The task's error.
    #[serde(default)]
    pub reason: String,
    /// The task's group, which may be waiting for the cleanup.
    pub(crate) group: Option<String>,
    /// The ID that the task's handler saw, unless that was its short ID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renewed_id: Option<String>,
}

/// A task that's waiting for a person, because a replay has refused one of its calls.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ParkedTask {
    /// Its short ID.
    pub id: String,
    /// Its first tag.
    pub tag: Option<String>,
    /// Why the call was refused.
    pub reason: String,
    /// When that happened.
    pub since: WallMs,
    /// The group that it's blocking, if that group runs its tasks in order.
    pub group: Option<String>,
    /// The task whose subtask it is.
    pub parent: Option<String>,
    /// The rerun that's queued behind it.
    pub successor: Option<String>,
}
