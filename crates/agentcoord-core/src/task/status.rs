//! Task statuses and their names.

use serde::{Deserialize, Serialize};

use crate::check;
use crate::error::Result;
use crate::string_enum::string_enum;

string_enum! {
    /// The status of a task.
    #[derive(Default, Hash, PartialOrd, Ord, Serialize, Deserialize)]
    #[serde(rename_all = "snake_case")]
    TaskStatus::word, ALL {
        /// Waiting for other tasks.
        Blocked = "blocked",
        /// Waiting for its start time or its next retry.
        Scheduled = "scheduled",
        /// Ready to be claimed.
        #[default]
        Pending = "pending",
        /// Claimed by an agent.
        Claimed = "claimed",
        /// Claimed, and the worker has reported that it has started.
        InProgress = "in_progress",
        /// Done.
        Completed = "completed",
        /// The worker reported that it can't be done.
        Failed = "failed",
        /// Cancelled.
        Cancelled = "cancelled",
        /// Out of attempts, or has lost its worker too many times.
        Dead = "dead",
    }
}

impl TaskStatus {
    /// Returns whether this is a terminal status, which a task only leaves if it's explicitly retried.
    #[must_use]
    pub fn is_final(self) -> bool {
        matches!(self, Self::Completed | Self::Failed | Self::Cancelled | Self::Dead)
    }

    /// Returns whether the task finished without completing, which is when it can be retried by hand.
    #[must_use]
    pub fn is_retriable(self) -> bool {
        matches!(self, Self::Failed | Self::Cancelled | Self::Dead)
    }

    /// Returns whether the task has failed for good, and nobody has given up on it yet.
    pub(crate) fn has_failed(self) -> bool {
        matches!(self, Self::Failed | Self::Dead)
    }

    /// Parses a status. The error lists the valid values.
    pub fn parse(word: &str) -> Result<Self> {
        check::parse_variant("status", word, &Self::ALL, Self::word)
    }
}
