//! How subtasks and approvals point back to the saved step that created them.

use super::TaskFacts;

/// The saved step that created an approval or a subtask.
///
/// It's stored in place of an idempotency key, which every release preserves. The rules therefore know whom to wake
/// without a lookup, and other tasks pay nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Origin<'a> {
    /// The short ID of the step's task.
    pub task: &'a str,
    /// The step's name.
    pub step: &'a str,
}

impl<'a> Origin<'a> {
    /// Reads the `key` field of a task or an approval. Returns `None` if no step created it.
    #[must_use]
    pub fn from_key(key: Option<&'a str>) -> Option<Self> {
        let (task, step) = key?.strip_prefix("saved-step/")?.split_once('/')?;
        Some(Self { task, step })
    }

    /// The inverse of [`Origin::from_key`].
    #[must_use]
    pub fn to_key(self) -> String {
        format!("saved-step/{}/{}", self.task, self.step)
    }
}

#[doc(hidden)]
impl<'a> TaskFacts<'a> {
    /// Returns the task and the step that created this one, if it's a subtask.
    #[must_use]
    pub fn origin(self) -> Option<Origin<'a>> {
        Origin::from_key(self.task.key.as_deref())
    }
}
