//! Failed attempts, start times, and cancelling and retrying tasks.

use std::time::Duration;

use agentcoord_core::Error;
use agentcoord_core::ids::Ticket;
use agentcoord_core::limits;
use agentcoord_core::task::{Backoff, Claim, ClaimTask, FailTask, FailedAttemptRecord, NewTask, TaskStatus};
use agentcoord_core::time::Clock;

use crate::actor::{Scene, expect_claimed, expect_waiting};
use crate::assert_err;

fn task_with_backoff(first: u64, max: u64, max_attempts: u32) -> NewTask {
    NewTask::titled("fragile").max_attempts(max_attempts).backoff(Backoff {
        first,
        most: max,
        jitter: 0,
    })
}

/// Checks that the backoff doubles after each failure, up to the maximum.
pub async fn backoff_doubles_after_each_failure(scene: Scene) {
    let ada = scene.agent("ada").await;
    let key = ada.create(task_with_backoff(1_000, 3_000, 5)).await;

    for delay in [1_000, 2_000, 3_000, 3_000] {
        let claim = ada.claim().await;
        assert_eq!(
            ada.fail(&claim, "no luck", true).await.expect("claimed").status,
            TaskStatus::Scheduled
        );
        assert_eq!(
            scene.task(&key).await.next_attempt_at,
            Some(scene.clock().read().wall + delay)
        );

        scene.advance(delay - 1).await;
        assert!(
            matches!(ada.try_claim(&[]).await, Claim::Nothing { pending: 0 }),
            "it rests"
        );
        assert_err!(ada.claim_id(&key).await, Error::WrongState { actual, .. } if actual == "scheduled");
        scene.advance(1).await;
    }
    assert_eq!(ada.claim().await.attempt, 5);
}

/// Checks that the backoff is jittered by the random value in the operation.
pub async fn backoff_is_jittered(scene: Scene) {
    let ada = scene.agent("ada").await;
    for (chance, delay) in [(0, 800), (500, 1_000), (1_000, 1_200)] {
        let key = ada.create_titled("fragile").await;
        let claim = expect_claimed(ada.claim_id(&key).await.expect("pending"));
        let reason = "no luck".to_owned();
        let fail = FailTask {
            chance,
            ..FailTask::new(key.clone(), claim.token, reason, true, "{}".to_owned())
        };
        ada.run(fail).await.expect("claimed");
        assert_eq!(
            scene.task(&key).await.next_attempt_at,
            Some(scene.clock().read().wall + delay),
            "chance {chance}"
        );
    }
}

/// Checks that a retry is due after the longer of its backoff and the delay that its failure has asked for.
pub async fn a_retry_waits_for_as_long_as_its_failure_asks(scene: Scene) {
    let ada = scene.agent("ada").await;
    for (min_delay, delay) in [(500, 1_000), (90_000, 90_000)] {
        let key = ada.create(task_with_backoff(1_000, 3_000, 5)).await;
        let claim = expect_claimed(ada.claim_id(&key).await.expect("pending"));
        let fail = FailTask {
            min_delay: Some(min_delay),
            ..FailTask::new(key.clone(), claim.token, "busy".to_owned(), true, "{}".to_owned())
        };
        ada.run(fail).await.expect("claimed");

        let now = scene.clock().read().wall;
        assert_eq!(scene.task(&key).await.next_attempt_at, Some(now + delay));
    }
}

/// Checks that after its backoff, a task goes to a waiting agent and is claimed ahead of newer tasks.
pub async fn task_keeps_its_place_after_backoff(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let key = ada.create(task_with_backoff(1_000, 1_000, 3)).await;
    ada.fail(&ada.claim().await, "no luck", true).await.expect("claimed");
    let ticket = expect_waiting(bob.wait_claim(&[]).await);

    scene.advance(1_000).await;
    let before = scene.csn().await;
    scene.settle().await;
    assert_eq!(scene.wakeups(before).await, [ticket.as_str()]);

    let claim = expect_claimed(bob.confirm_task(&ticket).await);
    assert_eq!((claim.key.as_str(), claim.attempt), (key.as_str(), 2));

    bob.fail(&claim, "no luck", true).await.expect("claimed");
    ada.create_titled("younger").await;
    scene.advance(1_000).await;
    assert_eq!(bob.claim().await.key, key);
}

/// Checks that the reason for every failure and crash is kept, along with the worker and time, even after a manual
/// retry.
pub async fn every_attempts_reason_is_kept(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let mut new_task = task_with_backoff(0, 0, 2);
    new_task.lease = Some(5_000);
    let key = ada.create(new_task).await;

    ada.fail(&ada.claim().await, "no disk", true).await.expect("claimed");
    bob.claim().await;
    scene.advance(5_000).await;
    let claim = ada.claim().await;
    assert_eq!(claim.attempt, 2, "a crash doesn't count as an attempt");
    ada.deregister().await;

    let claim = bob.claim().await;
    let logged = scene.store().audit().extent().await.expect("readable").entries;
    bob.fail(&claim, "no disk again", true).await.expect("claimed");
    assert_eq!(
        scene.store().audit().extent().await.expect("readable").entries,
        logged + 1,
        "a dead letter is audited"
    );

    bob.redrive(&key).await.expect("dead");
    bob.fail(&bob.claim().await, "never", false).await.expect("claimed");
    assert_eq!(
        scene.store().audit().extent().await.expect("readable").entries,
        logged + 2
    );

    let detail = scene.detail(&key).await;
    let attempts: Vec<_> = detail
        .failed_attempts
        .iter()
        .map(|s| {
            (
                s.attempt,
                s.crashed == Some(true),
                s.reason.as_str(),
                s.name.as_deref().unwrap_or_default(),
            )
        })
        .collect();
    assert_eq!(
        attempts,
        [
            (1, false, "no disk", "ada"),
            (2, true, "its lease ended", "bob"),
            (2, true, "deregistered", "ada"),
            (2, false, "no disk again", "bob"),
            (1, false, "never", "bob"),
        ]
    );
    assert!(detail.failed_attempts.is_sorted_by_key(|s| s.at));
    assert_eq!(detail.task.error.as_deref(), Some("never"));
}

/// Checks that it counts as one crash when a worker's session and lease expire together, and that the next worker to
/// claim the task keeps it.
pub async fn lost_worker_counts_as_one_crash(scene: Scene) {
    let boss = scene.agent("boss").await;
    let mut new_task = NewTask::titled("a task");
    new_task.lease = Some(limits::SESSION_TTL);
    let key = boss.create(new_task).await;

    for (name, waits) in [("ada", false), ("bob", true)] {
        scene.agent(name).await.claim().await;
        scene.advance(limits::SESSION_TTL / 2).await;
        boss.heartbeat().await;
        if waits {
            expect_waiting(boss.wait_claim(&[]).await);
        }
        scene.advance(limits::SESSION_TTL / 2).await;
        scene.settle().await;
        boss.heartbeat().await;
    }

    let detail = scene.detail(&key).await;
    assert_eq!((detail.task.crashes, detail.task.attempt), (2, 1));
    assert_eq!(detail.task.name.as_deref(), Some("boss"));
    let attempts: Vec<_> = detail
        .failed_attempts
        .iter()
        .map(|s| (s.attempt, s.reason.as_str(), s.name.as_deref()))
        .collect();
    assert_eq!(
        attempts,
        [(1, "no heartbeat", Some("ada")), (1, "no heartbeat", Some("bob"))]
    );
}

/// Checks that a task that always fails backs off between attempts, so other tasks still get done.
pub async fn a_poison_task_cannot_stop_a_queue(scene: Scene) {
    let ada = scene.agent("ada").await;
    let new_task = task_with_backoff(1_000, 1_000, 3).priority(5);
    let poison = ada.create(new_task).await;
    for number in 0..6 {
        ada.create_titled(&format!("task {number}")).await;
    }

    let mut done = 0;
    while let Claim::Claimed(claim) = ada.try_claim(&[]).await {
        if claim.key == poison {
            ada.fail(&claim, "poison", true).await.expect("claimed");
        } else {
            ada.complete(&claim).await.expect("claimed");
            done += 1;
        }
        scene.advance(600).await;
    }

    assert_eq!(done, 6);
    assert_eq!(scene.task(&poison).await.status, TaskStatus::Dead);
}

/// Checks that a job of any length runs once while its worker sends heartbeats.
pub async fn a_long_job_runs_once(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let key = ada.create_titled("long").await;
    let claim = ada.claim().await;

    for _ in 0..20 {
        scene.advance(limits::SESSION_TTL / 2).await;
        ada.heartbeat().await;
        assert!(matches!(bob.try_claim(&[]).await, Claim::Nothing { pending: 0 }));
    }

    ada.complete(&claim).await.expect("claimed");
    let task = scene.task(&key).await;
    assert_eq!((task.status, task.attempt, task.crashes), (TaskStatus::Completed, 1, 0));
}

/// Checks that a worker that reuses a name neither keeps its predecessor's claim alive nor takes it over.
pub async fn a_reused_name_neither_keeps_nor_takes_a_claim(scene: Scene) {
    let first = scene.agent("worker").await;
    let key = first.create_titled("a task").await;
    let claim = first.claim().await;

    let second = scene.agent("worker").await;
    assert_err!(second.complete(&claim).await, Error::Stale { .. });
    assert!(matches!(second.try_claim(&[]).await, Claim::Nothing { pending: 0 }));

    for _ in 0..2 {
        scene.advance(limits::SESSION_TTL / 2).await;
        second.heartbeat().await;
    }
    let again = second.claim().await;
    assert_eq!(
        again.key, key,
        "the orphaned claim expires regardless of the second worker"
    );

    assert_err!(first.complete(&claim).await, Error::Stale { .. });
    second.complete(&again).await.expect("claimed");
}

/// Checks that a task isn't handed out before its start time, and goes to a waiting agent once that time comes.
pub async fn task_waits_for_its_start_time(scene: Scene) {
    let ada = scene.agent("ada").await;
    let at = scene.clock().read().wall + 20_000;
    let mut new_task = NewTask::titled("later");
    new_task.not_before = Some(at);
    let key = ada.create(new_task).await;

    assert_eq!(scene.task(&key).await.status, TaskStatus::Scheduled);
    assert!(matches!(ada.try_claim(&[]).await, Claim::Nothing { pending: 0 }));
    let ticket = expect_waiting(ada.wait_claim(&[]).await);

    scene.advance(19_999).await;
    scene.settle().await;
    assert_eq!(scene.task(&key).await.status, TaskStatus::Scheduled);

    scene.advance(1).await;
    scene.settle().await;
    assert_eq!(expect_claimed(ada.confirm_task(&ticket).await).key, key);

    let mut new_task = NewTask::titled("now");
    new_task.not_before = Some(at);
    let past = ada.create(new_task).await;
    assert_eq!(scene.task(&past).await.status, TaskStatus::Pending);
}

/// Checks that a start time follows the wall clock.
pub async fn a_start_time_follows_the_wall_clock(scene: Scene) {
    let ada = scene.agent("ada").await;
    let at = scene.clock().read().wall + 3_600_000;
    let mut new_task = NewTask::titled("later");
    new_task.not_before = Some(at);
    let key = ada.create(new_task).await;

    scene.set_wall_by(3_600_000).await;
    scene.settle().await;
    assert_eq!(scene.task(&key).await.status, TaskStatus::Pending);
}

/// Checks that the holder of a cancelled claim is woken with its ticket, and that its late writes are stale.
pub async fn cancel_ends_the_claim_and_wakes_its_holder(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let key = ada.create_titled("a task").await;
    let op = ada.op(ClaimTask::new(Vec::new()));
    let claim = expect_claimed(ada.send(&op).await.expect("accepted"));
    let ticket = Ticket::of(ada.client(), op.request);
    assert_eq!(scene.task(&key).await.ticket.as_ref(), Some(&ticket));

    let before = scene.csn().await;
    assert_eq!(
        bob.cancel(&key, Some("not needed")).await.expect("there").status,
        TaskStatus::Cancelled
    );
    assert_eq!(scene.wakeups(before).await, [ticket.as_str()]);

    let before = scene.csn().await;
    assert_err!(ada.complete(&claim).await, Error::Stale { owner: None, .. });
    assert_err!(ada.fail(&claim, "late", true).await, Error::Stale { .. });
    assert_err!(bob.cancel(&key, None).await, Error::WrongState { actual, .. } if actual == "cancelled");
    assert_eq!(scene.csn().await, before);

    let task = scene.task(&key).await;
    assert_eq!(
        (task.status, task.error.as_deref()),
        (TaskStatus::Cancelled, Some("cancelled by agent:bob: not needed"))
    );
    assert!(task.session.is_none() && task.completed_at.is_some());
}

/// Checks that a task can be cancelled in any non-terminal state.
pub async fn only_unfinished_tasks_can_be_cancelled(scene: Scene) {
    let ada = scene.agent("ada").await;
    let grace = scene.human("grace").await;
    let pending = ada.create_titled("pending").await;
    let later = scene.clock().read().wall + 60_000;
    let mut new_task = NewTask::titled("scheduled");
    new_task.not_before = Some(later);
    let scheduled = ada.create(new_task).await;
    let new_task = NewTask::titled("blocked").depends_on(pending.clone());
    let blocked = ada.create(new_task).await;

    for key in [&blocked, &scheduled, &pending] {
        assert_eq!(
            grace.cancel(key, None).await.expect("there").status,
            TaskStatus::Cancelled
        );
    }
    assert_eq!(
        scene.task(&pending).await.error.as_deref(),
        Some("cancelled by human:grace")
    );

    let done = ada.create_titled("done").await;
    ada.complete(&ada.claim().await).await.expect("claimed");
    assert_err!(
        grace.cancel(&done, None).await,
        Error::WrongState { actual, expected, .. } if actual == "completed" && expected.contains("pending")
    );

    assert_err!(grace.cancel("0123456789", None).await, Error::NotFound { .. });

    let (counts, _) = scene.store().now().await.expect("readable");
    assert_eq!(
        (counts.cancelled, counts.pending, counts.blocked, counts.scheduled),
        (3, 0, 0, 0)
    );
}

/// Checks that when an offered task is cancelled, the agent either gets another task or keeps its place in the queue.
pub async fn cancelled_offer_leaves_its_waiter_queued(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let grace = scene.human("grace").await;
    let first = expect_waiting(ada.wait_claim(&[]).await);
    let offered = grace.create_titled("offered").await;
    let second = expect_waiting(bob.wait_claim(&[]).await);

    grace.cancel(&offered, None).await.expect("there");
    assert_eq!(expect_waiting(ada.confirm_task(&first).await), first);

    let next = grace.create_titled("next").await;
    let pending = grace.create_titled("pending").await;
    assert_eq!(expect_claimed(bob.confirm_task(&second).await).key, pending);

    let more = grace.create_titled("more").await;
    let before = scene.csn().await;
    grace.cancel(&next, None).await.expect("there");
    assert_eq!(scene.wakeups(before).await, [first.as_str()]);
    assert_eq!(expect_claimed(ada.confirm_task(&first).await).key, more);
}

/// Checks that a task that is cancelled while waiting claims are still being searched is offered to none of them.
pub async fn a_cancelled_task_is_never_offered(scene: Scene) {
    let dead = scene.agent("dead").await;
    let eve = scene.agent("eve").await;
    let grace = scene.human("grace").await;

    // More waiters than the create, the cancellation and the cleanup before each can examine.
    for _ in 0..6 * limits::WORK_PER_STEP {
        expect_waiting(dead.wait_claim(&[]).await);
    }
    let ticket = expect_waiting(eve.wait_claim(&[]).await);
    for _ in 0..2 {
        scene.advance(limits::SESSION_TTL / 2).await;
        eve.heartbeat().await;
    }

    let key = grace.create_titled("a task").await;
    grace.cancel(&key, None).await.expect("pending");
    scene.settle().await;

    assert_eq!(expect_waiting(eve.confirm_task(&ticket).await), ticket);
    assert_eq!(scene.task(&key).await.status, TaskStatus::Cancelled);
}

/// Checks that a task cancelled during its backoff gets no further attempt, and skips the backoff if it's retried
/// manually.
pub async fn cancel_clears_the_backoff(scene: Scene) {
    let ada = scene.agent("ada").await;
    let key = ada.create(task_with_backoff(60_000, 60_000, 3)).await;
    ada.fail(&ada.claim().await, "no luck", true).await.expect("claimed");

    ada.cancel(&key, None).await.expect("scheduled");
    assert_eq!(scene.task(&key).await.next_attempt_at, None);

    assert_eq!(ada.redrive(&key).await.expect("cancelled").status, TaskStatus::Pending);
}

/// Checks that retrying a task manually restores all its attempts, keeps its place in the queue, and clears its last
/// error.
pub async fn redrive_resets_attempts(scene: Scene) {
    let ada = scene.agent("ada").await;
    let new_task = NewTask::titled("a task").max_attempts(1);
    let key = ada.create(new_task).await;
    ada.create_titled("younger").await;
    assert_err!(ada.redrive(&key).await, Error::WrongState { actual, .. } if actual == "pending");

    for retry in [true, false] {
        ada.fail(&ada.claim().await, "no luck", retry).await.expect("claimed");
        assert_eq!(ada.redrive(&key).await.expect("ended").status, TaskStatus::Pending);
        let task = scene.task(&key).await;
        assert_eq!(
            (task.attempt, &task.error, task.completed_at, &task.name),
            (0, &None, None, &None)
        );
    }

    ada.cancel(&key, None).await.expect("pending");
    ada.redrive(&key).await.expect("cancelled");
    let claim = ada.claim().await;
    assert_eq!((claim.key.as_str(), claim.attempt), (key.as_str(), 1));

    ada.complete(&claim).await.expect("claimed");
    assert_err!(ada.redrive(&key).await, Error::WrongState { actual, .. } if actual == "completed");
}

/// Checks that retrying a task manually resets its crash count.
pub async fn redrive_resets_the_crash_count(scene: Scene) {
    let boss = scene.agent("boss").await;
    let key = boss.create_titled("a task").await;
    for round in 0..2 {
        for number in 1..=limits::MAX_CRASHES {
            let victim = scene.agent(&format!("victim {round} {number}")).await;
            victim.claim().await;
            victim.deregister().await;
            assert_eq!(scene.task(&key).await.crashes, number);
        }
        assert_eq!(scene.task(&key).await.status, TaskStatus::Dead);
        boss.redrive(&key).await.expect("dead");
        assert_eq!(scene.task(&key).await.crashes, 0);
    }
}

/// Checks that only a heartbeat near the end of a lease tells a timeout from a crash, and that both count the same.
pub async fn a_lease_that_ends_under_a_live_worker_has_timed_out(scene: Scene) {
    let ada = scene.agent("ada").await;
    let lease = 2 * limits::TIMEOUT_WINDOW;
    let key = ada
        .create(NewTask::titled("hangs").lease(Duration::from_millis(lease)))
        .await;

    for silence in [limits::TIMEOUT_WINDOW + 1, limits::TIMEOUT_WINDOW, 1] {
        ada.claim().await;
        scene.advance(lease - silence).await;
        ada.heartbeat().await;
        scene.advance(silence).await;
        scene.settle().await;
    }

    let detail = scene.detail(&key).await;
    let timed_out = Vec::from_iter(detail.failed_attempts.iter().map(FailedAttemptRecord::has_timed_out));
    assert_eq!(timed_out, [false, true, true]);
    assert_eq!((detail.task.status, detail.task.crashes), (TaskStatus::Dead, 3));
    assert_eq!(detail.task.error.as_ref(), Some(&detail.failed_attempts[2].reason));
}
