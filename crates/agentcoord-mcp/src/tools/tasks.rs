//! The tools for the task queue.

use schemars::JsonSchema;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

use super::arguments::{Arguments, WAIT, limit_wait};
use crate::command::Command;

/// The backend's limit for a task's note.
const MAX_NOTE_BYTES: usize = 4_096;

/// Adds a task to the queue, for any agent to claim.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct TaskCreate {
    title: String,
    description: Option<String>,
    /// 1 to 5; 5 is claimed first
    priority: Option<u8>,
    #[serde(default)]
    tags: Vec<String>,
    /// Tasks that must complete first; the claimer gets their results
    #[serde(default)]
    depends_on: Vec<String>,
    /// Files the task will change
    #[serde(default)]
    touches: Vec<String>,
}

impl Arguments for TaskCreate {
    fn commands(self) -> Vec<Command> {
        let command = Command::new("tasks add").input("description", self.description);
        let command = command.option("priority", self.priority).option("tag", self.tags);
        let command = command
            .option("depends-on", self.depends_on)
            .option("touches", self.touches);
        vec![command.operands([self.title])]
    }
}

/// Claims the next ready task, or the one you specify. Only one agent gets it. Finish it with task_update.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct TaskClaim {
    task: Option<String>,
    /// Match any of these
    #[serde(default)]
    tags: Vec<String>,
    /// Up to 50
    wait_s: Option<u32>,
}

impl Arguments for TaskClaim {
    fn commands(self) -> Vec<Command> {
        let command = Command::new("tasks claim")
            .option("tag", self.tags)
            .seconds("wait", limit_wait(self.wait_s));
        vec![command.operands(self.task)]
    }
}

/// Reports progress on a task you claimed, or completes, fails or releases it. If another agent now has it, stop.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct TaskUpdate {
    task: String,
    action: Action,
    /// Progress, why it failed, or what's left
    note: Option<String>,
    /// JSON or text, for done
    #[schemars(with = "Option<String>")]
    result: Option<Value>,
    /// With release: snooze the task this long
    delay_s: Option<u64>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Action {
    Progress,
    Done,
    Fail,
    Release,
}

impl Arguments for TaskUpdate {
    fn commands(self) -> Vec<Command> {
        let result = self.result.map(format_argument);
        let progress = |note| Command::new("tasks progress").option("note", note);

        // Text that the action's own command has no place for is saved as the task's note first.
        let (stray_text, command) = match (self.action, result) {
            (Action::Progress, result) => (None, progress(join_texts(self.note, result))),
            (Action::Done, None) => (None, Command::new("tasks done").input("result-text", self.note)),
            (Action::Done, Some(result)) => {
                let is_json = serde_json::from_str::<IgnoredAny>(&result).is_ok();
                let option = if is_json { "result" } else { "result-text" };
                (self.note, Command::new("tasks done").input(option, Some(result)))
            }
            (Action::Fail, result) => {
                // The command requires a reason.
                let reason = join_texts(self.note, result).unwrap_or_else(|| "failed".to_owned());
                (None, Command::new("tasks fail").option("reason", Some(reason)))
            }
            (Action::Release, result) if self.delay_s.is_some() => (
                None,
                Command::new("tasks release").option("reason", join_texts(self.note, result)),
            ),
            (Action::Release, result) => (join_texts(self.note, result), Command::new("tasks release")),
        };

        let mut commands = Vec::new();
        if let Some(text) = stray_text.filter(|text| !text.trim().is_empty()) {
            commands.push(progress(Some(shorten_note(text))).operands([self.task.clone()]));
        }
        // Every command but `release` rejects a delay, which is better than silently ignoring it.
        let delay = self.delay_s.map(|seconds| format!("{seconds}s"));
        commands.push(command.option("delay", delay).operands([self.task]));
        commands
    }
}

/// Combines both texts into one note, for an action that has no result.
fn join_texts(note: Option<String>, result: Option<String>) -> Option<String> {
    match (note, result.filter(|text| !text.trim().is_empty())) {
        (note, None) => note,
        (None, Some(result)) => Some(shorten_note(result)),
        (Some(note), Some(result)) => Some(shorten_note(format!("{note}; {result}"))),
    }
}

/// Makes stray text fit in a note, so that it can't make the action itself fail.
fn shorten_note(mut text: String) -> String {
    if text.len() > MAX_NOTE_BYTES {
        while text.len() + '…'.len_utf8() > MAX_NOTE_BYTES {
            text.pop();
        }
        text.push('…');
    }
    text
}

/// Waits for tasks to finish and returns their results. If some aren't done yet, call again or do other work.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct TaskWait {
    tasks: Vec<String>,
    /// Return as soon as one finishes
    #[serde(default)]
    any: bool,
    /// Default and maximum 50; 0 returns at once
    wait_s: Option<u32>,
}

impl Arguments for TaskWait {
    fn commands(self) -> Vec<Command> {
        let command = Command::new("tasks wait").switch("any", self.any);
        let command = command.seconds("timeout", limit_wait(self.wait_s.or(Some(WAIT))));
        vec![command.operands(self.tasks)]
    }
}

/// Lists tasks.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct TaskList {
    /// pending, claimed, blocked, completed, failed ...
    status: Option<String>,
    #[serde(default)]
    tags: Vec<String>,
    /// From the previous page
    cursor: Option<String>,
}

impl Arguments for TaskList {
    fn commands(self) -> Vec<Command> {
        let command = Command::new("tasks list")
            .option("status", self.status)
            .option("tag", self.tags);
        vec![command.option("cursor", self.cursor)]
    }
}

/// Formats a value for the command line. Strings are passed as they are, and anything else as JSON.
fn format_argument(value: Value) -> String {
    match value {
        Value::String(text) => text,
        value => value.to_string(),
    }
}
