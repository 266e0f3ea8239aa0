//! How a cleanup task points back to its task, and stays away from workers that haven't asked for it.
//!
//! `lua/cleanups.lua` has the same texts.

use super::TaskFacts;

/// What the tag of every cleanup task ends with.
pub const CLEANUP_SUFFIX: &str = ".cleanup";

/// What every cleanup task requires. A claim has this capability if it names a cleanup's tag, and since a cleanup task
/// has no other tag of its own, only the claims that name its own can get it.
pub(crate) const CLEANUP_CAPABILITY: &str = "agentcoord:cleanup";

/// Returns whether a claim for these tags has [`CLEANUP_CAPABILITY`].
pub(crate) fn names_a_cleanup(tags: &[String]) -> bool {
    tags.iter().any(|tag| tag.ends_with(CLEANUP_SUFFIX))
}

#[doc(hidden)]
impl<'a> TaskFacts<'a> {
    /// Returns the short ID of the task that this one cleans up after, if it's a cleanup task.
    #[must_use]
    pub fn cleanup_of(self) -> Option<&'a str> {
        Some(&self.task.ending.as_ref()?.task)
    }
}
