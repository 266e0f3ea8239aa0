//! How long a lock lasts: renewal, release and expiry.

use agentcoord_core::ids::{Id, Token};
use agentcoord_core::lock::{AcquireLock, ReleaseLock, RenewLock};
use agentcoord_core::task::{CreateTasks, NewTask};
use agentcoord_core::{Error, limits};

use crate::actor::{Scene, expect_granted, expect_queued, lock_path, lock_request};
use crate::assert_err;

/// Checks that only the session holding a lock can renew it. Anyone else gets the holder's name, and nothing is
/// written.
pub async fn renew_checks_the_owner(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let held = ada.hold_for(&["a"], 1_000).await;

    let before = scene.csn().await;
    let request = RenewLock {
        number: held.number,
        ttl: Some(60_000),
    };
    let stolen = bob.run(request).await;
    assert_err!(stolen, Error::Stale { owner: Some(owner), .. } if owner == "ada");
    assert_eq!(scene.csn().await, before);

    let request = RenewLock {
        number: held.number,
        ttl: Some(5_000),
    };
    ada.run(request).await.expect("ada holds it");

    scene.advance(4_999).await;
    assert!(scene.is_current("a", held.token).await);
    scene.advance(1).await;
    assert!(!scene.is_current("a", held.token).await);
}

/// Checks that a release by another agent or with the wrong token frees nothing.
pub async fn only_the_holder_releases_a_lock(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let held = ada.hold(&["a"]).await;

    assert_err!(bob.release(held.number).await, Error::Stale { .. });
    assert_err!(bob.release(Token(held.token.0 + 1)).await, Error::Stale { .. });
    assert_eq!(scene.holders("a").await, ["ada"]);
}

/// Checks that AgentCoord itself can release an agent's automatic lock but not an explicit one, and that nobody else
/// can.
pub async fn the_system_releases_only_automatic_locks(scene: Scene) {
    let ada = scene.agent("ada").await;
    let system = scene.system().await;
    let request = AcquireLock {
        checkout: Some(Id::random()),
        wait: Some(0),
        ..lock_request(&["a", "b"])
    };
    let automatic = expect_granted(ada.run(request).await.expect("accepted"));
    let explicit = ada.hold(&["c"]).await;

    assert_err!(system.release(explicit.number).await, Error::Refused { .. });
    assert_err!(
        scene.human("ann").await.release(automatic.number).await,
        Error::Refused { .. }
    );
    assert_err!(
        scene.agent("bob").await.release(automatic.number).await,
        Error::Stale { .. }
    );

    let release = ReleaseLock {
        number: automatic.number,
        paths: vec![lock_path("a")],
    };
    system.run(release).await.expect("accepted");
    assert!(scene.holders("a").await.is_empty());
    assert_eq!(scene.holders("b").await, ["ada"]);
    assert_eq!(scene.holders("c").await, ["ada"]);

    system.release(automatic.number).await.expect("accepted");
    assert_err!(system.release(automatic.number).await, Error::Stale { .. });
}

/// Checks that releasing a lock after it has expired doesn't affect the next holder's lock.
pub async fn late_release_spares_the_next_holder(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let held = ada.hold_for(&["a"], 1_000).await;

    scene.advance(1_000).await;
    let new = bob.hold(&["a"]).await;

    assert_err!(ada.release(held.number).await, Error::Stale { .. });
    assert!(scene.is_current("a", new.token).await);
    assert_eq!(scene.holders("a").await, ["bob"]);
}

/// Checks that releasing with an expired token doesn't affect the same agent's newer lock.
pub async fn expired_token_cannot_release_a_newer_lock(scene: Scene) {
    let ada = scene.agent("ada").await;
    let old = ada.hold_for(&["a"], 1_000).await;

    scene.advance(1_000).await;
    let new = ada.hold(&["a"]).await;
    assert_ne!(old.token, new.token);

    assert_err!(ada.release(old.number).await, Error::Stale { .. });
    assert!(scene.is_current("a", new.token).await);
}

/// Checks that a released path is free at once.
pub async fn release_frees_the_path_at_once(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let held = ada.hold(&["a"]).await;
    let released = ada.release(held.number).await.expect("held");
    assert_eq!(released.paths, [lock_path("a")]);
    bob.hold(&["a"]).await;
    assert_err!(ada.release(held.number).await, Error::Stale { .. });
}

/// Checks that a lock can be partially released. The remaining paths stay held under the same token.
pub async fn part_of_a_grant_may_be_released(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let held = ada.hold(&["a", "b", "c"]).await;
    let ticket = expect_queued(bob.lock(&["b"]).await);

    let part = ReleaseLock {
        number: held.number,
        paths: vec![lock_path("b"), lock_path("not/held")],
    };
    assert_eq!(ada.run(part).await.expect("held").paths, [lock_path("b")]);

    expect_granted(bob.confirm_lock(&ticket).await);
    assert!(scene.is_current("a", held.token).await && scene.is_current("c", held.token).await);
    assert!(!scene.is_current("b", held.token).await);
}

/// Checks that a lock with its own deadline expires at that deadline, despite heartbeats.
pub async fn lock_ttl_expires_despite_heartbeats(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    ada.hold_for(&["a"], 5_000).await;
    let ticket = expect_queued(bob.lock(&["a"]).await);

    for _ in 0..5 {
        scene.advance(1_000).await;
        ada.heartbeat().await;
        bob.heartbeat().await;
    }

    expect_granted(bob.confirm_lock(&ticket).await);
}

/// Checks that a backlog of expired idempotency keys doesn't delay the release of a lock that expired after them.
pub async fn expired_keys_do_not_delay_an_expired_lock(scene: Scene) {
    let keyed = |n: usize| NewTask::titled("a task").key(format!("key {n}"));
    let tasks = CreateTasks::new((0..limits::CREATE_CHUNK).map(keyed).collect());
    scene.human("grace").await.run(tasks).await.expect("accepted");
    scene.advance(limits::KEY_TTL - 1_000).await;

    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    ada.hold_for(&["a"], 2_000).await;

    scene.advance(2_000).await;
    bob.hold(&["a"]).await;
}

/// Checks that a lease is neither cut short nor extended when the wall clock jumps an hour in either direction.
pub async fn clock_jump_does_not_expire_leases(scene: Scene) {
    let ada = scene.agent("ada").await;
    let held = ada.hold_for(&["a"], 5_000).await;

    for jump in [3_600_000, -7_200_000, 3_600_000] {
        scene.set_wall_by(jump).await;
        scene.settle().await;
        assert!(scene.is_current("a", held.token).await, "after a jump of {jump} ms");
    }

    scene.set_wall_by(-3_600_000).await;
    scene.advance(5_000).await;
    assert!(!scene.is_current("a", held.token).await);
}
