//! The tools for the task queue.

use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;

use super::arguments::{Arguments, WAIT, limit_wait};
use crate::command::Command;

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
    /// A progress note, or why it failed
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
        let command = match self.action {
            Action::Progress => Command::new("tasks progress").option("note", self.note),
            Action::Done => match self.result {
                Some(result) => Command::new("tasks done").input("result", Some(format_argument(result))),
                None => Command::new("tasks done").input("result-text", self.note),
            },
            Action::Fail => {
                // The command requires a reason.
                Command::new("tasks fail").option("reason", self.note.or_else(|| Some("failed".to_owned())))
            }
            // The note only serves as the reason for snoozing the task.
            Action::Release if self.delay_s.is_some() => Command::new("tasks release").option("reason", self.note),
            Action::Release => Command::new("tasks release"),
        };
        // For any other action, the command rejects a delay, which is better than silently ignoring it.
        let delay = self.delay_s.map(|seconds| format!("{seconds}s"));
        vec![command.option("delay", delay).operands([self.task])]
    }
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
