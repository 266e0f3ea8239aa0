//! How subtasks and approvals point back to the saved step that created them.

use super::TaskFacts;

/// The saved step that created an approval or a subtask.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Origin<'a> {
    /// The short ID of the step's task.
    pub task: &'a str,
    /// The step's name.
    pub step: &'a str,
}

#[doc(hidden)]
impl<'a> TaskFacts<'a> {
    /// Returns the task and the step that created this one, if it's a subtask.
    #[must_use]
    pub fn origin(self) -> Option<Origin<'a>> {
        Some(Origin {
            task: self.task.parent.as_ref()?,
            step: self.task.parent_step.as_ref()?,
        })
    }
}
