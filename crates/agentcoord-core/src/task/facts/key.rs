//! Tells a user's idempotency key from the facts that are stored in its place.

use super::cleanup::parse_cleanup_key;
use super::{Origin, TaskFacts};
use crate::error::{Error, Result};

/// Refuses a user's key if it would give a task or an approval a parent, or make a task a cleanup.
pub(crate) fn check_own_key(key: Option<&str>, requires: &[String]) -> Result<()> {
    let allowed = if Origin::from_key(key).is_some() {
        "a key that doesn't start with `saved-step/`, which marks what a workflow has created"
    } else if parse_cleanup_key(key, requires).is_some() {
        "a key that doesn't start with `cleanup-of/`, which marks a cleanup"
    } else {
        return Ok(());
    };
    Err(Error::invalid("key", key.unwrap_or_default(), allowed))
}

#[doc(hidden)]
impl<'a> TaskFacts<'a> {
    /// Returns the idempotency key that the task's creator chose. Subtasks, cleanups and a plan's tasks have none.
    #[must_use]
    pub fn own_key(self) -> Option<&'a str> {
        let key = self.task.key.as_deref()?;
        let is_ours = self.origin().is_some() || self.cleanup_of().is_some() || self.has_generated_key();
        if is_ours || self.is_part_of_run() {
            None
        } else {
            Some(key)
        }
    }
}
