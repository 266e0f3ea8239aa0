//! The wait at which a task's handler has stopped. It's stored as the task's note, so that listings, events and earlier
//! releases can all show it. The rules never read it.

use std::fmt;

use super::TaskFacts;
use crate::task::status::TaskStatus;

/// The wait at which a task's handler has stopped. It displays as the task's note.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Wait {
    /// The step's name.
    pub step: String,
    /// What it's waiting for.
    pub cause: WaitCause,
}

/// What a [`Wait`] is for.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum WaitCause {
    /// The decision on the approval with this short ID.
    Approval(String),
    /// The last of this many subtasks.
    Subtasks(usize),
    /// The task's `next_attempt_at`.
    Sleep,
    /// The task's next message.
    Message,
}

impl Wait {
    /// Describes a wait.
    #[must_use]
    pub fn new(step: &str, cause: WaitCause) -> Self {
        Self {
            step: step.to_owned(),
            cause,
        }
    }
}

impl WaitCause {
    /// Returns the name of the method that waits like this.
    #[must_use]
    pub fn word(&self) -> &'static str {
        match self {
            Self::Approval(_) => "approval",
            Self::Subtasks(_) => "subtasks",
            Self::Sleep => "sleep",
            Self::Message => "receive",
        }
    }
}

impl fmt::Display for Wait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.cause {
            WaitCause::Approval(key) => write!(f, "waiting for approval {key}")?,
            WaitCause::Subtasks(1) => f.write_str("waiting for 1 subtask")?,
            WaitCause::Subtasks(count) => write!(f, "waiting for {count} subtasks")?,
            WaitCause::Sleep => f.write_str("sleeping")?,
            WaitCause::Message => f.write_str("waiting for a message")?,
        }
        write!(f, " (step: {})", self.step)
    }
}

impl<'a> TaskFacts<'a> {
    /// Returns the wait at which the task's handler has stopped, if any. Its status is then `Scheduled`.
    #[must_use]
    pub fn wait(self) -> Option<Wait> {
        let (what, step) = self.snooze_note()?.strip_suffix(')')?.split_once(" (step: ")?;
        let cause = match what.split(' ').collect::<Vec<_>>()[..] {
            ["waiting", "for", "approval", key] => WaitCause::Approval(key.to_owned()),
            ["waiting", "for", count, "subtask" | "subtasks"] => WaitCause::Subtasks(count.parse().ok()?),
            ["waiting", "for", "a", "message"] => WaitCause::Message,
            ["sleeping"] => WaitCause::Sleep,
            _ => return None,
        };
        Some(Wait::new(step, cause))
    }

    /// Returns the note of a scheduled task. In any other status, a note about a wait is out of date.
    pub(super) fn snooze_note(self) -> Option<&'a str> {
        match self.task.status {
            TaskStatus::Scheduled => self.task.note.as_deref(),
            _ => None,
        }
    }
}
