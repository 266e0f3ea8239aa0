//! Manually assigning a task.

use serde::{Deserialize, Serialize};

use super::TaskChanged;
use crate::check;
use crate::error::Result;
use crate::ids::{Id, IdPrefix};
use crate::limits;
use crate::op::Verb;

/// Lets a person assign a task to an agent, or return it to the queue.
///
/// If another agent has claimed the task, it loses the claim and the attempt doesn't count.
///
/// # Behavior
/// - `person_can_reassign_or_requeue_a_task`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssignTask {
    /// The task's ID, as the user typed it.
    pub key: String,
    /// The session to assign it to, or `None` to return it to the queue.
    pub to: Option<Id>,
    /// The lease to use if the task doesn't have its own, in milliseconds.
    pub fallback: Option<u64>,
}

impl Verb for AssignTask {
    const NAME: &'static str = "task/assign";
    type Reply = TaskChanged;

    fn validate(&self) -> Result<()> {
        IdPrefix::parse("id", &self.key)?;
        check::range("fallback", self.fallback.unwrap_or(1), 1, limits::DURATION)
    }
}
