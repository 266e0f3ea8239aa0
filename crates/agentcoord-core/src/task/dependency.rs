//! Dependencies between tasks, and their records.

use serde::{Deserialize, Serialize};

use super::{TaskRecord, TaskStatus};
use crate::string_enum::string_enum;
use crate::table::{Counts, Entry, Keyed, Record, Table, index, record};

string_enum! {
    /// The state of a dependency, which follows the status of the task being waited for.
    #[derive(Serialize, Deserialize)]
    #[serde(rename_all = "snake_case")]
    DependencyState::word {
        /// The task hasn't finished yet.
        Open = "open",
        /// The task finished without completing. It can still be retried.
        Lost = "lost",
        /// The task has completed.
        Done = "done",
    }
}

impl DependencyState {
    /// Returns the state of a dependency on a task with this status.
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
    /// Its short ID.
    pub key: String,
    /// Its status, or `None` if it has been deleted.
    pub status: Option<TaskStatus>,
    /// The state of the dependency.
    pub state: DependencyState,
}

/// A task that finished without completing, and the blocked tasks that can't start because of it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Blocker {
    /// Its short ID.
    pub key: String,
    /// The task, or `None` if it has been deleted.
    pub task: Option<TaskRecord>,
    /// The tasks that depend on it directly, oldest first.
    pub dependents: Vec<Dependent>,
}

impl Blocker {
    /// Lists the tasks that can't start because of it, starting with those that depend on it directly.
    #[doc(hidden)]
    pub fn stuck_tasks(&self) -> impl Iterator<Item = &Keyed<TaskRecord>> {
        let direct = self.dependents.iter().map(|dependent| &dependent.task);
        direct.chain(self.dependents.iter().flat_map(|dependent| &dependent.behind))
    }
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
    /// One task's dependency on another. `position` is its place in the list that the dependent was created with.
    DependencyRecord { dependency: String, dependent: String, state: DependencyState; position: u32 }
}

impl DependencyRecord {
    /// Returns the key of the record for this pair of tasks.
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
