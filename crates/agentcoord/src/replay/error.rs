//! Why a step or a wait didn't return a value.

use std::fmt;

use agentcoord_core::Error;
use agentcoord_core::approval::{ApprovalStatus, Vote};
use serde::{Deserialize, Serialize};

use crate::failure::{Failure, FailureCause, MisfitMessage};

/// The error of [`Task::step`](crate::Task::step) and of a task's waits.
///
/// Return it from your handler with `?`. The worker does the right thing for each variant, even if the error has been
/// wrapped in another, such as an `anyhow::Error`. To print an error with its cause, use `{:#}`.
///
/// If a call has to wait, can't work or has lost its claim, a worker drops the handler instead of returning an error. A
/// call in a detached Tokio task gets its error after that.
#[derive(Debug)]
#[non_exhaustive]
pub enum WorkflowError {
    /// The request was rejected, expired or was cancelled. Unless you handle this, the task fails without a retry.
    #[non_exhaustive]
    Denied {
        /// The request's status and votes.
        outcome: ApprovalOutcome,
        /// Describes the outcome.
        source: FailureCause,
    },
    /// No message arrived in time. Unless you handle this, the task fails without a retry.
    #[non_exhaustive]
    NoMessage {
        /// Names the wait.
        source: FailureCause,
    },
    /// A step's function returned an error, in this run or an earlier one. A fatal failure or a snooze keeps its
    /// meaning.
    #[non_exhaustive]
    Failed {
        /// The step's name.
        step: String,
        /// The function's error.
        source: FailureCause,
    },
    /// The call can't work, for example because its name was used twice. The task fails without a retry, but keeps its
    /// saved steps.
    Fatal(String),
    /// The claim has been lost, which is [`Error::Stale`], or the backend has failed.
    Backend(Error),
    /// The run has ended without failing. This is for Python, which can't drop a handler.
    #[doc(hidden)]
    RunEnded,
}

impl WorkflowError {
    /// Returns whether this error fails the task without a retry. That includes a step's [`Failure::fatal`], a denial
    /// and a `receive` that has timed out.
    #[must_use]
    pub fn is_fatal(&self) -> bool {
        matches!(self, Self::Fatal(_)) || Failure::with_causes(self).is_fatal()
    }
}

impl fmt::Display for WorkflowError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            _ if f.alternate() => Failure::with_causes(self).fmt(f),
            Self::RunEnded => f.write_str("the task is waiting, so its handler has to return"),
            Self::Denied { .. } => f.write_str("the task wasn't approved"),
            Self::NoMessage { .. } => f.write_str("the wait timed out"),
            Self::Failed { step, .. } => write!(f, "step `{step}` failed"),
            Self::Fatal(reason) => f.write_str(reason),
            Self::Backend(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for WorkflowError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Self::Denied { source, .. } | Self::NoMessage { source } | Self::Failed { source, .. } => Some(source),
            Self::Backend(Error::Invalid { field: "message", .. }) => Some(&MisfitMessage),
            Self::Backend(error) => error.source(),
            Self::RunEnded | Self::Fatal(_) => None,
        }
    }
}

impl From<Error> for WorkflowError {
    fn from(error: Error) -> Self {
        Self::Backend(error)
    }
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
    /// The reply to an approved question, as JSON.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reply: Option<Box<str>>,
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
