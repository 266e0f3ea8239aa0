//! The tools for the task queue.

use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;

use super::arguments::{Arguments, WAIT, at_most};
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
    /// Files that the work will change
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

/// Claims the next ready task, or a given one. Only one agent gets it. Finish it with task_update.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct TaskClaim {
    task: Option<String>,
    /// Any of these
    #[serde(default)]
    tags: Vec<String>,
    /// Up to 50
    wait_s: Option<u32>,
}

impl Arguments for TaskClaim {
    fn commands(self) -> Vec<Command> {
        let command = Command::new("tasks claim")
            .option("tag", self.tags)
            .seconds("wait", at_most(self.wait_s));
        vec![command.operands(self.task)]
    }
}

/// Reports progress on a task that you have claimed, completes it, or gives it back. If another agent has it now, stop.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct TaskUpdate {
    task: String,
    action: Action,
    /// The progress, or the reason of the failure
    note: Option<String>,
    /// JSON or text, for done
    #[schemars(with = "Option<String>")]
    result: Option<Value>,
    /// With release: snooze the task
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
            Action::Done => Command::new("tasks done").input("result", self.result.map(plain).or(self.note)),
            Action::Fail => {
                // The command demands a reason.
                Command::new("tasks fail").option("reason", self.note.or_else(|| Some("failed".to_owned())))
            }
            Action::Release => Command::new("tasks release").option("reason", self.delay_s.and(self.note)),
        };
        // With another action, the command refuses the delay, which is better than ignoring it.
        let delay = self.delay_s.map(|seconds| format!("{seconds}s"));
        vec![command.option("delay", delay).operands([self.task])]
    }
}

/// Waits for tasks to end, and returns their results. If some are unfinished, call again or do other work.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct TaskWait {
    tasks: Vec<String>,
    /// Return when the first one ends
    #[serde(default)]
    any: bool,
    /// Default and maximum 50; 0 just reads
    wait_s: Option<u32>,
}

impl Arguments for TaskWait {
    fn commands(self) -> Vec<Command> {
        let command = Command::new("tasks wait").switch("any", self.any);
        let command = command.seconds("timeout", at_most(self.wait_s.or(Some(WAIT))));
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
    /// From the last page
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

/// Returns a value as the command line reads it: a text as it is, all else as JSON.
fn plain(value: Value) -> String {
    match value {
        Value::String(text) => text,
        value => value.to_string(),
    }
}
