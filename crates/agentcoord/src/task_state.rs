//! The one word that people see for where a task stands. Programs see its [`TaskStatus`] instead.

use agentcoord_core::record::TaskRecord;
use agentcoord_core::task::TaskStatus;

/// What stands between the branch and its target in the note of a task that the merge queue holds.
/// Releases have stored it, so it can't be reworded.
pub const LANDING_NOTE: &str = " is in the merge queue for ";
/// The name of the agent that holds such a task, without its number.
pub const MERGE_QUEUE_AGENT: &str = "merge-queue";
/// The note of a task that has been snoozed until a person answers a question. `team` wakes such tasks, so it's not
/// something that anyone would give as a reason of their own.
pub const WAITING_NOTE: &str = "agentcoord team is waiting for an answer to its agent's question";

/// Whether `name` is one of the names under which the merge queue works: `merge-queue`, `merge-queue-2` and so on.
#[must_use]
pub fn is_holder_name(name: &str) -> bool {
    let is_number = |suffix: &str| suffix.strip_prefix('-').is_some_and(|rest| rest.parse::<u32>().is_ok());
    name.strip_prefix(MERGE_QUEUE_AGENT)
        .is_some_and(|suffix| suffix.is_empty() || is_number(suffix))
}

/// Writes the note of a task that the merge queue holds. Nothing else in the task's record says so, and the event log
/// has no more than that record.
#[must_use]
pub fn write_landing_note(branch: &str, target: &str) -> String {
    format!("{branch}{LANDING_NOTE}{target}")
}

/// Recognizes what [`write_landing_note`] returns.
fn is_landing_note(note: &str) -> bool {
    let Some((branch, target)) = note.split_once(LANDING_NOTE) else {
        return false;
    };
    // Branch names have no spaces, unlike a progress note that quotes this one.
    !branch.contains(' ') && !target.contains(' ')
}

/// Where a task stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TaskState {
    /// An agent has claimed it.
    Active,
    /// Its branch is in the merge queue.
    Landing,
    /// Its agent has asked a question, or its handler has stopped at a [wait](TaskRecord::wait).
    Waiting,
    /// It can be claimed.
    Ready,
    /// It starts later, or is about to be retried.
    Scheduled,
    /// It depends on tasks that aren't done.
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
    pub const ALL: [Self; 10] = [
        Self::Active,
        Self::Landing,
        Self::Waiting,
        Self::Ready,
        Self::Scheduled,
        Self::Blocked,
        Self::Failed,
        Self::Dead,
        Self::Done,
        Self::Cancelled,
    ];

    /// Works out a task's state.
    #[must_use]
    pub fn of(task: &TaskRecord) -> Self {
        match task.status.into() {
            Self::Active if task.note.as_deref().is_some_and(is_landing_note) => Self::Landing,
            Self::Scheduled if task.note.as_deref() == Some(WAITING_NOTE) => Self::Waiting,
            Self::Scheduled if task.wait().is_some() => Self::Waiting,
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
            state => state,
        };
        let all = TaskStatus::ALL.into_iter();
        all.filter(|status| Self::from(*status) == general).collect()
    }
}

/// A status alone doesn't show whether a task is landing or waiting.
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
