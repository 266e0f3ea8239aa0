//! Snoozing a task: it comes back later, and the attempt doesn't count.

use agentcoord_core::lock::AcquireLock;
use agentcoord_core::owner::Lane;
use agentcoord_core::task::{Claim, ClaimRef, NewTask, SnoozeTask, TaskReason, TaskStatus};
use agentcoord_core::{Error, limits};

use crate::actor::{Scene, expect_granted, lock_request};
use crate::assert_err;

fn snooze(claim: &ClaimRef, delay: u64) -> SnoozeTask {
    SnoozeTask {
        key: claim.key.clone(),
        token: claim.token,
        delay,
        reason: Some("rate limited".to_owned()),
        task_reason: TaskReason::Plain,
    }
}

/// Checks that a task with a single attempt can be snoozed again and again, and comes back ahead of younger tasks.
pub async fn snoozed_task_keeps_its_place_and_its_attempts(scene: Scene) {
    let ada = scene.agent("ada").await;
    let single_attempt = NewTask::titled("first").max_attempts(1);
    let key = ada.create(single_attempt).await;

    for _ in 0..4 {
        let claim = ada.claim().await;
        assert_eq!((claim.key.as_str(), claim.attempt), (key.as_str(), 1));

        let snoozed = ada.run(snooze(&claim, 1_000)).await.expect("claimed");
        assert_eq!(snoozed.status, TaskStatus::Scheduled);
        assert_eq!(scene.task(&key).await.note.as_deref(), Some("rate limited"));

        scene.advance(999).await;
        assert!(matches!(ada.claim_id(&key).await, Err(Error::WrongState { .. })));
        scene.advance(1).await;
        ada.create_titled("younger").await;
    }
    assert_eq!(scene.detail(&key).await.failed_attempts, []);
}

/// Checks that a snooze ends the claim and its locks, and that only the claim's holder can snooze.
pub async fn snoozing_ends_the_claim_and_its_locks(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    ada.create_titled("a task").await;
    let claim = ada.claim().await;
    let lock = AcquireLock {
        lane: Lane::of_claim(&claim.key, claim.token),
        ..lock_request(&["a"])
    };
    expect_granted(ada.run(lock).await.expect("free"));

    assert_err!(bob.run(snooze(&claim, 1_000)).await, Error::Stale { .. });
    assert_err!(
        ada.run(snooze(&claim, limits::DURATION + 1)).await,
        Error::Invalid { .. }
    );
    ada.run(snooze(&claim, limits::DURATION)).await.expect("claimed");

    assert!(scene.holders("a").await.is_empty());
    assert_err!(ada.run(snooze(&claim, 1_000)).await, Error::Stale { .. });
    assert_err!(ada.complete(&claim).await, Error::Stale { .. });
}

/// Checks that a snooze without a delay is a plain release.
pub async fn snooze_without_a_delay_is_a_release(scene: Scene) {
    let ada = scene.agent("ada").await;
    let key = ada.create_titled("a task").await;
    let claim = ada.claim().await;

    let snoozed = ada.run(snooze(&claim, 0)).await.expect("claimed");

    assert_eq!(snoozed.status, TaskStatus::Pending);
    let again = ada.claim().await;
    assert_eq!((again.key, again.attempt), (key, 1));
}

/// Checks that a snoozed task that's cancelled doesn't come back.
pub async fn snoozed_task_can_be_cancelled(scene: Scene) {
    let ada = scene.agent("ada").await;
    let key = ada.create_titled("a task").await;
    let claim = ada.claim().await;
    ada.run(snooze(&claim, 1_000)).await.expect("claimed");

    ada.cancel(&key, None).await.expect("scheduled");
    scene.advance(1_000).await;

    assert!(matches!(ada.try_claim(&[]).await, Claim::Nothing { .. }));
    assert_eq!(scene.task(&key).await.status, TaskStatus::Cancelled);
}

/// Checks that tasks with default settings ride out a provider's ten-minute outage without using an attempt.
pub async fn snoozed_tasks_survive_a_long_outage(scene: Scene) {
    const DELAY: u64 = 200_000;
    let count = crate::size::pick(20, 200);

    let planner = scene.agent("planner").await;
    for number in 0..count {
        planner.create_titled(&format!("task {number}")).await;
    }

    for round in 0..3 {
        // Sessions don't outlive the delay without heartbeats, so each round has its own worker.
        let worker = scene.agent(&format!("worker-{round}")).await;
        for _ in 0..count {
            let claim = worker.claim().await;
            worker.run(snooze(&claim, DELAY)).await.expect("claimed");
        }
        scene.advance(DELAY).await;
    }

    let worker = scene.agent("worker").await;
    for _ in 0..count {
        let claim = worker.claim().await;
        assert_eq!(claim.attempt, 1);
        worker.complete(&claim).await.expect("claimed");
    }
}
