//! Completing tasks whose work was done outside the queue.

use serde::{Deserialize, Serialize};

use super::TaskChanged;
use crate::check;
use crate::error::Result;
use crate::ids::IdPrefix;
use crate::limits;
use crate::op::Verb;

/// Completes a task that no agent has started, because its work was done elsewhere.
///
/// # Behavior
/// - `settled_task_unblocks_its_dependents`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettleTask {
    /// The task's ID, as the user typed it.
    pub key: String,
    /// Where or how it was done.
    pub note: Option<String>,
}

impl Verb for SettleTask {
    const NAME: &'static str = "task/settle";
    type Reply = TaskChanged;

    fn validate(&self) -> Result<()> {
        IdPrefix::parse("id", &self.key)?;
        check::nonblank_text_opt("note", self.note.as_deref(), limits::NOTE_BYTES)
    }
}
