//! What a task is, beyond its status: where it came from, what it's waiting for, where it lands and which run it's in.
//!
//! Most of these come from the task's [`TaskReason`]. Its parent, group, target and run are in its key and tags, which the
//! rules and the index use. Each submodule defines the texts for one subject. The previous release reads those, so they
//! can't be reworded.
//!
//! Always read these through `task.facts()`, and never parse them out of a note or an error.

pub mod cleanup;
pub mod dropped;
pub(crate) mod flow;
pub mod import;
pub(crate) mod key;
pub mod landing;
mod origin;
pub mod run;
#[cfg(test)]
mod tests;
pub(crate) mod timeout;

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
    /// Returns the wait at which the task's handler has stopped, if any. Its status is then `Scheduled`.
    #[must_use]
    pub fn wait(self) -> Option<Wait> {
        match self.reason() {
            TaskReason::Wait(wait) => Some(wait),
            _ => None,
        }
    }

    /// Returns the task's reason, unless the task has since left the status that it was for.
    fn reason(self) -> TaskReason {
        let Some(reason) = &self.task.reason else {
            return self.task.recover_reason();
        };

        let status = self.task.status;
        let is_current = match reason {
            TaskReason::Plain => true,
            TaskReason::Wait(_) | TaskReason::AwaitingAnswer | TaskReason::AwaitingTasks | TaskReason::Withheld => {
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
