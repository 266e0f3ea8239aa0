//! Describes what happened to a task by comparing its record before and after an event. That works whichever request or
//! timeout caused the change.

use agentcoord::core::principal::Principal;
use agentcoord::core::record::{Event, FailedAttemptRecord, TaskRecord};
use agentcoord::core::task::TaskStatus;
use agentcoord::monitoring::task_state::{TaskState, is_holder_name};

use super::entry::{Entry, Kind};
use crate::narration::{find_successors, find_task_key};
use crate::records::written_records;

/// The author of an entry that no agent or person caused.
const NOBODY: &str = "";

/// Describes an event that wrote the record of the task `key`, unless nothing worth mentioning has changed.
///
/// `before` is `None` if no earlier event has shown the task.
pub(super) fn describe_change(
    event: &Event,
    actor: &str,
    key: &str,
    before: Option<&TaskRecord>,
    task: &TaskRecord,
) -> Option<Entry> {
    let is_automatic = actor == "system" || Principal::parse_agent(actor).is_some_and(is_holder_name);
    let change = TaskChange {
        event,
        actor: if is_automatic { NOBODY } else { actor },
        task,
    };

    if let Some(entry) = change.describe_failed_attempt(key) {
        return Some(entry);
    }
    let Some(before) = before else {
        return is_creation(event, task).then(|| change.describe_creation());
    };
    if is_restart(event, key) {
        let place = if event.verb == "workflow/redo" {
            "an earlier step"
        } else {
            "the start"
        };
        return Some(change.routine_entry(&format!("retried it from {place}")));
    }

    let state = TaskState::of(task);
    if state == TaskState::Active
        && let Some(entry) = change.describe_claim_or_progress(before)
    {
        return Some(entry);
    }
    if state == TaskState::of(before) {
        return (before.title != task.title).then(|| change.routine_entry("edited it"));
    }
    change.describe_new_state(before)
}

/// Whether the first event that shows a task is the one that created it.
pub(super) fn is_creation(event: &Event, task: &TaskRecord) -> bool {
    // A parent also retries its subtasks with this verb. A chat starts with a message, or when an earlier one ends.
    let may_create = event.verb == "workflow/spawn" || task.is_chat.is_some();
    matches!(event.verb.as_str(), "task/create" | "schedule/run") || (may_create && task.created_at == event.at)
}

pub(super) fn is_restart(event: &Event, key: &str) -> bool {
    matches!(event.verb.as_str(), "workflow/restart" | "workflow/redo") && find_task_key(event).as_deref() == Some(key)
}

/// An event that wrote a task's record.
struct TaskChange<'a> {
    event: &'a Event,
    /// Who caused it. That's [`NOBODY`] for the system and the merge queue.
    actor: &'a str,
    /// The record that it wrote.
    task: &'a TaskRecord,
}

impl TaskChange<'_> {
    fn describe_creation(&self) -> Entry {
        match self.task.facts().origin() {
            Some(origin) => self.routine_entry(&format!("added it as a subtask of {}", origin.task)),
            None if self.event.verb == "workflow/send" => self.routine_entry("added it with a message"),
            None if self.task.is_chat.is_some() => {
                self.impersonal_entry("It took over the unread messages of an earlier task with its key")
            }
            None => self.routine_entry("added it"),
        }
    }

    fn describe_completion(&self) -> Entry {
        let mut successors = find_successors(self.event).into_iter();
        match successors.find(|next| next.record.key == self.task.key) {
            Some(next) => {
                let text = format!("completed it, and task {} took over its unread messages", next.key);
                self.entry(Kind::Success, &text)
            }
            None => self.entry(Kind::Success, "completed it"),
        }
    }

    /// Describes the task's latest failed attempt, if this is the event that recorded it.
    fn describe_failed_attempt(&self, key: &str) -> Option<Entry> {
        let latest = FailedAttemptRecord::key(key, self.task.failed_attempts.unwrap_or_default());
        let failure = written_records::<FailedAttemptRecord>(self.event).find(|failure| failure.key == latest)?;

        let has_crashed = failure.crashed == Some(true);
        let how = if has_crashed { "was lost" } else { "failed" };
        let outlook = match self.task.status {
            // A lost agent doesn't use up an attempt. Those losses have a limit of their own.
            TaskStatus::Dead if has_crashed => "and the task is dead: it has lost too many agents",
            TaskStatus::Dead => "and the task is dead: it has run out of attempts",
            TaskStatus::Failed => "and gave up",
            TaskStatus::Cancelled => "and the task was then cancelled",
            _ if self.task.facts().is_parked() => "and the task is parked for a person",
            _ => "so the task will be tried again",
        };

        let agent = format_agent(failure.name.as_deref());
        let entry = Entry::new(self.event.at, &agent, Kind::Failure, format!("{how}, {outlook}"));
        Some(entry.quoting(Some(&failure.reason)))
    }

    /// Describes how an active task got its agent, or what that agent has reported.
    fn describe_claim_or_progress(&self, before: &TaskRecord) -> Option<Entry> {
        let task = self.task;

        if self.event.verb == "task/assign" {
            let assignee = task.name.as_deref().unwrap_or_default();
            return Some(self.routine_entry(&format!("assigned it to {assignee}")));
        }
        // Each claim has a token of its own.
        if before.token != task.token {
            let claimant = format_agent(task.name.as_deref());
            return Some(Entry::new(self.event.at, &claimant, Kind::Routine, "claimed it"));
        }
        if self.event.verb == "task/progress" {
            let percent = task.percent.map(|percent| format!(" ({percent}%)")).unwrap_or_default();
            let entry = self.routine_entry(&format!("reported progress{percent}"));
            return Some(entry.quoting(task.facts().note().as_deref()));
        }
        None
    }

    /// Describes the task's move from one state to another.
    fn describe_new_state(&self, before: &TaskRecord) -> Option<Entry> {
        if let Some(wait) = self.task.facts().wait() {
            return Some(self.routine_entry(&format!("left it {wait}")));
        }

        let previous = TaskState::of(before);
        let error = self.task.error.as_deref();

        Some(match TaskState::of(self.task) {
            // Claims, landings and questions have entries of their own.
            TaskState::Active | TaskState::Landing | TaskState::Waiting => return None,
            TaskState::Done if previous == TaskState::Landing => return None,

            TaskState::Done => self.describe_completion(),
            TaskState::Cancelled if self.event.verb.starts_with("task/cancel") => {
                self.entry(Kind::Failure, "cancelled it").quoting(error)
            }
            // Anyone's request may continue a long list of cancellations. The error says who asked for them.
            TaskState::Cancelled => Entry::new(self.event.at, NOBODY, Kind::Failure, "It was cancelled").quoting(error),
            TaskState::Failed | TaskState::Dead => self.entry(Kind::Failure, "gave up").quoting(error),

            // In the remaining states, the task is waiting for its next attempt.
            _ if before.status.is_final() || before.facts().is_parked() => self.routine_entry("retried it"),
            TaskState::Scheduled => self.routine_entry("snoozed it").quoting(self.task.note.as_deref()),
            TaskState::Paused => self.impersonal_entry("It's paused"),
            TaskState::Ready if previous == TaskState::Paused => self.impersonal_entry("It's no longer paused"),
            TaskState::Ready if before.facts().hold().is_some() => self.impersonal_entry("Its turn has come"),
            TaskState::Blocked => self.impersonal_entry("It waits for other tasks"),
            TaskState::Ready if previous == TaskState::Blocked => {
                self.impersonal_entry("Its dependencies are done, so it's ready")
            }
            // Reaching its start time isn't news.
            TaskState::Ready if before.status == TaskStatus::Scheduled => return None,
            TaskState::Ready => self.routine_entry("put it back in the queue"),
        })
    }

    fn entry(&self, kind: Kind, text: &str) -> Entry {
        Entry::new(self.event.at, self.actor, kind, text)
    }

    fn routine_entry(&self, text: &str) -> Entry {
        self.entry(Kind::Routine, text)
    }

    fn impersonal_entry(&self, sentence: &str) -> Entry {
        Entry::new(self.event.at, NOBODY, Kind::Routine, sentence)
    }
}

/// Turns a name such as `finch` into an entry's author, `agent:finch`.
fn format_agent(name: Option<&str>) -> String {
    match name {
        Some(name) => Principal::Agent(name).to_string(),
        None => NOBODY.to_owned(),
    }
}
