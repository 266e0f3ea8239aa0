//! What a task is, beyond its status: where it came from, what it's waiting for, where it lands and which run it's in.
//!
//! Each has a field of its own, apart from a task's target and its part in a run, which are tags that people can set and
//! filter by.

pub mod cleanup;
pub mod dropped;
pub(crate) mod flow;
pub mod import;
pub mod landing;
mod origin;
pub mod run;

pub use self::flow::Hold;
pub use self::origin::Origin;
use super::{TaskReason, TaskRecord, TaskStatus, Wait};

/// What a task's record says about its origin, its wait, its landing and its part in a team's run.
///
/// It borrows the record, and never reads from the backend.
#[derive(Clone, Copy, Debug)]
pub struct TaskFacts<'a> {
    task: &'a TaskRecord,
}

impl TaskRecord {
    /// Returns what the record says about the task, such as the [wait](TaskFacts::wait) at which it has stopped.
    #[must_use]
    pub fn facts(&self) -> TaskFacts<'_> {
        TaskFacts { task: self }
    }
}

impl<'a> TaskFacts<'a> {
    /// Returns the wait at which the task's handler has stopped, if any. Its status is then `Scheduled`. If several are
    /// open, this is the one that most needs a person.
    #[must_use]
    pub fn wait(self) -> Option<Wait> {
        self.task.wait.clone()
    }

    /// Returns the note to show: what the task is waiting for, or else its progress.
    #[doc(hidden)]
    #[must_use]
    pub fn note(self) -> Option<String> {
        match (&self.task.wait, self.hold()) {
            (Some(wait), _) => Some(wait.to_string()),
            (None, Some(hold)) => Some(hold.note().to_owned()),
            (None, None) => self.task.note.clone().or_else(|| self.task.progress.clone()),
        }
    }

    /// Returns the idempotency key that the task's creator chose. A plan's tasks have none.
    #[doc(hidden)]
    #[must_use]
    pub fn own_key(self) -> Option<&'a str> {
        let is_ours = self.task.is_key_generated.is_some() || self.is_part_of_run();
        self.task.key.as_deref().filter(|_| !is_ours)
    }

    /// Returns the task's reason, unless the task has since left the status that it was for.
    fn reason(self) -> TaskReason {
        let Some(reason) = &self.task.reason else {
            return TaskReason::Plain;
        };

        let status = self.task.status;
        let is_current = match reason {
            TaskReason::Plain => true,
            TaskReason::AwaitingAnswer | TaskReason::AwaitingTasks | TaskReason::Withheld => {
                status == TaskStatus::Scheduled
            }
            TaskReason::Landing => matches!(status, TaskStatus::Claimed | TaskStatus::InProgress),
            TaskReason::Suspended | TaskReason::StandsInFor(_) => status == TaskStatus::Cancelled,
            TaskReason::Dropped => status == TaskStatus::Completed,
        };
        if is_current { reason.clone() } else { TaskReason::Plain }
    }

    /// Lists what follows `prefix` in each tag that starts with it.
    fn tag_values(self, prefix: &'static str) -> impl Iterator<Item = &'a str> {
        self.task.tags.iter().filter_map(move |tag| tag.strip_prefix(prefix))
    }
}

/// Returns whether a text has the form of an ID, which may be a short one.
pub(crate) fn is_id(text: &str) -> bool {
    text.len() >= crate::ids::SHORT_ID && text.bytes().all(|digit| digit.is_ascii_hexdigit())
}
