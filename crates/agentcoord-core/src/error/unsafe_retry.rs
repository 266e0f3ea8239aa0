//! The refusal of a retry that would build on undone or outdated work.

use serde::{Deserialize, Serialize};

use super::Error;

const UNDONE: &str = "steps_undone";
const SUPERSEDED: &str = "task_superseded";

/// Why a task can't be retried in the way that was asked for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnsafeRetry {
    /// The short ID of the task to retry.
    pub id: String,
    /// How that's related to `other`.
    pub obstacle: RetryObstacle,
    /// The short ID of the task that's the cause, which may be the same one.
    pub other: String,
    /// The step that may have undone its work. A cleanup has no name here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reaction: Option<String>,
}

/// What stands in the way of a retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RetryObstacle {
    /// The task's own steps may have been undone.
    OwnSteps,
    /// A subtask's may have been, at any depth, and the retry would continue that subtask.
    Subtask,
    /// Its parent's may have been, at any height.
    Parent,
    /// Its key has passed to a newer task.
    NewerTask,
}

impl From<UnsafeRetry> for Error {
    fn from(retry: UnsafeRetry) -> Self {
        let UnsafeRetry { id, other, .. } = &retry;
        let cause = match &retry.reaction {
            Some(step) => format!("the step `{step}`"),
            None => "a cleanup".to_owned(),
        };
        let (whose, target) = match retry.obstacle {
            RetryObstacle::OwnSteps => ("its saved steps".to_owned(), "it"),
            RetryObstacle::Subtask => (format!("the steps of its subtask `{other}`"), "that subtask"),
            RetryObstacle::Parent => (format!("the steps of its parent task `{other}`"), "that parent"),
            RetryObstacle::NewerTask => {
                return Self::Refused {
                    policy: SUPERSEDED,
                    reason: format!(
                        "task `{id}` can't be retried, because its key now belongs to the newer task `{other}`; retry \
                         that one, or add a new task"
                    ),
                };
            }
        };
        Self::Refused {
            policy: UNDONE,
            reason: format!(
                "task `{id}` can't simply continue, because {cause} may have undone {whose}; retry {target} with \
                 `--from-start` or `--from-step`, or use `--resume` if nothing was undone"
            ),
        }
    }
}

impl Error {
    /// Returns whether a retry was refused because it would build on undone or outdated work.
    #[doc(hidden)]
    #[must_use]
    pub fn is_unsafe_retry(&self) -> bool {
        matches!(self, Self::Refused { policy, .. } if [UNDONE, SUPERSEDED].contains(policy))
    }
}
