//! A task's limits, which refuse a call before it acts.

use agentcoord_core::limits::{SAVED_STEPS, STEPS_AT_ONCE};
use agentcoord_core::workflow::{CallLogRecord, SavedStep, StepIdentity, StepKind};

use crate::replay::error::WorkflowError;
use crate::replay::{Caller, Description, History, Method, Replay};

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
fn enqueues_do_not_count() {
    let identity = |number: usize| StepIdentity {
        label: Some("bill".to_owned()),
        number: u32::try_from(number).ok(),
        arguments: vec![number as u64],
        is_enqueue: true,
        ..StepIdentity::default()
    };
    let enqueues = (1..=SAVED_STEPS).map(|number| {
        let mut step = SavedStep::sample(&format!("bill#{number}"), StepKind::Step { order: 1 }, Some("1"));
        step.identity = Some(Box::new(identity(number)));
        step
    });
    let mut replay = Replay::default();
    replay.load(History::new(enqueues.collect(), CallLogRecord::default(), None).unwrap());

    let caller = Caller {
        description: Some(Description {
            identity: identity(SAVED_STEPS + 1),
            ..Description::default()
        }),
        ..Caller::default()
    };
    let name = replay.open(Method::Step, "bill", caller).unwrap().name;
    replay.start(&name).unwrap();
    start(&mut replay, Method::Step, "report").unwrap();
}

#[test]
fn approvals_and_subtasks_have_a_lower_limit_than_other_calls() {
    let kind = StepKind::Subtasks { count: 1 };
    start(&mut resume_after(STEPS_AT_ONCE - 1, kind), Method::Approval, "last").unwrap();
    start(&mut resume_after(STEPS_AT_ONCE, kind), Method::Sleep, "pause").unwrap();

    let refusal = start(&mut resume_after(STEPS_AT_ONCE, kind), Method::Approval, "extra").unwrap_err();
    assert!(refusal.to_string().contains("at most 2000 approvals"), "{refusal}");
}
