//! Dependencies between tasks, and their records.

use serde::{Deserialize, Serialize};

use super::{TaskRecord, TaskStatus};
use crate::table::{Counts, Entry, Keyed, Record, Table, index, record};
use crate::words::words;

words! {
    /// The state of a dependency. It follows the state of the task that is waited for.
    #[derive(Serialize, Deserialize)]
    #[serde(rename_all = "snake_case")]
    DependencyState::word {
        /// The task has not ended.
        Open = "open",
        /// The task has ended without being completed. It may be redriven.
        Lost = "lost",
        /// The task is completed.
        Done = "done",
    }
}

impl DependencyState {
    /// Derives the state of the dependencies on a task in this state.
    #[must_use]
    pub fn of(status: TaskStatus) -> Self {
        match status {
            TaskStatus::Completed => Self::Done,
            TaskStatus::Failed | TaskStatus::Cancelled | TaskStatus::Dead => Self::Lost,
            TaskStatus::Blocked
            | TaskStatus::Scheduled
            | TaskStatus::Pending
            | TaskStatus::Claimed
            | TaskStatus::InProgress => Self::Open,
        }
    }
}

/// A task that another one depends on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dependency {
    /// Its short id.
    pub key: String,
    /// Its state; none: it does not exist any more.
    pub status: Option<TaskStatus>,
    /// The state of the dependency.
    pub state: DependencyState,
}

/// A task that ended without being completed, and the blocked tasks that can't start because of it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Blocker {
    /// Its short id.
    pub key: String,
    /// The task, or `None` if it has been deleted.
    pub task: Option<TaskRecord>,
    /// The tasks that depend on it directly, oldest first.
    pub dependents: Vec<Dependent>,
}

/// A blocked task that depends on a [`Blocker`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Dependent {
    /// The task.
    pub task: Keyed<TaskRecord>,
    /// The tasks that wait for it in turn, at any depth, oldest first. A task that's behind several dependents is only
    /// listed under one of them.
    pub behind: Vec<Keyed<TaskRecord>>,
}

record! {
    /// A dependency of a task on another one.
    DependencyRecord { dependency: String, dependent: String, state: DependencyState; }
}

impl DependencyRecord {
    /// Makes the key of a dependency of one task on another. There is one for each pair.
    #[must_use]
    pub fn key(dependency: &str, dependent: &str) -> String {
        format!("{dependency}/{dependent}")
    }
}

impl Record for DependencyRecord {
    const TABLE: Table = Table::Dependency;

    fn entries(&self, key: &str, out: &mut Vec<Entry>) {
        out.push(index::dependent(&self.dependency, self.state.word(), key));
        out.push(index::need(&self.dependent, key));
    }

    fn count(&self, counts: &mut Counts, sign: i64) {
        if self.state != DependencyState::Done {
            counts.dependencies += sign;
        }
    }
}
