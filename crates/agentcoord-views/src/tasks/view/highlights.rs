//! The parts of a task that its page in the dashboard lays out itself.

use agentcoord::core::task::TaskStatus;
use agentcoord::core::time::WallMs;
use agentcoord::monitoring::task_state::TaskState;
use agentcoord::workflow::StepKind;

use super::TaskView;
use super::workflow::StepView;

pub struct Highlights {
    pub state: TaskState,
    pub word: &'static str,
    pub payload: Option<String>,
    pub error: Option<String>,
    pub error_step: Option<String>,
    pub error_location: Option<String>,
    pub running_step: Option<String>,
    pub steps: Vec<StepRow>,
}

pub struct StepRow {
    pub name: String,
    pub is_wait: bool,
    pub start: WallMs,
    /// `None` while the task is waiting here.
    pub end: Option<WallMs>,
    pub tokens: Option<String>,
    /// The start of its result, or what it's waiting for.
    pub summary: String,
    pub has_result: bool,
    pub approval: Option<String>,
}

impl From<&StepView> for StepRow {
    fn from(step: &StepView) -> Self {
        let approval = step.approval.as_ref().filter(|request| request.status.is_some());
        Self {
            name: step.name.clone(),
            is_wait: !matches!(step.step_kind, StepKind::Step { .. }),
            start: step.saved_at.0.saturating_sub(step.took),
            end: (!step.is_open()).then(|| step.saved_at.0 + step.withdrawn_after.unwrap_or(0)),
            tokens: step.tokens.map(|tokens| tokens.describe_briefly()),
            summary: step.describe_result(),
            has_result: step.result.is_some(),
            approval: approval.map(|request| request.id.clone()),
        }
    }
}

impl TaskView {
    /// Moves the highlights out of this view, so that printing the rest doesn't repeat them.
    pub fn take_highlights(&mut self) -> Highlights {
        let payload = self.details.as_mut().and_then(|details| details.payload.take());
        let workflow = self.workflow.get_or_insert_default();
        workflow.hides_steps = true;

        Highlights {
            state: self.state,
            word: self.word,
            payload: payload.map(|payload| payload.pretty()),
            // A task that has recovered keeps its last error, which only belongs in its history.
            error: self.error.take().filter(|_| self.status != TaskStatus::Completed),
            error_step: workflow.error_step.take(),
            error_location: workflow.error_location.take(),
            running_step: workflow.running_step.clone(),
            steps: workflow.saved_steps.iter().map(StepRow::from).collect(),
        }
    }

    pub fn hide_failed_attempts(&mut self) {
        if let Some(details) = &mut self.details {
            details.failed_attempts.clear();
        }
    }
}
