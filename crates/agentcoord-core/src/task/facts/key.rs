//! Tells a user's idempotency key from the facts that are stored in its place.

use super::{TaskFacts, import};

impl<'a> TaskFacts<'a> {
    /// Returns the idempotency key that the task's creator chose. Subtasks, cleanups and a plan's tasks have none.
    #[must_use]
    pub fn own_key(self) -> Option<&'a str> {
        let key = self.task.key.as_deref()?;
        let is_ours = self.origin().is_some() || self.cleanup_of().is_some() || key.starts_with(import::KEY_PREFIX);
        if is_ours || self.is_part_of_run() {
            None
        } else {
            Some(key)
        }
    }
}
