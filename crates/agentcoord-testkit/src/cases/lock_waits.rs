//! Waiting for paths to be free without locking them. These waits keep their place in the queue and never delay other
//! requests.

use agentcoord_core::limits;
use agentcoord_core::lock::{Acquire, AcquireLock, LockMode, WaitLock};

use crate::actor::{
    Scene, assert_invalid, assert_refused, expect_contended, expect_granted, expect_queued, lane, lock_path,
    lock_request,
};

/// Checks that a wait finishes in the transaction that releases the path, without locking it. If the path is already
/// free, it returns immediately.
pub async fn a_wait_ends_when_the_path_is_free(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    assert_eq!(bob.wait_until_free(&["a"]).await, Acquire::Free);

    let held = ada.hold(&["a"]).await;
    assert_eq!(
        ada.wait_until_free(&["a"]).await,
        Acquire::Free,
        "an agent's own lock doesn't block it"
    );

    let ticket = expect_queued(bob.wait_until_free(&["a"]).await);
    assert_eq!(expect_queued(bob.confirm_lock(&ticket).await), ticket, "not yet");

    let before = scene.csn().await;
    ada.release(held.number).await.expect("held");
    assert_eq!(scene.wakeups(before).await, [ticket.as_str()]);
    assert_eq!(bob.confirm_lock(&ticket).await, Acquire::Free);
    assert!(scene.holders("a").await.is_empty());
    assert!(
        matches!(bob.confirm_lock(&ticket).await, Acquire::Lapsed { .. }),
        "the waiter has left the queue"
    );
}

/// Checks that a wait does not delay later requests for the same path.
pub async fn wait_does_not_delay_later_requests(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.agent("eve").await;
    let share = |paths: &[&str]| AcquireLock {
        mode: LockMode::Shared,
        ..lock_request(paths)
    };

    let read = expect_granted(ada.run(share(&["a"])).await.expect("accepted"));
    let ticket = expect_queued(eve.wait_until_free(&["a"]).await);
    let other = expect_granted(bob.run(share(&["a"])).await.expect("accepted"));

    ada.release(read.number).await.expect("held");
    assert_eq!(expect_queued(eve.confirm_lock(&ticket).await), ticket, "bob reads");

    let write = expect_queued(ada.lock(&["a"]).await);
    bob.release(other.number).await.expect("held");
    assert_eq!(eve.confirm_lock(&ticket).await, Acquire::Free, "eve asked before ada");
    expect_granted(ada.confirm_lock(&write).await);
}

/// Checks that a wait finishes only after the requests that were queued before it.
pub async fn a_wait_comes_after_earlier_requests(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.agent("eve").await;
    let held = ada.hold(&["a"]).await;
    let write = expect_queued(bob.lock(&["a"]).await);
    let ticket = expect_queued(eve.wait_until_free(&["a"]).await);

    ada.release(held.number).await.expect("held");
    assert_eq!(expect_queued(eve.confirm_lock(&ticket).await), ticket);

    let written = expect_granted(bob.confirm_lock(&write).await);
    bob.release(written.number).await.expect("held");
    assert_eq!(eve.confirm_lock(&ticket).await, Acquire::Free);
}

/// Checks that a wait for several paths ends when all of them are free at the same time. A subtree includes the paths
/// in it.
pub async fn a_wait_for_several_paths_ends_when_all_are_free(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.agent("eve").await;
    let file = ada.hold(&["src/deep/a"]).await;
    let tree = bob.hold(&["docs/"]).await;
    let ticket = expect_queued(eve.wait_until_free(&["src/", "docs/index"]).await);

    ada.release(file.number).await.expect("held");
    assert_eq!(expect_queued(eve.confirm_lock(&ticket).await), ticket);

    bob.release(tree.number).await.expect("held");
    assert_eq!(eve.confirm_lock(&ticket).await, Acquire::Free);
}

/// Checks that a wait that would close a cycle is a deadlock, and so is a lock request that closes one through a wait.
pub async fn a_wait_that_would_close_a_cycle_is_a_deadlock(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let a = ada.hold(&["a"]).await;
    let b = bob.hold(&["b"]).await;
    let ticket = expect_queued(bob.wait_until_free(&["a"]).await);

    let Acquire::Deadlock { cycle } = ada.lock(&["b"]).await else {
        panic!("a cycle")
    };
    let edges: Vec<_> = cycle
        .iter()
        .map(|waits| (waits.name.as_str(), waits.path.as_str()))
        .collect();
    assert_eq!(edges, [("ada", "b"), ("bob", "a")]);

    ada.release(a.number).await.expect("held");
    assert_eq!(bob.confirm_lock(&ticket).await, Acquire::Free);

    let a = ada.hold(&["a"]).await;
    expect_queued(ada.lock(&["b"]).await);
    assert!(matches!(bob.wait_until_free(&["a"]).await, Acquire::Deadlock { .. }));

    bob.release(b.number).await.expect("held");
    ada.release(a.number).await.expect("held");
}

/// Checks that a wait leaves nothing behind when it times out, is withdrawn, or its session ends.
pub async fn a_wait_leaves_nothing_behind(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.agent("eve").await;
    let held = ada.hold(&["a"]).await;

    let without_waiting = WaitLock {
        wait: Some(0),
        ..lock_request(&["a"]).into()
    };
    assert_eq!(
        expect_contended(bob.run(without_waiting).await.expect("accepted"))[0].name,
        "ada"
    );

    let request = WaitLock {
        wait: Some(1_000),
        ..lock_request(&["a"]).into()
    };
    let ticket = expect_queued(bob.run(request).await.expect("accepted"));
    let withdrawn = bob.op(WaitLock::new(vec![lock_path("a")]));
    expect_queued(bob.send(&withdrawn).await.expect("accepted"));
    expect_queued(eve.wait_until_free(&["a"]).await);
    assert_eq!(scene.waiters("a").await, ["bob", "bob", "eve"]);

    scene.advance(1_000).await;
    scene.settle().await;
    assert!(matches!(bob.confirm_lock(&ticket).await, Acquire::Lapsed { .. }));
    assert!(bob.withdraw_lock(withdrawn.request).await.paths.is_empty());
    eve.deregister().await;
    assert!(scene.waiters("a").await.is_empty());

    // An unconfirmed response is dropped as well.
    let unconfirmed = expect_queued(bob.wait_until_free(&["a"]).await);
    ada.release(held.number).await.expect("held");
    scene.advance(limits::OFFER).await;
    scene.settle().await;
    assert!(matches!(bob.confirm_lock(&unconfirmed).await, Acquire::Lapsed { .. }));
    assert!(scene.store().locks().list().await.expect("readable").is_empty());
}

/// Checks that many waits end in bounded transactions and do not delay a lock request.
pub async fn many_waits_end_in_bounded_transactions(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let tree = ada.hold(&["src/"]).await;

    let crowd = scene.agent("crowd").await;
    let count = 2 * limits::WORK_PER_STEP + 7;
    let mut tickets = Vec::new();
    for number in 0..count {
        let body = WaitLock {
            lane: lane(&format!("{number}")),
            ..lock_request(&["src/a"]).into()
        };
        tickets.push(expect_queued(crowd.run(body).await.expect("accepted")));
    }
    let write = expect_queued(bob.lock(&["src/a"]).await);

    let before = scene.csn().await;
    ada.release(tree.number).await.expect("held");
    scene.settle().await;

    let events = scene.events(before).await;
    assert!(events.iter().all(|event| event.wakes.len() <= limits::WORK_PER_STEP));
    assert_eq!(events.iter().map(|event| event.wakes.len()).sum::<usize>(), count + 1);

    expect_granted(bob.confirm_lock(&write).await);
    for ticket in tickets {
        assert_eq!(crowd.confirm_lock(&ticket).await, Acquire::Free);
    }
}

/// Checks that invalid input is refused before anything is written, with an error that names the field, and that only
/// agents can wait.
pub async fn bad_wait_requests_write_nothing(scene: Scene) {
    let ada = scene.agent("ada").await;
    let before = scene.csn().await;
    let good = WaitLock::new(vec![lock_path("a")]);

    for (field, bad) in [
        (
            "paths",
            WaitLock {
                paths: Vec::new(),
                ..good.clone()
            },
        ),
        (
            "wait",
            WaitLock {
                wait: Some(u64::MAX),
                ..good.clone()
            },
        ),
    ] {
        assert_invalid(ada.run(bad).await, field);
    }

    assert_refused(scene.human("eve").await.run(good).await, "no_session");
    assert_eq!(scene.csn().await, before);
}
