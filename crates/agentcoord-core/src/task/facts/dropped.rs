//! The two tasks that a team leaves in the queue when it drops finished work.
//!
//! A completed task can't be cancelled. So it's renamed, and a cancelled copy stands in for it.

use super::{TaskFacts, is_id};
use crate::task::status::TaskStatus;

/// What people see as the state of either task.
pub const WORD: &str = "dropped";
/// What the completed task's title starts with.
pub const TITLE_PREFIX: &str = "Dropped: ";

/// Writes the reason for cancelling the stand-in of the task with this short ID.
#[must_use]
pub fn write_reason(key: &str) -> String {
    format!("the work of {key} was dropped")
}

/// Returns the short ID that [`write_reason`] was given, if a text ends with that reason.
#[must_use]
pub fn parse_reason(text: &str) -> Option<&str> {
    let (_, key) = text.strip_suffix(" was dropped")?.rsplit_once("the work of ")?;
    is_id(key).then_some(key)
}

impl<'a> TaskFacts<'a> {
    /// Returns whether a team has dropped the task's work, or it [stands in](Self::stands_in_for) for such a task.
    #[must_use]
    pub fn is_dropped(self) -> bool {
        match self.task.status {
            // A task that still has its target is still in the run, whatever the plan calls it.
            TaskStatus::Completed => self.has_dropped_title() && self.is_part_of_run() && self.target().is_none(),
            _ => self.stands_in_for().is_some(),
        }
    }

    /// Returns the short ID of the dropped task that this is a cancelled copy of.
    #[must_use]
    pub fn stands_in_for(self) -> Option<&'a str> {
        match self.task.status {
            TaskStatus::Cancelled => parse_reason(self.task.error.as_deref()?),
            _ => None,
        }
    }

    pub(super) fn has_dropped_title(self) -> bool {
        self.task.title.starts_with(TITLE_PREFIX)
    }
}
