//! The waits that have a [`StepKind`]. These types can't gain a variant, so views use [`StepWait`] instead.

use std::fmt;

use super::record::StepKind;
use crate::task::{StepWait, TaskRecord, WaitCause};

/// What a task is waiting for, and in which step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wait {
    /// The step's name.
    pub step: String,
    /// What ends the wait.
    pub awaited: Awaited,
}

/// What ends a [`Wait`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Awaited {
    /// The decision on the approval with this short ID.
    Approval(String),
    /// The last of this many subtasks.
    Subtasks(usize),
    /// The task's `next_attempt_at`, or an earlier message if it's waiting for one.
    Time,
}

impl Wait {
    /// Returns the kind of step that waits like this.
    #[must_use]
    pub fn kind(&self) -> StepKind {
        match self.awaited {
            Awaited::Approval(_) => StepKind::Approval,
            Awaited::Subtasks(_) => StepKind::Subtasks,
            Awaited::Time => StepKind::Sleep,
        }
    }
}

impl fmt::Display for Wait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let step = &self.step;
        let cause = match &self.awaited {
            Awaited::Approval(key) => WaitCause::Approval(key),
            Awaited::Subtasks(count) => WaitCause::Subtasks(*count),
            Awaited::Time => WaitCause::Sleep,
        };
        StepWait { step, cause }.fmt(f)
    }
}

impl TaskRecord {
    /// Returns what the task is waiting for, if its handler has stopped at a wait. Its status is then `Scheduled`.
    ///
    /// Prefer [`facts().wait()`](crate::task::TaskFacts::wait), which will also report any new kinds of wait.
    #[must_use]
    pub fn wait(&self) -> Option<Wait> {
        self.facts().wait().map(Wait::from)
    }
}

impl From<StepWait<'_>> for Wait {
    fn from(wait: StepWait<'_>) -> Self {
        let awaited = match wait.cause {
            WaitCause::Approval(key) => Awaited::Approval(key.to_owned()),
            WaitCause::Subtasks(count) => Awaited::Subtasks(count),
            WaitCause::Sleep | WaitCause::Message => Awaited::Time,
        };
        Self {
            step: wait.step.to_owned(),
            awaited,
        }
    }
}
