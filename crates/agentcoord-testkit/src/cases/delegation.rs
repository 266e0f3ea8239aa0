//! Delegating a claim: another session holds it on the agent's behalf.

use agentcoord_core::Error;
use agentcoord_core::lock::AcquireLock;
use agentcoord_core::owner::Lane;
use agentcoord_core::task::{Claim, ClaimRef, DelegateTask, TaskReason, TaskStatus};

use crate::actor::{Scene, TestClient, expect_granted, lock_request};
use crate::assert_err;

fn delegate(claim: &ClaimRef, to: &TestClient, lease: Option<u64>) -> DelegateTask {
    DelegateTask {
        key: claim.key.clone(),
        token: claim.token,
        to: to.session().clone(),
        lease,
        note: Some("landing".to_owned()),
        task_reason: TaskReason::Plain,
    }
}

/// Checks that a delegated task stays claimed after its agent has left, and that the agent gets the credit for it.
pub async fn delegated_claim_outlives_the_session_that_made_it(scene: Scene) {
    let ada = scene.agent("ada").await;
    let queue = scene.agent("queue").await;
    let bob = scene.agent("bob").await;
    let key = ada.create_titled("a task").await;
    let claim = ada.claim().await;
    let lock = AcquireLock {
        lane: Lane::of_claim(&claim.key, claim.token),
        ..lock_request(&["a"])
    };
    expect_granted(ada.run(lock).await.expect("free"));

    ada.run(delegate(&claim, &queue, None)).await.expect("claimed");

    assert!(scene.holders("a").await.is_empty());
    assert_err!(ada.complete(&claim).await, Error::Stale { .. });
    ada.deregister().await;
    assert!(matches!(bob.try_claim(&[]).await, Claim::Nothing { .. }));

    queue.complete(&claim).await.expect("delegated");
    let task = scene.task(&key).await;
    assert_eq!((task.status, task.attempt), (TaskStatus::Completed, 1));
    assert_eq!(task.name.as_deref(), Some("ada"));
}

/// Checks that a claim can come back, and that each move replaces its deadline.
pub async fn delegated_claim_can_be_passed_back(scene: Scene) {
    let ada = scene.agent("ada").await;
    let queue = scene.agent("queue").await;
    let key = ada.create_titled("a task").await;
    let claim = ada.claim().await;

    ada.run(delegate(&claim, &ada, Some(1_000))).await.expect("claimed");
    ada.run(delegate(&claim, &queue, None)).await.expect("claimed");
    scene.advance(2_000).await;
    queue.run(delegate(&claim, &ada, Some(1_000))).await.expect("delegated");

    assert_eq!(scene.task(&key).await.session.as_ref(), Some(ada.session()));
    assert_err!(queue.complete(&claim).await, Error::Stale { .. });

    scene.advance(1_000).await;
    scene.settle().await;
    assert_eq!(scene.task(&key).await.status, TaskStatus::Pending);
}

/// Checks that a refused delegation leaves the claim where it was.
pub async fn only_the_holder_delegates_and_only_to_a_live_session(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    ada.create_titled("a task").await;
    let claim = ada.claim().await;

    assert_err!(bob.run(delegate(&claim, &bob, None)).await, Error::Stale { .. });
    bob.deregister().await;
    assert_err!(ada.run(delegate(&claim, &bob, None)).await, Error::Stale { .. });

    ada.complete(&claim).await.expect("still claimed");
}
