//! What an import records on a task, for later imports of the same plan.

use serde::{Deserialize, Serialize};

use super::TaskFacts;
use crate::task::TaskReason;

/// Ends the reason of a cancellation that a later import may undo.
pub const SUSPENDED_MARK: &str = "[an import may requeue it]";

/// Hashes of an item as an import saw it. They show whether the item has changed since, even if someone has edited
/// its task in the meantime.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[doc(hidden)]
pub struct Fingerprint {
    /// The hash of the headings and items that enclose it.
    pub context_hash: String,
    /// The hash of its title and description.
    pub text_hash: String,
    /// This is empty if the item had no tags.
    pub tags_hash: String,
    /// Its priority, if it had one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub priority: Option<u8>,
}

#[doc(hidden)]
impl TaskFacts<'_> {
    /// Returns whether an import created the task for an item of a plan.
    #[must_use]
    pub fn is_from_plan(self) -> bool {
        self.task.fingerprint.is_some()
    }

    /// Returns whether an import has cancelled the task, in which case a later one may requeue it.
    #[must_use]
    pub fn is_suspended(self) -> bool {
        self.reason() == TaskReason::Suspended
    }

    /// Returns the task's fingerprint. If there is none, the result is empty and matches no item.
    #[must_use]
    pub fn fingerprint(self) -> Fingerprint {
        self.task.fingerprint.as_deref().cloned().unwrap_or_default()
    }
}
