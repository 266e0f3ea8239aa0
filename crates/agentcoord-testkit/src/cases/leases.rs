//! How long a claim lasts: leases and lost workers.

use agentcoord_core::Error;
use agentcoord_core::agent::EvictAgent;
use agentcoord_core::ids::Ticket;
use agentcoord_core::limits;
use agentcoord_core::task::{Claim, ClaimTask, ExtendTask, NewTask, ProlongTask, TaskStatus};

use crate::actor::{Scene, expect_claimed, expect_waiting};
use crate::assert_err;

/// Checks that a dead worker's task returns to its place in the queue, and that the crash doesn't count as a failed
/// attempt.
pub async fn a_dead_workers_task_returns_to_the_queue(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let new_task = NewTask::titled("first").max_attempts(1);
    let key = ada.create(new_task).await;
    bob.create_titled("second").await;
    let claim = ada.claim().await;

    for _ in 0..2 {
        scene.advance(limits::SESSION_TTL / 2).await;
        bob.heartbeat().await;
    }

    let again = bob.claim().await;
    assert_eq!(
        (again.key.as_str(), again.attempt),
        (key.as_str(), 1),
        "a crash isn't a failed attempt"
    );
    assert_eq!(scene.task(&key).await.crashes, 1);
    assert_err!(ada.complete(&claim).await, Error::Stale { .. });
}

/// Checks that a task that loses too many workers is marked dead and doesn't hold up the queue.
pub async fn task_is_dead_after_too_many_crashes(scene: Scene) {
    let boss = scene.agent("boss").await;
    let new_task = NewTask::titled("poison").priority(5);
    let key = boss.create(new_task).await;
    let next = boss.create_titled("next").await;

    for number in 0..limits::MAX_CRASHES {
        let victim = scene.agent(&format!("victim {number}")).await;
        assert_eq!(victim.claim().await.key, key);
        victim.deregister().await;
    }

    let task = scene.task(&key).await;
    assert_eq!((task.status, task.crashes), (TaskStatus::Dead, limits::MAX_CRASHES));
    assert!(task.record.error.is_some_and(|e| e.contains("workers")));
    assert_eq!(boss.claim().await.key, next);
}

/// Checks that a task returns to its place however often a person evicts its worker, because an eviction isn't a crash.
/// The task's attempt history names the person.
pub async fn a_task_survives_evictions_of_its_workers(scene: Scene) {
    let boss = scene.agent("boss").await;
    let eve = scene.human("eve").await;
    let key = boss.create_titled("a task").await;

    for number in 0..=limits::MAX_CRASHES {
        let victim = scene.agent(&format!("victim {number}")).await;
        assert_eq!(victim.claim().await.key, key);
        let evict = EvictAgent {
            session: None,
            agent: Some(victim.agent().to_owned()),
            reason: "it hangs".to_owned(),
            audit: "{}".to_owned(),
        };
        eve.run(evict).await.expect("people are allowed to do this");
    }

    let detail = scene.detail(&key).await;
    assert_eq!(
        (detail.task.status, detail.task.crashes, detail.task.attempt),
        (TaskStatus::Pending, 0, 0)
    );
    assert_eq!(detail.failed_attempts.len(), limits::MAX_CRASHES as usize + 1);
    assert!(
        detail
            .failed_attempts
            .iter()
            .all(|lost| lost.reason == "evicted by human:eve: it hangs")
    );
}

/// Checks that a claim expires with its lease unless the lease is extended. Heartbeats don't extend it.
pub async fn claim_expires_unless_extended(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let mut new_task = NewTask::titled("a task");
    new_task.lease = Some(5_000);
    let key = ada.create(new_task).await;
    let claim = ada.claim().await;

    scene.advance(4_000).await;
    let request = ExtendTask {
        key: key.clone(),
        token: claim.token,
        lease: 5_000,
    };
    ada.run(request).await.expect("claimed");

    scene.advance(4_999).await;
    ada.heartbeat().await;
    assert!(matches!(bob.try_claim(&[]).await, Claim::Nothing { .. }));

    scene.advance(1).await;
    assert_eq!(bob.claim().await.key, key);
    assert_err!(ada.complete(&claim).await, Error::Stale { owner: Some(owner), .. } if owner == "bob");
}

/// Checks that the time is added to what's left, and only by the claim's holder.
pub async fn prolonging_adds_to_a_lease_but_never_starts_one(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    ada.create(NewTask::titled("no lease")).await;
    let unlimited = ada.claim().await;
    let mut new_task = NewTask::titled("a task");
    new_task.lease = Some(5_000);
    let key = ada.create(new_task).await;
    let limited = ada.claim().await;

    scene.advance(4_000).await;
    for (claim, left) in [(&unlimited, 0), (&limited, 3_000)] {
        let request = ProlongTask::new(&claim.key, claim.token, 2_000);
        assert_err!(bob.run(request.clone()).await, Error::Stale { .. });
        assert_eq!(ada.run(request).await.expect("claimed").left, left);
    }

    scene.advance(2_999).await;
    assert!(matches!(bob.try_claim(&[]).await, Claim::Nothing { .. }));
    scene.advance(1).await;
    assert_eq!(bob.claim().await.key, key);
}

/// Checks that a claim's lease takes precedence over the task's lease.
pub async fn claim_lease_overrides_task_lease(scene: Scene) {
    let ada = scene.agent("ada").await;
    let mut new_task = NewTask::titled("a task");
    new_task.lease = Some(5_000);
    let key = ada.create(new_task).await;

    let body = ClaimTask {
        lease: Some(1_000),
        ..ClaimTask::new(Vec::new())
    };
    expect_claimed(ada.run(body).await.expect("accepted"));

    scene.advance(1_000).await;
    scene.settle().await;
    assert_eq!(scene.task(&key).await.status, TaskStatus::Pending);
}

/// Checks that a claim's fallback lease applies if neither the claim nor the task has a lease, no matter how the task
/// was claimed.
pub async fn fallback_lease_applies_last(scene: Scene) {
    let ada = scene.agent("ada").await;
    for (claim_lease, task_lease, expected_lease) in [
        (Some(1_000), None, 1_000),
        (None, Some(5_000), 5_000),
        (None, None, 9_000),
    ] {
        let body = ClaimTask {
            lease: claim_lease,
            fallback: Some(9_000),
            ..ClaimTask::new(Vec::new())
        };
        let task = || {
            let mut task = NewTask::titled("a task");
            task.lease = task_lease;
            task
        };

        let immediate = ada.create(task()).await;
        expect_claimed(ada.run(body.clone()).await.expect("accepted"));

        let ticket = expect_waiting(ada.run(body.clone()).await.expect("accepted"));
        let waited_for = ada.create(task()).await;
        expect_claimed(ada.confirm_task(&ticket).await);

        let named = ada.create(task()).await;
        let request = ClaimTask {
            id: Some(named.clone()),
            ..body
        };
        expect_claimed(ada.run(request).await.expect("accepted"));

        let (_, clock) = scene.store().now().await.expect("readable");
        for key in [immediate, waited_for, named] {
            assert_eq!(scene.task(&key).await.deadline, Some(clock.now + expected_lease));
        }
    }
}

/// Checks that when a lease expires, its holder is woken with the claim's ticket.
pub async fn holder_is_woken_when_its_lease_expires(scene: Scene) {
    let ada = scene.agent("ada").await;
    ada.create_titled("a task").await;
    let request = ClaimTask {
        lease: Some(1_000),
        ..ClaimTask::new(Vec::new())
    };
    let op = ada.op(request);
    expect_claimed(ada.send(&op).await.expect("accepted"));

    scene.advance(1_000).await;
    let before = scene.csn().await;
    scene.settle().await;

    assert_eq!(
        scene.wakeups(before).await,
        [Ticket::of(ada.client(), op.request).as_str()]
    );
}

/// Checks that a failure reported by a stale worker is not written to the new owner's task.
pub async fn a_stale_workers_failure_is_not_written(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let mut new_task = NewTask::titled("a task");
    new_task.lease = Some(1_000);
    let key = ada.create(new_task).await;
    let old = ada.claim().await;

    scene.advance(1_000).await;
    let new = bob.claim().await;

    assert_err!(ada.fail(&old, "too late", false).await, Error::Stale { .. });
    let task = scene.task(&key).await;
    assert_eq!(
        (task.status, task.error.clone(), task.token),
        (TaskStatus::Claimed, None, Some(new.token))
    );

    bob.complete(&new).await.expect("claimed");
}
