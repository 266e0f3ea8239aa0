//! Tasks with more steps than one transaction can delete.
//!
//! Such a task has a *tail*: a record that sorts after its steps, and whose kind stops the previous release from
//! replaying them. A retry from the start or from a step replaces the call log, whichever release does it. So if a task
//! has a tail and its log doesn't say [`is_long`](super::CallLogRecord::is_long), its steps have been forgotten, apart
//! from those that the tail names, one per line. Readers skip the others, and the next run deletes them.
//!
//! The task is also listed under `long/`, so that pruning finds the steps that are left once the task has been deleted.

use serde::{Deserialize, Serialize};

use super::step_key;
use crate::error::Result;
use crate::ids::{Id, Token};
use crate::op::Verb;
use crate::task::TaskChanged;
use crate::{check, limits};

pub(crate) fn tail_key(task: &Id) -> String {
    step_key(task, "tail", "")
}

/// Deletes some of the steps that a retry has made a claimed task forget.
///
/// # Behavior
/// - `a_long_task_forgets_its_steps_at_once_and_deletes_them_later`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiscardSteps {
    /// The task's full ID.
    pub id: Id,
    /// The claim's token.
    pub token: Token,
    /// Each is `KIND/NAME`.
    pub steps: Vec<String>,
}

impl Verb for DiscardSteps {
    const NAME: &'static str = "workflow/discard";
    type Reply = TaskChanged;

    fn validate(&self) -> Result<()> {
        check::range("steps", self.steps.len() as u64, 1, limits::STEPS_AT_ONCE as u64)
    }
}
