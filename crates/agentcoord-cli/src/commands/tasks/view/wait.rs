//! Says what a task's handler is waiting for.

use agentcoord::core::task::Task;
use agentcoord::{Awaited, StepKind};
use serde::Serialize;

use crate::output::Stamp;
use crate::output::text::count;

#[derive(Clone, Debug, Serialize)]
pub(crate) struct WaitView {
    pub(super) step: String,
    kind: StepKind,
    /// The approval's short ID.
    pub(super) approval: Option<String>,
    /// How many subtasks the step has, including the finished ones.
    subtasks: Option<usize>,
    /// When a sleep ends.
    until: Option<Stamp>,
}

impl WaitView {
    pub(crate) fn from_task(task: &Task) -> Option<Self> {
        let wait = task.wait()?;
        let mut view = Self {
            kind: wait.kind(),
            step: wait.step,
            approval: None,
            subtasks: None,
            until: None,
        };

        match wait.awaited {
            Awaited::Approval(id) => view.approval = Some(id),
            Awaited::Subtasks(number) => view.subtasks = Some(number),
            Awaited::Time => view.until = task.next_attempt_at.map(Stamp),
        }
        Some(view)
    }

    /// Returns the words that follow "waits for".
    pub(crate) fn describe(&self) -> String {
        if let Some(id) = &self.approval {
            return format!("approval {id}");
        }
        if let Some(number) = self.subtasks {
            return count(number as u64, "subtask");
        }
        format!("a timer ({})", self.until.unwrap_or_else(Stamp::now).ahead())
    }
}
