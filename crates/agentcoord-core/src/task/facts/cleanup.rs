//! How a cleanup task points back to its task, and stays away from workers that haven't asked for it.
//!
//! `lua/cleanups.lua` has the same texts.

use super::TaskFacts;

const KEY_PREFIX: &str = "cleanup-of/";

/// What the tag of every cleanup task ends with.
pub const CLEANUP_SUFFIX: &str = ".cleanup";

/// What every cleanup task requires. A claim has this capability if it names a cleanup's tag, and since a cleanup task
/// has no other tag of its own, only the claims that name its own can get it.
pub(crate) const CLEANUP_CAPABILITY: &str = "agentcoord:cleanup";

/// Returns what a task's cleanup has in place of an idempotency key.
pub(crate) fn cleanup_key(task: &str) -> String {
    format!("{KEY_PREFIX}{task}")
}

/// Returns the short ID that [`cleanup_key`] was given, if a task with this key and these requirements is a cleanup.
pub(super) fn parse_cleanup_key<'a>(key: Option<&'a str>, requires: &[String]) -> Option<&'a str> {
    let task = key?.strip_prefix(KEY_PREFIX)?;
    (requires == [CLEANUP_CAPABILITY]).then_some(task)
}

/// Returns whether a claim for these tags has [`CLEANUP_CAPABILITY`].
pub(crate) fn names_a_cleanup(tags: &[String]) -> bool {
    tags.iter().any(|tag| tag.ends_with(CLEANUP_SUFFIX))
}

#[doc(hidden)]
impl<'a> TaskFacts<'a> {
    /// Returns the short ID of the task that this one cleans up after, if it's a cleanup task.
    #[must_use]
    pub fn cleanup_of(self) -> Option<&'a str> {
        parse_cleanup_key(self.task.key.as_deref(), &self.task.requires)
    }
}
