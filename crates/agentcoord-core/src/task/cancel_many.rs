//! Cancelling many tasks at once.

use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::ids::IdPrefix;
use crate::op::Verb;
use crate::{check, limits};

/// Cancels the unfinished tasks in a list. None of them starts from now on, and later transactions cancel those that
/// don't fit in this one.
///
/// # Behavior
/// - `tasks_that_are_being_cancelled_never_start`.
/// - `cancelling_many_tasks_leaves_other_tasks_and_pauses_alone`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CancelTasks {
    /// The tasks' short IDs, in the order in which to cancel them. Unknown ones are skipped.
    pub keys: Vec<String>,
    /// The reason for cancelling them.
    pub reason: Option<String>,
}

impl CancelTasks {
    /// The most tasks in one request. Each transaction that continues it rewrites the rest of the list.
    pub const MAX_KEYS: usize = 1_000;

    /// Creates the request.
    #[must_use]
    pub fn new(keys: Vec<String>, reason: Option<String>) -> Self {
        Self { keys, reason }
    }
}

impl Verb for CancelTasks {
    const NAME: &'static str = "task/cancel_many";
    type Reply = Cancelling;

    fn validate(&self) -> Result<()> {
        check::range("keys", self.keys.len() as u64, 1, Self::MAX_KEYS as u64)?;
        for key in &self.keys {
            IdPrefix::parse("id", key)?;
        }
        check::nonblank_text_opt("reason", self.reason.as_deref(), limits::NOTE_BYTES)
    }
}

/// The outcome of a [`CancelTasks`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Cancelling {
    /// How many tasks the request listed.
    pub count: u64,
}
