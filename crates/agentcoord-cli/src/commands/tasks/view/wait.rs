//! Says what a task's handler is waiting for.

use agentcoord::WaitCause;
use agentcoord::core::task::Task;
use serde::Serialize;

use crate::output::Stamp;
use crate::output::text::count;

#[derive(Clone, Debug, Serialize)]
pub(crate) struct WaitView {
    pub(super) step: String,
    kind: &'static str,
    /// The approval's short ID.
    pub(crate) approval: Option<String>,
    /// How many subtasks the step has, including the finished ones.
    subtasks: Option<usize>,
    /// When a sleep ends.
    until: Option<Stamp>,
}

impl WaitView {
    pub(crate) fn from_task(task: &Task) -> Option<Self> {
        let wait = task.facts().wait()?;
        let mut view = Self {
            kind: wait.cause.word(),
            step: wait.step.to_owned(),
            approval: None,
            subtasks: None,
            until: None,
        };

        match wait.cause {
            WaitCause::Approval(id) => view.approval = Some(id.to_owned()),
            WaitCause::Subtasks(number) => view.subtasks = Some(number),
            WaitCause::Sleep => view.until = task.next_attempt_at.map(Stamp),
            _ => {}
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
        if self.kind == WaitCause::Message.word() {
            return format!("a message ({})", self.step);
        }
        format!("a timer ({})", self.until.unwrap_or_else(Stamp::now).ahead())
    }
}
