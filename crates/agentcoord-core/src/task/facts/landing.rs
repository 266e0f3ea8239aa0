//! Where a task's work has to land, and whether it's on its way there.

use super::TaskFacts;
use crate::task::TaskReason;

const TARGET_PREFIX: &str = "onto:";

/// Returns the tag that makes a task land on a branch, whoever works on it.
#[must_use]
pub fn target_tag(branch: &str) -> String {
    format!("{TARGET_PREFIX}{branch}")
}

/// Returns whether a tag names a target.
#[must_use]
pub fn is_target_tag(tag: &str) -> bool {
    tag.starts_with(TARGET_PREFIX)
}

/// Writes the note of a task that the merge queue holds.
#[must_use]
pub fn write_landing_note(branch: &str, target: &str) -> String {
    format!("{branch} is in the merge queue for {target}")
}

#[doc(hidden)]
impl<'a> TaskFacts<'a> {
    /// Returns the branch that the task has to land on, if it names one.
    #[must_use]
    pub fn target(self) -> Option<&'a str> {
        self.tag_values(TARGET_PREFIX).next()
    }

    /// Returns whether the task's branch is in the merge queue.
    #[must_use]
    pub fn is_landing(self) -> bool {
        self.reason() == TaskReason::Landing
    }
}
