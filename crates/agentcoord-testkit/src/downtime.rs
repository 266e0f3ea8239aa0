//! Checks that waits follow the calendar through a restart, while leases pause.
//!
//! This isn't a conformance case, because a harness only has one epoch.

use agentcoord_core::approval::{ApprovalStatus, RequestApproval};
use agentcoord_core::task::{SnoozeTask, TaskReason, TaskStatus, WaitCause};
use agentcoord_core::workflow::StepKind;
use agentcoord_core::{Error, limits};

use crate::actor::{Scene, TestClient, numbered_tasks};
use crate::assert_err;

const DAY: u64 = 24 * 3_600_000;

/// Runs the check. `restart` returns a scene with the same data and clock, in a later epoch.
pub async fn run(before: &Scene, restart: impl FnOnce() -> Scene) {
    let ada = before.agent("ada").await;
    ada.hold_for(&["a"], 10_000).await;
    let mut overdue = start_waits(&ada, DAY).await;
    for _ in 0..limits::WORK_PER_STEP {
        let run = ada.start_workflow().await;
        run.wait_for_approval("publish").await;
        overdue.push(run.claim.key);
    }
    let later = start_waits(&ada, 3 * DAY).await;
    let request = |expires_in| RequestApproval {
        expires_in,
        ..RequestApproval::new("deploy", "2.0")
    };
    let expired = ada.request(request(2 * DAY)).await;
    let open = ada.request(request(3 * DAY)).await;

    before.advance(2 * DAY).await;
    let scene = restart();

    // The first transaction doesn't get as far as this request.
    assert_err!(
        scene.human("eve").await.approve(&expired).await,
        Error::WrongState { .. }
    );
    scene.settle().await;
    assert_eq!(scene.approval_status(&expired).await, ApprovalStatus::Expired);
    assert_eq!(
        scene.count_with_status(&overdue, TaskStatus::Pending).await,
        overdue.len()
    );
    assert_eq!(scene.holders("a").await, ["ada"]);

    for (elapsed, task, approval) in [
        (DAY - 1, TaskStatus::Scheduled, ApprovalStatus::Pending),
        (1, TaskStatus::Pending, ApprovalStatus::Expired),
    ] {
        scene.advance(elapsed).await;
        scene.settle().await;
        assert_eq!(scene.count_with_status(&later, task).await, later.len());
        assert_eq!(scene.approval_status(&open).await, approval);
    }
}

/// Starts a sleep, a wait for a message, a wait for subtasks and a snooze. Returns their tasks.
async fn start_waits(agent: &TestClient, duration: u64) -> Vec<String> {
    let mut keys = Vec::new();
    for (kind, awaited) in [
        (StepKind::Sleep, WaitCause::Sleep),
        (StepKind::Receive { number: 0 }, WaitCause::Message),
        (StepKind::Subtasks { count: 1 }, WaitCause::Subtasks(1)),
    ] {
        let run = agent.start_workflow().await;
        run.spawn("wait", numbered_tasks(1)).await;
        run.start_wait(kind, "wait", Some(duration)).await;
        assert_eq!(run.park("wait", awaited).await, TaskStatus::Scheduled);
        keys.push(run.claim.key);
    }

    let claim = agent.start_workflow().await.claim;
    let snooze = SnoozeTask {
        key: claim.key,
        token: claim.token,
        delay: duration,
        reason: None,
        task_reason: TaskReason::Plain,
    };
    keys.push(agent.run(snooze).await.expect("claimed").key);
    keys
}
