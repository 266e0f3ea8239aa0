//! Recovers a task's [`TaskReason`] from its texts. Releases up to 6d425f0a don't store the reason, and drop it whenever
//! they write the task.

use crate::task::facts::{dropped, import, is_id, landing, run};
use crate::task::{TaskReason, TaskRecord, TaskStatus, Wait, WaitCause};

impl TaskRecord {
    /// Users write to the same fields, so a text only counts if it has exactly our form, in the status that it's for.
    pub(crate) fn recover_reason(&self) -> TaskReason {
        let note = self.note.as_deref().unwrap_or_default();
        let error = self.error.as_deref().unwrap_or_default();

        match self.status {
            TaskStatus::Scheduled if note == run::WAITING_FOR_ANSWER => TaskReason::AwaitingAnswer,
            TaskStatus::Scheduled if note == run::WAITING_FOR_TASKS => TaskReason::AwaitingTasks,
            TaskStatus::Scheduled => parse_wait(note).map_or(TaskReason::Plain, TaskReason::Wait),
            TaskStatus::Claimed | TaskStatus::InProgress if is_landing_note(note) => TaskReason::Landing,
            TaskStatus::Cancelled if error.ends_with(import::SUSPENDED_MARK) => TaskReason::Suspended,
            TaskStatus::Cancelled => parse_stand_in(error).map_or(TaskReason::Plain, TaskReason::StandsInFor),
            TaskStatus::Completed if is_dropped(self) => TaskReason::Dropped,
            _ => TaskReason::Plain,
        }
    }
}

fn parse_wait(note: &str) -> Option<Wait> {
    let (what, step) = note.strip_suffix(')')?.split_once(" (step: ")?;
    let cause = match what.split(' ').collect::<Vec<_>>()[..] {
        ["waiting", "for", "approval", key] => WaitCause::Approval(key.to_owned()),
        ["waiting", "for", count, "subtask" | "subtasks"] => WaitCause::Subtasks(count.parse().ok()?),
        ["waiting", "for", "a", "message"] => WaitCause::Message,
        ["sleeping"] => WaitCause::Sleep,
        _ => return None,
    };
    Some(Wait::new(step, cause))
}

fn is_landing_note(note: &str) -> bool {
    // Branch names have no spaces, unlike a progress note that quotes this one.
    note.split_once(landing::NOTE_MIDDLE)
        .is_some_and(|(branch, target)| !branch.contains(' ') && !target.contains(' '))
}

fn parse_stand_in(error: &str) -> Option<String> {
    let (_, key) = error.strip_suffix(" was dropped")?.rsplit_once("the work of ")?;
    is_id(key).then(|| key.to_owned())
}

/// A task that still has its target is still in the run, whatever the plan calls it.
fn is_dropped(task: &TaskRecord) -> bool {
    task.title.starts_with(dropped::TITLE_PREFIX)
        && task.tags.iter().any(|tag| run::is_mark_tag(tag))
        && task.facts().target().is_none()
}
