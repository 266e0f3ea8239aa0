//! The two tasks that a team leaves in the queue when it drops finished work.
//!
//! A completed task can't be cancelled. So it's renamed, and a cancelled copy stands in for it.

use super::TaskFacts;
use crate::task::TaskReason;

/// What people see as the state of either task.
pub const WORD: &str = "dropped";
/// What the completed task's title starts with.
pub const TITLE_PREFIX: &str = "Dropped: ";

/// Writes the reason for cancelling the stand-in of the task with this short ID.
#[must_use]
pub fn write_reason(key: &str) -> String {
    format!("the work of {key} was dropped")
}

#[doc(hidden)]
impl TaskFacts<'_> {
    /// Returns whether a team has dropped the task's work, or it [stands in](Self::stands_in_for) for such a task.
    #[must_use]
    pub fn is_dropped(self) -> bool {
        matches!(self.reason(), TaskReason::Dropped | TaskReason::StandsInFor(_))
    }

    /// Returns the short ID of the dropped task that this is a cancelled copy of.
    #[must_use]
    pub fn stands_in_for(self) -> Option<String> {
        match self.reason() {
            TaskReason::StandsInFor(key) => Some(key),
            _ => None,
        }
    }
}
