//! Claims that wait for a task: hand-offs, timeouts and withdrawals.

use agentcoord_core::task::{Claim, ClaimTask, CreateTasks, NewTask, TaskStatus};
use agentcoord_core::{Error, limits};

use super::tasks::tagged_task;
use crate::actor::{Scene, expect_claimed, expect_waiting};
use crate::assert_err;

/// Checks that creating a task hands it to the longest-waiting agent that matches, in the same transaction and with one
/// wake-up.
pub async fn create_hands_off_to_the_longest_waiting_agent(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.agent("eve").await;
    expect_waiting(ada.wait_claim(&["frontend"]).await);
    let first = expect_waiting(bob.wait_claim(&["backend"]).await);
    let second = expect_waiting(eve.wait_claim(&[]).await);

    let before = scene.csn().await;
    let key = scene
        .human("grace")
        .await
        .create(tagged_task("a task", &["backend"]))
        .await;
    assert_eq!(scene.wakeups(before).await, [first.as_str()]);

    let claim = expect_claimed(bob.confirm_task(&first).await);
    assert_eq!((claim.key.as_str(), claim.attempt), (key.as_str(), 1));
    assert_eq!(expect_waiting(eve.confirm_task(&second).await), second);
    assert_eq!(scene.task(&key).await.name.as_deref(), Some("bob"));
}

/// Checks that an unconfirmed hand-off goes to the next waiter and does not count as an attempt or a crash.
pub async fn an_unconfirmed_hand_off_moves_on(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let first = expect_waiting(ada.wait_claim(&[]).await);
    let second = expect_waiting(bob.wait_claim(&[]).await);
    let key = scene.human("grace").await.create_titled("a task").await;

    scene.advance(limits::OFFER).await;
    scene.settle().await;

    let claim = expect_claimed(bob.confirm_task(&second).await);
    assert_eq!((claim.key.as_str(), claim.attempt), (key.as_str(), 1));
    assert_eq!(
        expect_waiting(ada.confirm_task(&first).await),
        first,
        "ada is still waiting"
    );
    assert_eq!(scene.task(&key).await.crashes, 0);
}

/// Checks that each task wakes one agent: two tasks created together wake two agents.
pub async fn each_task_wakes_one_agent(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.agent("eve").await;
    let first = expect_waiting(ada.wait_claim(&[]).await);
    let second = expect_waiting(bob.wait_claim(&[]).await);
    let third = expect_waiting(eve.wait_claim(&[]).await);

    let before = scene.csn().await;
    let tasks = vec![NewTask::titled("one"), NewTask::titled("two")];
    let grace = scene.human("grace").await;
    let created = grace.run(CreateTasks::new(tasks)).await.expect("accepted");

    assert_eq!(scene.wakeups(before).await, [first.as_str(), second.as_str()]);
    assert_eq!(expect_claimed(ada.confirm_task(&first).await).key, created.items[0].key);
    assert_eq!(
        expect_claimed(bob.confirm_task(&second).await).key,
        created.items[1].key
    );
    expect_waiting(eve.confirm_task(&third).await);
}

/// Checks that a task is never handed to a waiter whose session has ended.
pub async fn a_task_never_goes_to_a_dead_waiter(scene: Scene) {
    let dead = scene.agent("dead").await;
    let eve = scene.agent("eve").await;
    expect_waiting(dead.wait_claim(&[]).await);
    let ticket = expect_waiting(eve.wait_claim(&[]).await);

    for _ in 0..2 {
        scene.advance(limits::SESSION_TTL / 2).await;
        eve.heartbeat().await;
    }

    scene.human("grace").await.create_titled("a task").await;
    expect_claimed(eve.confirm_task(&ticket).await);
}

/// Checks that a claim that times out leaves the queue, and that its client is woken.
pub async fn waiting_claim_times_out(scene: Scene) {
    let ada = scene.agent("ada").await;
    let body = ClaimTask {
        wait: Some(2_000),
        ..ClaimTask::new(Vec::new())
    };
    let ticket = expect_waiting(ada.run(body).await.expect("accepted"));

    scene.advance(2_000).await;
    let before = scene.csn().await;
    let key = scene.human("grace").await.create_titled("a task").await;

    assert!(scene.wakeups(before).await.contains(&ticket.to_string()));
    assert!(matches!(ada.confirm_task(&ticket).await, Claim::Lapsed { .. }));
    assert_eq!(scene.task(&key).await.status, TaskStatus::Pending);
}

/// Checks that a claim still gets a task that's offered in the same transaction in which its wait times out.
pub async fn claim_gets_a_task_at_its_deadline(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let mut new_task = NewTask::titled("a task");
    new_task.lease = Some(2_000);
    let key = bob.create(new_task).await;
    bob.claim().await;

    let body = ClaimTask {
        wait: Some(2_000),
        ..ClaimTask::new(Vec::new())
    };
    let ticket = expect_waiting(ada.run(body).await.expect("accepted"));

    scene.advance(2_000).await;
    scene.settle().await;
    assert_eq!(expect_claimed(ada.confirm_task(&ticket).await).key, key);
}

/// Checks that a withdrawn claim returns its task to its place without counting the attempt. A withdrawn wait leaves
/// the queue.
pub async fn withdrawn_claim_releases_its_task(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let key = ada.create_titled("a task").await;

    let op = ada.op(ClaimTask::new(Vec::new()));
    expect_claimed(ada.send(&op).await.expect("accepted"));
    assert_eq!(ada.withdraw_task(op.request).await.as_deref(), Some(key.as_str()));
    assert_eq!(bob.claim().await.attempt, 1);

    let op = ada.op(ClaimTask::new(Vec::new()));
    expect_waiting(ada.send(&op).await.expect("accepted"));
    assert_eq!(ada.withdraw_task(op.request).await, None);
    let next = bob.create_titled("next").await;
    assert_eq!(scene.task(&next).await.status, TaskStatus::Pending);

    let late = ada.op(ClaimTask::new(Vec::new()));
    ada.withdraw_task(late.request).await;
    assert_err!(ada.send(&late).await, Error::TooOld { .. });
    assert_eq!(scene.task(&next).await.status, TaskStatus::Pending);
}

/// Checks that a repeated claim returns the same task, so a lost response doesn't lose the task.
pub async fn retried_claim_returns_the_same_task(scene: Scene) {
    let ada = scene.agent("ada").await;
    ada.create_titled("first").await;
    ada.create_titled("second").await;

    let op = ada.op(ClaimTask::new(Vec::new()));
    let first = expect_claimed(ada.send(&op).await.expect("accepted"));
    assert_eq!(expect_claimed(ada.send(&op).await.expect("accepted")), first);
    assert!(matches!(ada.try_claim(&[]).await, Claim::Claimed(other) if other.key != first.key));
}
