//! Why a step or a wait didn't return a value.

use std::fmt;

use agentcoord_core::Error;
use agentcoord_core::approval::{ApprovalStatus, Vote};
use serde::{Deserialize, Serialize};

use crate::task::failure::FailureCause;

/// The error of [`Task::step`](crate::Task::step) and of a task's waits.
///
/// Return it from your handler with `?`. The worker does the right thing for each variant, even if the error has been
/// wrapped in another, such as an `anyhow::Error`.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum WorkflowError {
    /// The task has to wait, so the handler should return. It will run again when the wait is over.
    ///
    /// Every later call fails in the same way. If the handler is still making them after five seconds, it's dropped.
    #[error("the task is waiting, so its handler has to return")]
    Suspended,
    /// The request was rejected, expired or was cancelled. Unless you handle this, the task fails without a retry.
    #[error("the task wasn't approved")]
    #[non_exhaustive]
    Denied {
        /// The request's status and votes.
        outcome: ApprovalOutcome,
        /// Describes the outcome.
        source: FailureCause,
    },
    /// No message arrived in time. Unless you handle this, the task fails without a retry.
    #[error("the wait timed out")]
    #[non_exhaustive]
    NoMessage {
        /// Names the wait.
        source: FailureCause,
    },
    /// A step's function returned an error, in this run or an earlier one. A fatal failure or a snooze keeps its
    /// meaning.
    #[error("step `{step}` failed")]
    #[non_exhaustive]
    Failed {
        /// The step's name.
        step: String,
        /// The function's error.
        source: FailureCause,
    },
    /// The call can't work, for example because its name was used twice. The task fails without a retry, whatever the
    /// handler returns, but keeps its saved steps.
    #[error("{0}")]
    Fatal(String),
    /// The claim has been lost, which is [`Error::Stale`], or the backend has failed.
    #[error(transparent)]
    Backend(#[from] Error),
}

/// How people decided a task's request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ApprovalOutcome {
    /// The approval's short ID.
    pub id: String,
    /// Its final status.
    pub status: ApprovalStatus,
    /// The votes, oldest first, with the voters' notes.
    pub votes: Vec<Vote>,
}

impl ApprovalOutcome {
    /// Returns the vote that decided the request, or `None` if it expired or was cancelled.
    #[must_use]
    pub fn deciding_vote(&self) -> Option<&Vote> {
        match self.status {
            ApprovalStatus::Approved | ApprovalStatus::Rejected => self.votes.last(),
            _ => None,
        }
    }

    /// Returns the note of the deciding vote. A rejection always has one.
    #[must_use]
    pub fn note(&self) -> Option<&str> {
        self.deciding_vote()?.note.as_deref()
    }
}

impl fmt::Display for ApprovalOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.status {
            ApprovalStatus::Expired => write!(f, "approval {} expired", self.id)?,
            status => write!(f, "approval {} was {}", self.id, status.word())?,
        }
        if let Some(vote) = self.deciding_vote() {
            write!(f, " by {}", vote.by)?;
        }
        self.note().map_or(Ok(()), |note| write!(f, ": {note}"))
    }
}
