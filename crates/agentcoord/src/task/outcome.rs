//! What became of a task, for whoever needs its result.

use std::fmt;
use std::marker::PhantomData;

use agentcoord_core::error::IncompleteTask;
use agentcoord_core::task::{DecodesAs, TaskDetail, TaskStatus, Untyped};
use agentcoord_core::workflow::lost_result;
use agentcoord_core::{Error, Result, Store, boxed};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::backend::connection::{Connection, TaskState};

/// What became of a task that you waited for or depend on.
///
/// A task that didn't complete isn't an error until you ask for its [`result`](Self::result), so one failure doesn't
/// hide the other results. `R` is the result's type, which is known if the task was built from a
/// [`Definition`](super::Definition).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound = "")]
#[non_exhaustive]
pub struct TaskOutcome<R = Untyped> {
    /// The task's short ID.
    pub id: String,
    /// The task's title, unless it has been pruned.
    pub title: Option<String>,
    /// How the task finished, or why it hasn't.
    pub kind: OutcomeKind,
    /// Whether the task returned a result that was too large to store.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_cut: bool,
    #[serde(skip)]
    pub(crate) result: PhantomData<fn() -> R>,
}

/// How a task finished, or why it hasn't.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
// Saved steps store this format.
#[serde(rename_all = "snake_case")]
pub enum OutcomeKind {
    /// The task completed.
    Completed {
        /// Its result as JSON text, if one was stored. [`TaskOutcome::result`] also tells you if it was too large.
        result: Option<String>,
    },
    /// The task failed and won't be retried automatically.
    Failed {
        /// `Failed` after a fatal failure, or `Dead` if it ran out of attempts.
        status: TaskStatus,
        /// Why its last attempt failed.
        reason: String,
    },
    /// The task was cancelled.
    Cancelled {
        /// Who cancelled it and why, such as `cancelled by agent:amber: out of scope`.
        reason: String,
    },
    /// The task can't run, because a direct or indirect dependency failed or was cancelled.
    Unreachable {
        /// The ID of that dependency.
        dependency: String,
    },
    /// The task hasn't finished yet.
    Unfinished {
        /// Its current status.
        status: TaskStatus,
    },
    /// The task has been deleted from the history, along with its result, or a shared server has lost it.
    Pruned,
}

impl OutcomeKind {
    /// Returns the variant's name in lowercase, as in the CLI's JSON output.
    #[must_use]
    pub fn word(&self) -> &'static str {
        match self {
            Self::Completed { .. } => "completed",
            Self::Failed { .. } => "failed",
            Self::Cancelled { .. } => "cancelled",
            Self::Unreachable { .. } => "unreachable",
            Self::Unfinished { .. } => "unfinished",
            Self::Pruned => "pruned",
        }
    }
}

impl fmt::Display for OutcomeKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Completed { .. } => f.write_str("completed"),
            Self::Failed { reason, .. } => write!(f, "failed: {reason}"),
            Self::Cancelled { reason } => f.write_str(reason),
            Self::Unreachable { dependency } => {
                write!(f, "blocked by task {dependency}, which failed or was cancelled")
            }
            Self::Unfinished { status } => write!(f, "not finished yet ({})", status.word()),
            Self::Pruned => f.write_str("pruned from the history, or lost by the server"),
        }
    }
}

impl<R> TaskOutcome<R> {
    /// Changes the type of the result.
    pub(crate) fn cast<T>(self) -> TaskOutcome<T> {
        TaskOutcome {
            id: self.id,
            title: self.title,
            kind: self.kind,
            is_cut: self.is_cut,
            result: PhantomData,
        }
    }

    /// Decodes the task's result, as its definition's type if that's known. A task that completed without a result has
    /// `null`, which decodes as `()` or `None`.
    ///
    /// # Errors
    /// [`Error::NoResult`] if the task didn't complete, and [`Error::Invalid`] if the result isn't a `T`, or was too
    /// large to store.
    pub fn result<T: DeserializeOwned>(&self) -> Result<T>
    where
        R: DecodesAs<T>,
    {
        let json = self.result_json()?;
        serde_json::from_str(json).map_err(|error| {
            let expected = format!("JSON that decodes as `{}`", std::any::type_name::<T>());
            Error::Invalid {
                field: "result",
                given: format!("{error}, in the result of task {}", self.id),
                allowed: expected,
            }
        })
    }

    /// Fails if the task returned a result that was too large to store.
    #[doc(hidden)]
    pub fn require_whole(&self) -> Result<()> {
        // A replay may have put back a subtask's outcome from before it completed.
        if self.is_cut && self.is_completed() {
            return Err(lost_result(&self.id));
        }
        Ok(())
    }

    fn result_json(&self) -> Result<&str> {
        self.require_whole()?;
        match &self.kind {
            OutcomeKind::Completed { result } => Ok(result.as_deref().unwrap_or("null")),
            other => Err(Error::NoResult {
                id: self.id.clone(),
                reason: other.to_string(),
                source: IncompleteTask(self.id.clone()),
            }),
        }
    }

    /// Returns whether the task completed.
    #[must_use]
    pub fn is_completed(&self) -> bool {
        matches!(self.kind, OutcomeKind::Completed { .. })
    }

    /// Returns whether there's nothing left to wait for, which is true of every kind but `Unfinished`.
    #[must_use]
    pub fn is_finished(&self) -> bool {
        !matches!(self.kind, OutcomeKind::Unfinished { .. })
    }
}

#[doc(hidden)]
impl Connection {
    /// Returns the outcomes of the tasks that `task` depends on, in the order in which its creator named them. It
    /// doesn't wait for them.
    ///
    /// # Errors
    /// `Unavailable` if the backend is unreachable.
    pub async fn dependency_results(&self, task: &TaskDetail) -> Result<Vec<TaskOutcome>> {
        let keys = task
            .depends_on
            .iter()
            .map(|dependency| dependency.key.clone())
            .collect();
        self.read_current_outcomes(keys).await
    }

    #[boxed]
    async fn read_current_outcomes(&self, keys: Vec<String>) -> Result<Vec<TaskOutcome>> {
        let store = self.store().await?;
        let states = read_states(&store, keys).await?;
        read_outcomes(&store, states).await
    }
}

/// Reads the tasks' own records, without looking at their dependencies.
pub(crate) async fn read_states(store: &Store, keys: Vec<String>) -> Result<Vec<(String, TaskState)>> {
    let records = store.task_records(&keys).await?;
    let states = records.into_iter().map(|record| record.map(Into::into).into());
    Ok(keys.into_iter().zip(states).collect())
}

/// Turns states into outcomes, reading the results of the completed tasks.
#[boxed]
pub(crate) async fn read_outcomes(store: &Store, states: Vec<(String, TaskState)>) -> Result<Vec<TaskOutcome>> {
    let ids_with_results: Vec<_> = states
        .iter()
        .filter_map(|(_, state)| match state {
            TaskState::Stored(record) if record.has_result == Some(true) => Some(record.id.clone()),
            _ => None,
        })
        .collect();
    let mut results = store.task_results(&ids_with_results).await?.into_iter();

    let to_outcome = |(id, state)| {
        let is_cut = matches!(&state, TaskState::Stored(record) if record.is_result_lost.is_some());
        let (title, kind) = match state {
            TaskState::Pruned => (None, OutcomeKind::Pruned),
            TaskState::Unreachable(dependency) => (None, OutcomeKind::Unreachable { dependency }),
            TaskState::Stored(record) => {
                let kind = if record.has_result == Some(true) {
                    match results.next().flatten() {
                        Some(result) => OutcomeKind::Completed { result: Some(result) },
                        // It was pruned between the two reads.
                        None => OutcomeKind::Pruned,
                    }
                } else {
                    kind_without_result(record.status, record.error.clone().unwrap_or_default())
                };
                (Some(record.title.clone()), kind)
            }
        };
        TaskOutcome {
            id,
            title,
            kind,
            is_cut,
            result: PhantomData,
        }
    };
    let outcomes: Vec<_> = states.into_iter().map(to_outcome).collect();

    if outcomes.iter().any(TaskOutcome::is_finished) {
        store.engine().wait_for_disk().await?;
    }
    Ok(outcomes)
}

pub(super) fn kind_without_result(status: TaskStatus, reason: String) -> OutcomeKind {
    match status {
        TaskStatus::Completed => OutcomeKind::Completed { result: None },
        TaskStatus::Cancelled => OutcomeKind::Cancelled { reason },
        status if status.is_final() => OutcomeKind::Failed { status, reason },
        status => OutcomeKind::Unfinished { status },
    }
}
