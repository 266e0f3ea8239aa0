//! Tasks with more steps than one transaction can delete.
//!
//! When such a task has to forget its steps, it gets a *tail* instead: a record that sorts after them, and hides all
//! but those that it names. Readers skip the hidden steps, and the next run deletes them. Pruning deletes such a
//! task in the same way: it hides the steps, and deletes them a batch at a time before the task itself.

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
