//! The wait at which a task's handler has stopped.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The wait at which a task's handler has stopped. It displays as the task's note.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Wait {
    /// The step's name.
    pub step: String,
    /// What it's waiting for.
    pub cause: WaitCause,
    /// How many other waits are open beside it.
    pub others: u32,
}

/// What a [`Wait`] is for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum WaitCause {
    /// The decision on the approval with this short ID.
    Approval(String),
    /// The last of this many subtasks.
    Subtasks(usize),
    /// The task's `next_attempt_at`.
    Sleep,
    /// The task's next message.
    #[serde(rename = "receive")]
    Message,
}

impl Wait {
    /// Describes a wait.
    #[must_use]
    pub fn new(step: &str, cause: WaitCause) -> Self {
        Self {
            step: step.to_owned(),
            cause,
            others: 0,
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
        write!(f, " (step: {})", self.step)?;
        match self.others {
            0 => Ok(()),
            1 => f.write_str(", with 1 other wait open"),
            count => write!(f, ", with {count} other waits open"),
        }
    }
}
