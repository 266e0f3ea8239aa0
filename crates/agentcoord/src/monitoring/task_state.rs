//! The one word that people see for where a task stands. Programs see its [`TaskStatus`] instead.

use agentcoord_core::record::TaskRecord;
use agentcoord_core::task::{Hold, TaskStatus};

/// The name of the agent that holds a task for the merge queue, without its number.
pub const MERGE_QUEUE_AGENT: &str = "merge-queue";

/// Whether `name` is one of the names under which the merge queue works: `merge-queue`, `merge-queue-2` and so on.
#[must_use]
pub fn is_holder_name(name: &str) -> bool {
    let is_number = |suffix: &str| suffix.strip_prefix('-').is_some_and(|rest| rest.parse::<u32>().is_ok());
    name.strip_prefix(MERGE_QUEUE_AGENT)
        .is_some_and(|suffix| suffix.is_empty() || is_number(suffix))
}

/// Where a task stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TaskState {
    /// An agent has claimed it.
    Active,
    /// Its branch is in the merge queue.
    Landing,
    /// Its agent has asked a question, or its handler has stopped at a [wait](crate::task::TaskFacts::wait).
    Waiting,
    /// It can be claimed.
    Ready,
    /// It starts later, or is about to be retried.
    Scheduled,
    /// It would be ready, but someone has paused it.
    Paused,
    /// It depends on tasks that aren't done, or is waiting for its turn in a group.
    Blocked,
    /// Its agent has given up on it.
    Failed,
    /// It has run out of attempts.
    Dead,
    /// It has been completed.
    Done,
    /// It has been cancelled.
    Cancelled,
}

impl TaskState {
    /// Every state, in the order in which lists show them.
    pub const ALL: [Self; 11] = [
        Self::Active,
        Self::Landing,
        Self::Waiting,
        Self::Ready,
        Self::Scheduled,
        Self::Paused,
        Self::Blocked,
        Self::Failed,
        Self::Dead,
        Self::Done,
        Self::Cancelled,
    ];

    /// Works out a task's state.
    #[must_use]
    pub fn of(task: &TaskRecord) -> Self {
        let facts = task.facts();
        match task.status.into() {
            Self::Active if facts.is_landing() => Self::Landing,
            Self::Scheduled if facts.is_waiting_for_answer() || facts.wait().is_some() => Self::Waiting,
            Self::Blocked if facts.hold() == Some(Hold::Pause) => Self::Paused,
            state => state,
        }
    }

    /// Returns the word for it.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Self::Active => "active",
            Self::Landing => "landing",
            Self::Waiting => "waiting",
            Self::Ready => "ready",
            Self::Scheduled => "scheduled",
            Self::Paused => "paused",
            Self::Blocked => "blocked",
            Self::Failed => "failed",
            Self::Dead => "dead",
            Self::Done => "done",
            Self::Cancelled => "cancelled",
        }
    }

    /// Lists the statuses that a task in this state can have.
    #[must_use]
    pub fn statuses(self) -> Vec<TaskStatus> {
        let general = match self {
            Self::Landing => Self::Active,
            Self::Waiting => Self::Scheduled,
            Self::Paused => Self::Blocked,
            state => state,
        };
        let all = TaskStatus::ALL.into_iter();
        all.filter(|status| Self::from(*status) == general).collect()
    }
}

/// A status alone doesn't show whether a task is landing, waiting or paused.
impl From<TaskStatus> for TaskState {
    fn from(status: TaskStatus) -> Self {
        match status {
            TaskStatus::Claimed | TaskStatus::InProgress => Self::Active,
            TaskStatus::Pending => Self::Ready,
            TaskStatus::Scheduled => Self::Scheduled,
            TaskStatus::Blocked => Self::Blocked,
            TaskStatus::Failed => Self::Failed,
            TaskStatus::Dead => Self::Dead,
            TaskStatus::Completed => Self::Done,
            TaskStatus::Cancelled => Self::Cancelled,
        }
    }
}
