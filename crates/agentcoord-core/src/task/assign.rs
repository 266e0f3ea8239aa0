//! What a person decides about a claim.

use serde::{Deserialize, Serialize};

use super::TaskChanged;
use crate::check;
use crate::error::Result;
use crate::ids::{Id, IdPrefix};
use crate::limits;
use crate::op::Verb;

/// A person gives a task to an agent, or back to the queue.
///
/// If another agent has claimed it, that claim ends, and the attempt does not count.
///
/// # Behavior
/// - `a_person_gives_a_task_to_another_agent_or_back`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssignTask {
    /// The task's id, as typed.
    pub key: String,
    /// The session of the agent that gets it; none: the queue.
    pub to: Option<Id>,
    /// The lease in milliseconds, if the task has none.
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
