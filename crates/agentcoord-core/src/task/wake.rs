//! Ends a task's snooze early.

use serde::{Deserialize, Serialize};

use super::TaskChanged;
use crate::error::Result;
use crate::ids::IdPrefix;
use crate::op::Verb;

/// Returns a task that's snoozed or waiting for a retry to the queue at once.
///
/// A start time that it was created with still applies.
///
/// # Behavior
/// - `a_woken_task_can_be_claimed_at_once`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WakeTask {
    /// The task's ID, as the user typed it.
    pub key: String,
}

impl Verb for WakeTask {
    const NAME: &'static str = "task/wake";
    type Reply = TaskChanged;

    fn validate(&self) -> Result<()> {
        IdPrefix::parse("id", &self.key).map(drop)
    }
}
