//! The kinds of record that errors refer to.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The kinds of record that an error can refer to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Noun {
    /// A file lock.
    Lock,
    /// An agent.
    Agent,
    /// An agent's session.
    Session,
    /// A task.
    Task,
    /// A board thread.
    Thread,
    /// An approval.
    Approval,
    /// An audit entry.
    Audit,
}

impl fmt::Display for Noun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Lock => "lock",
            Self::Agent => "agent",
            Self::Session => "session",
            Self::Task => "task",
            Self::Thread => "thread",
            Self::Approval => "approval",
            Self::Audit => "audit entry",
        })
    }
}
