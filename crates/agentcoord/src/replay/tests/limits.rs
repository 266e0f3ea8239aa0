//! A task's limits, which refuse a call before it acts.

use agentcoord_core::limits::{SAVED_STEPS, STEPS_AT_ONCE};
use agentcoord_core::workflow::{CallLogRecord, SavedStep, StepKind};

use crate::replay::error::WorkflowError;
use crate::replay::{Caller, History, Method, Replay};

/// Starts a run of a task that has saved this many calls of one kind.
fn resume_after(count: usize, kind: StepKind) -> Replay {
    let steps = (0..count).map(|number| SavedStep::sample(&number.to_string(), kind, Some("1")));
    let mut replay = Replay::default();
    replay.load(History::new(steps.collect(), CallLogRecord::default(), None).unwrap());
    replay
}

fn start(replay: &mut Replay, method: Method, name: &str) -> Result<(), WorkflowError> {
    replay.open(method, name, Caller::default())?;
    replay.start(name)
}

#[test]
fn a_task_has_a_limited_number_of_steps() {
    let mut replay = resume_after(SAVED_STEPS - 1, StepKind::Step { order: 1 });
    start(&mut replay, Method::Step, "last").unwrap();

    let record = replay.history.draft().unwrap().unwrap().record;
    assert!(matches!(&record.warnings[..], [warning] if warning.contains("has made 20000 steps")));
    let refusal = start(&mut replay, Method::Step, "extra").unwrap_err().to_string();
    assert!(
        refusal.contains("`extra`: a task can have at most 25000 steps"),
        "{refusal}"
    );
}

#[test]
fn approvals_and_subtasks_have_a_lower_limit_than_other_calls() {
    let kind = StepKind::Subtasks { count: 1 };
    start(&mut resume_after(STEPS_AT_ONCE - 1, kind), Method::Approval, "last").unwrap();
    start(&mut resume_after(STEPS_AT_ONCE, kind), Method::Sleep, "pause").unwrap();

    let refusal = start(&mut resume_after(STEPS_AT_ONCE, kind), Method::Approval, "extra").unwrap_err();
    assert!(refusal.to_string().contains("at most 2000 approvals"), "{refusal}");
}
