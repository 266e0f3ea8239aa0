//! How far a task has come, as far as an import cares.

use agentcoord::core::record::TaskRecord;
use agentcoord::core::task::TaskStatus;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    /// No agent has it.
    Queued,
    Claimed,
    Completed,
    /// An import cancelled it, because its item can't be worked on for now.
    Suspended,
    /// It failed, or someone else cancelled it.
    Abandoned,
}

impl Progress {
    pub(crate) fn from_record(task: &TaskRecord) -> Self {
        match task.status {
            TaskStatus::Blocked | TaskStatus::Scheduled | TaskStatus::Pending => Self::Queued,
            TaskStatus::Claimed | TaskStatus::InProgress => Self::Claimed,
            TaskStatus::Completed => Self::Completed,
            TaskStatus::Cancelled if task.facts().is_suspended() => Self::Suspended,
            TaskStatus::Cancelled | TaskStatus::Failed | TaskStatus::Dead => Self::Abandoned,
        }
    }
}
