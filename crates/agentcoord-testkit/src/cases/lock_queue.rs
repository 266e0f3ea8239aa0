//! Waiting for a lock: fairness, offers, timeouts and withdrawals.

use agentcoord_core::lock::{Acquire, AcquireLock, ConfirmLock, WithdrawLock};
use agentcoord_core::{Error, limits};

use crate::actor::{Scene, expect_contended, expect_granted, expect_queued, lock_path, lock_request};
use crate::assert_err;

/// Checks that a request that conflicts with an older waiter waits behind it, even when its path is free.
pub async fn acquire_is_fair(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.agent("eve").await;
    ada.hold(&["a"]).await;
    expect_queued(bob.lock(&["a", "b"]).await);

    let conflicts = expect_contended(eve.try_lock(&["b"]).await);
    assert!(conflicts[0].waiting, "bob doesn't hold it but is ahead in the queue");
    assert_eq!(conflicts[0].name, "bob");

    expect_queued(eve.lock(&["b"]).await);
    assert_eq!(scene.waiters("b").await, ["bob", "eve"]);
}

/// Checks that a release grants the lock to the oldest waiter and wakes only that one. The waiter then confirms the
/// lock.
pub async fn release_grants_to_the_oldest_waiter(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.agent("eve").await;
    let held = ada.hold(&["a"]).await;
    let first = expect_queued(bob.lock(&["a"]).await);
    let second = expect_queued(eve.lock(&["a"]).await);

    let before = scene.csn().await;
    ada.release(held.number).await.expect("held");
    assert_eq!(scene.wakeups(before).await, [first.as_str()]);
    assert_eq!(
        expect_queued(eve.confirm_lock(&second).await),
        second,
        "it is not eve's turn"
    );

    let lock = expect_granted(bob.confirm_lock(&first).await);
    assert!(scene.is_current("a", lock.token).await);
    assert_eq!(scene.holders("a").await, ["bob"]);
    expect_contended(ada.try_lock(&["a"]).await);
}

/// Checks that a waiter that doesn't confirm in time loses the offer to the next waiter and queues behind it.
pub async fn unconfirmed_offer_moves_on(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.agent("eve").await;
    let held = ada.hold(&["a"]).await;
    let first = expect_queued(bob.lock(&["a"]).await);
    let second = expect_queued(eve.lock(&["a"]).await);

    ada.release(held.number).await.expect("held");
    scene.advance(limits::OFFER).await;
    scene.settle().await;

    let lock = expect_granted(eve.confirm_lock(&second).await);
    assert_eq!(expect_queued(bob.confirm_lock(&first).await), first);

    eve.release(lock.number).await.expect("held");
    expect_granted(bob.confirm_lock(&first).await);
}

/// Checks that an offered lock excludes others until the offer lapses.
pub async fn an_offer_protects_its_path_until_it_lapses(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.agent("eve").await;
    let held = ada.hold(&["a"]).await;
    let ticket = expect_queued(bob.lock(&["a"]).await);

    ada.release(held.number).await.expect("held");
    scene.advance(limits::OFFER - 1).await;
    expect_contended(eve.try_lock(&["a"]).await);

    expect_granted(bob.confirm_lock(&ticket).await);
}

/// Checks that a withdrawn waiter leaves the queue, and those behind it move up.
pub async fn withdraw_leaves_the_queue(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.agent("eve").await;
    let held = ada.hold(&["a"]).await;
    let op = bob.op(lock_request(&["a", "b"]));
    expect_queued(bob.send(&op).await.expect("accepted"));
    let behind = expect_queued(eve.lock(&["b"]).await);

    assert!(bob.withdraw_lock(op.request).await.paths.is_empty());
    expect_granted(eve.confirm_lock(&behind).await);

    assert!(scene.waiters("a").await.is_empty());
    ada.release(held.number).await.expect("held");
    assert!(scene.holders("a").await.is_empty());
}

/// Checks that withdrawing a request releases its lock, whether the lock was granted immediately, offered or confirmed.
pub async fn withdraw_releases_the_grant(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let immediate = ada.op(lock_request(&["a"]));
    expect_granted(ada.send(&immediate).await.expect("accepted"));
    assert_eq!(ada.withdraw_lock(immediate.request).await.paths, [lock_path("a")]);
    assert!(scene.holders("a").await.is_empty());

    let held = bob.hold(&["a"]).await;
    let offered = ada.op(lock_request(&["a"]));
    expect_queued(ada.send(&offered).await.expect("accepted"));
    bob.release(held.number).await.expect("held");
    assert_eq!(ada.withdraw_lock(offered.request).await.paths, [lock_path("a")]);

    let held = bob.hold(&["a"]).await;
    let confirmed = ada.op(lock_request(&["a"]));
    let ticket = expect_queued(ada.send(&confirmed).await.expect("accepted"));
    bob.release(held.number).await.expect("held");
    let confirm = ada.op(ConfirmLock { ticket });
    expect_granted(ada.send(&confirm).await.expect("accepted"));
    let both = WithdrawLock {
        request: confirmed.request,
        confirm: Some(confirm.request),
    };
    assert_eq!(ada.run(both).await.expect("accepted").paths, [lock_path("a")]);
    bob.hold(&["a"]).await;
}

/// Checks that a request that arrives after its withdrawal does nothing.
pub async fn withdraw_voids_a_late_request(scene: Scene) {
    let ada = scene.agent("ada").await;
    let late = ada.op(lock_request(&["a"]));
    ada.withdraw_lock(late.request).await;
    assert_err!(ada.send(&late).await, Error::TooOld { .. });
    assert!(scene.holders("a").await.is_empty());
}

/// Checks that a withdrawal never releases a lock that the lane held before the withdrawn request.
pub async fn withdrawing_a_repeated_acquire_keeps_the_lock(scene: Scene) {
    let ada = scene.agent("ada").await;
    let held = ada.hold(&["a"]).await;
    let again = ada.op(lock_request(&["a"]));

    assert!(expect_granted(ada.send(&again).await.expect("accepted")).reacquired);

    ada.withdraw_lock(again.request).await;
    assert!(scene.is_current("a", held.token).await);
}

/// Checks that the response to a queued request says when it's worth checking again.
pub async fn queued_response_says_when_to_poll(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    ada.hold_for(&["a"], 5_000).await;

    let request = AcquireLock {
        wait: Some(60_000),
        ..lock_request(&["a"])
    };
    let response = bob.run(request).await.expect("accepted");
    assert!(
        matches!(
            response,
            Acquire::Queued {
                tick_in: Some(5_000),
                ..
            }
        ),
        "{response:?}"
    );
}

/// Checks that a wait times out at its own deadline, and that the other waiters still get their locks.
pub async fn timed_out_waiter_does_not_delay_others(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.agent("eve").await;
    let held = ada.hold(&["a"]).await;
    let request = AcquireLock {
        wait: Some(2_000),
        ..lock_request(&["a", "b"])
    };
    let short = expect_queued(bob.run(request).await.expect("accepted"));
    let front = expect_queued(eve.lock(&["a"]).await);
    let behind = expect_queued(eve.lock(&["b"]).await);

    scene.advance(2_000).await;
    let before = scene.csn().await;
    scene.settle().await;

    assert!(
        scene.wakeups(before).await.contains(&short.to_string()),
        "the waiter is woken"
    );
    assert!(matches!(bob.confirm_lock(&short).await, Acquire::Lapsed { .. }));

    expect_granted(eve.confirm_lock(&behind).await);
    ada.release(held.number).await.expect("held");
    expect_granted(eve.confirm_lock(&front).await);
}

/// Checks that a lock is never passed to a waiter whose session has ended.
pub async fn a_grant_never_goes_to_a_dead_waiter(scene: Scene) {
    let ada = scene.agent("ada").await;
    let dead = scene.agent("bob").await;
    let eve = scene.agent("eve").await;
    let held = ada.hold(&["a"]).await;
    expect_queued(dead.lock(&["a"]).await);
    let ticket = expect_queued(eve.lock(&["a"]).await);

    for _ in 0..4 {
        scene.advance(limits::SESSION_TTL / 4).await;
        ada.heartbeat().await;
        eve.heartbeat().await;
    }

    ada.release(held.number).await.expect("held");
    expect_granted(eve.confirm_lock(&ticket).await);
}

/// Checks that when many agents want the same path, each gets it once, in request order.
pub async fn every_waiter_gets_a_turn(scene: Scene) {
    let mut held = None;
    let mut waiting = Vec::new();
    for number in 0..12 {
        let agent = scene.agent(&format!("agent {number}")).await;
        match agent.lock(&["hot"]).await {
            Acquire::Granted(lock) => held = Some((agent, lock)),
            other => waiting.push((agent, expect_queued(other))),
        }
    }

    let mut turns = 1;
    let (mut holder, mut lock) = held.expect("the first agent gets the lock");
    for (agent, ticket) in waiting {
        holder.release(lock.number).await.expect("held");
        lock = expect_granted(agent.confirm_lock(&ticket).await);
        holder = agent;
        turns += 1;
    }

    assert_eq!(turns, 12);
}
