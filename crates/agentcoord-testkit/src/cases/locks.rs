//! Acquiring file locks: exclusive, fenced, and all-or-nothing.

use agentcoord_core::ids::{Id, Token};
use agentcoord_core::limits;
use agentcoord_core::lock::{Acquire, AcquireLock, LockPath, RenewLock};

use crate::actor::{
    Scene, assert_invalid, assert_refused, expect_contended, expect_granted, expect_queued, lane, lock_path,
    lock_request,
};

/// Checks that only one of two agents can hold a path. The other receives the holder's name and intent.
pub async fn acquire_is_exclusive(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let body = AcquireLock {
        intent: Some("refactoring".to_owned()),
        ..lock_request(&["src/main.rs"])
    };
    expect_granted(ada.run(body).await.expect("accepted"));

    let conflicts = expect_contended(bob.try_lock(&["src/main.rs"]).await);
    assert_eq!(conflicts.len(), 1);
    assert_eq!(
        (conflicts[0].name.as_str(), conflicts[0].agent.as_str()),
        ("ada", ada.agent())
    );
    assert_eq!(conflicts[0].intent.as_deref(), Some("refactoring"));
    assert!(!conflicts[0].waiting);
    assert_eq!(scene.holders("src/main.rs").await, ["ada"]);
}

/// Checks that if one of a request's paths is taken, it acquires none of them, whether or not it queues.
pub async fn acquire_is_all_or_none(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.agent("eve").await;
    ada.hold(&["b"]).await;

    expect_contended(bob.try_lock(&["a", "b", "c"]).await);
    expect_granted(eve.try_lock(&["a"]).await);

    expect_queued(bob.lock(&["b", "c"]).await);
    assert!(scene.holders("c").await.is_empty());
}

/// Checks that acquiring the same paths again in the same lane returns the same token, even while others wait for them.
pub async fn acquire_again_is_the_same_lease(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let first = ada.hold(&["a", "b"]).await;
    expect_queued(bob.lock(&["a"]).await);

    let again = ada.hold(&["b", "a"]).await;
    assert_eq!(again.token, first.token);
    assert!(again.reacquired && !first.reacquired);

    ada.release(first.number).await.expect("held");
    assert!(scene.holders("b").await.is_empty(), "one release is enough");
}

/// Checks that two automatic locks conflict only within one checkout, and that an automatic lock and any other one
/// conflict everywhere.
pub async fn automatic_locks_conflict_within_their_checkout(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.agent("eve").await;
    let checkout_a = Id::random();
    let checkout_b = Id::random();
    let automatic = |checkout: &Id, paths: &[&str]| AcquireLock {
        checkout: Some(checkout.clone()),
        wait: Some(0),
        ..lock_request(paths)
    };

    let first = expect_granted(ada.run(automatic(&checkout_a, &["src/a"])).await.expect("accepted"));
    assert_eq!(
        expect_contended(eve.run(automatic(&checkout_a, &["src/"])).await.expect("accepted"))[0].name,
        "ada"
    );

    let other = expect_granted(bob.run(automatic(&checkout_b, &["src/a"])).await.expect("accepted"));
    assert!(other.token > first.token);
    assert_eq!(scene.holders("src/a").await, ["ada", "bob"]);
    assert!(expect_granted(ada.run(automatic(&checkout_a, &["src/a"])).await.expect("accepted")).reacquired);

    assert_eq!(
        expect_contended(eve.try_lock(&["src/a"]).await).len(),
        2,
        "an explicit lock conflicts with both"
    );
    let ticket = expect_queued(eve.lock(&["src/a"]).await);

    ada.release(first.number).await.expect("held");
    assert_eq!(
        expect_queued(eve.confirm_lock(&ticket).await),
        ticket,
        "bob still holds the path"
    );
    assert!(
        expect_contended(ada.run(automatic(&checkout_a, &["src/a"])).await.expect("accepted"))[0].waiting,
        "eve comes first"
    );

    bob.release(other.number).await.expect("held");
    expect_granted(eve.confirm_lock(&ticket).await);
    assert_eq!(
        expect_contended(bob.run(automatic(&checkout_b, &["src/a"])).await.expect("accepted"))[0].name,
        "eve"
    );
}

/// Checks that an agent's explicit lock is separate from its automatic one, and excludes other checkouts.
pub async fn explicit_and_automatic_locks_are_separate(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let automatic = || AcquireLock {
        checkout: Some(Id::random()),
        wait: Some(0),
        ..lock_request(&["a"])
    };

    let first = expect_granted(ada.run(automatic()).await.expect("accepted"));
    let explicit = ada.hold(&["a"]).await;
    assert!(!explicit.reacquired && explicit.number > first.number);

    expect_contended(bob.run(automatic()).await.expect("accepted"));

    ada.release(explicit.number).await.expect("held");
    expect_granted(bob.run(automatic()).await.expect("accepted"));
}

/// Checks that every new lock has a higher token than all locks before it.
pub async fn tokens_strictly_increase(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let mut last = Token(0);
    for _ in 0..5 {
        let held = ada.hold(&["a"]).await.token;
        let ticket = expect_queued(bob.lock(&["a"]).await);
        ada.release(held).await.expect("held");
        let handed_over = expect_granted(bob.confirm_lock(&ticket).await).token;
        bob.release(handed_over).await.expect("held");
        let other = ada.hold(&["other"]).await.token;
        ada.release(other).await.expect("held");
        assert!(last < held && held < handed_over && handed_over < other);
        last = other;
    }

    assert!(last.0 < 1 << 53);
}

/// Checks that a repeated request returns the original response, even after the lock is gone.
pub async fn acquire_is_idempotent(scene: Scene) {
    let ada = scene.agent("ada").await;
    let op = ada.op(lock_request(&["a"]));
    let first = expect_granted(ada.send(&op).await.expect("accepted"));

    assert_eq!(expect_granted(ada.send(&op).await.expect("accepted")), first);

    ada.release(first.number).await.expect("held");
    assert_eq!(expect_granted(ada.send(&op).await.expect("accepted")), first);
    assert!(scene.holders("a").await.is_empty(), "a repeat does nothing");
}

/// Checks that a token is stale once its lock is released or expires, or its session ends.
pub async fn verify_detects_stale_tokens(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let released = ada.hold(&["a"]).await.token;
    assert!(scene.is_current("a", released).await);

    ada.release(released).await.expect("held");
    assert!(!scene.is_current("a", released).await);

    let newer = bob.hold(&["a"]).await.token;
    let locks = scene.store().locks();
    let verified = locks.verify(&lock_path("a"), released).await.expect("readable");
    assert_eq!((verified.current, verified.current_token), (false, Some(newer)));

    bob.deregister().await;
    assert!(!scene.is_current("a", newer).await);

    let silent = scene.agent("eve").await.hold(&["a"]).await.token;
    scene.expire_sessions().await;
    assert!(
        !scene.is_current("a", silent).await,
        "the lock has expired, although no transaction has removed it yet"
    );
}

/// Checks that every spelling of a path refers to the same lock.
pub async fn spellings_of_one_path_are_one_lock(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    ada.hold(&["./p.py"]).await;

    for spelling in ["p.py", "x/../p.py", ".//p.py"] {
        expect_contended(bob.try_lock(&[spelling]).await);
    }
}

/// Checks that paths that merely share a string prefix are different locks.
pub async fn paths_with_a_common_prefix_do_not_conflict(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    ada.hold(&["src/main.rs"]).await;

    for other in [
        "src/main",
        "src/main.rs.bak",
        "src/main.rs/x",
        "SRC/main.rs",
        "@src/main.rs",
        "src\u{e4}/main.rs",
    ] {
        bob.hold(&[other]).await;
    }
}

/// Checks that two lanes in the same process exclude each other.
pub async fn lanes_in_one_process_exclude_each_other(scene: Scene) {
    let ada = scene.agent("ada").await;
    let one = AcquireLock {
        lane: lane("one"),
        wait: Some(0),
        ..lock_request(&["a"])
    };
    let two = AcquireLock {
        lane: lane("two"),
        ..one.clone()
    };

    expect_granted(ada.run(one).await.expect("accepted"));
    expect_contended(ada.run(two).await.expect("accepted"));
}

/// Checks that a lane can add paths to those it holds without waiting for itself.
pub async fn a_lane_never_waits_for_itself(scene: Scene) {
    let ada = scene.agent("ada").await;
    let first = ada.hold(&["a"]).await;

    let more = ada.hold(&["a", "b"]).await;
    assert!(more.token > first.token && !more.reacquired);

    ada.release(more.number).await.expect("held");
    assert_eq!(scene.holders("a").await, ["ada"], "the first lock still covers it");
}

/// Checks that exactly one of several simultaneous requests is granted.
pub async fn only_one_concurrent_acquire_is_granted(scene: Scene) {
    let mut handles = Vec::new();
    for number in 0..8 {
        let agent = scene.agent(&format!("agent {number}")).await;
        handles.push(tokio::spawn(async move { agent.try_lock(&["a"]).await }));
    }

    let mut holders = 0;
    for handle in handles {
        holders += usize::from(matches!(handle.await.expect("no panic"), Acquire::Granted(_)));
    }
    assert_eq!(holders, 1);
}

/// Checks that listings show holders with their tokens, and waiters in order.
pub async fn listings_show_holders_and_waiters(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let held = ada.hold(&["a", "b"]).await;
    expect_queued(bob.lock(&["b"]).await);

    let paths = scene.store().locks().list().await.expect("readable");
    let names: Vec<&str> = paths.iter().map(|(path, _)| path.as_str()).collect();
    assert_eq!(names, ["a", "b"]);
    assert_eq!(paths[1].1.holders[0].token, held.token);
    assert_eq!(paths[1].1.waiters[0].name, "bob");

    let locks = scene.store().locks();
    assert_eq!(locks.of_session(ada.session()).await.expect("readable").len(), 1);
    assert!(locks.of_session(bob.session()).await.expect("readable").is_empty());
}

/// Checks that invalid input is refused before anything is written, with an error that names the field.
pub async fn bad_lock_requests_write_nothing(scene: Scene) {
    let ada = scene.agent("ada").await;
    let before = scene.csn().await;
    let many: Vec<LockPath> = (0..=limits::PATHS).map(|n| lock_path(&format!("p{n:03}"))).collect();
    let good = lock_request(&["a"]);

    for (field, bad) in [
        (
            "paths",
            AcquireLock {
                paths: Vec::new(),
                ..good.clone()
            },
        ),
        (
            "paths",
            AcquireLock {
                paths: many,
                ..good.clone()
            },
        ),
        (
            "paths",
            AcquireLock {
                paths: vec![lock_path("b"), lock_path("a")],
                ..good.clone()
            },
        ),
        (
            "intent",
            AcquireLock {
                intent: Some("x".repeat(limits::NOTE_BYTES + 1)),
                ..good.clone()
            },
        ),
        (
            "ttl",
            AcquireLock {
                ttl: Some(0),
                ..good.clone()
            },
        ),
        (
            "wait",
            AcquireLock {
                wait: Some(u64::MAX),
                ..good.clone()
            },
        ),
        (
            "wait",
            AcquireLock {
                checkout: Some(Id::random()),
                ..good.clone()
            },
        ),
    ] {
        assert_invalid(ada.run(bad).await, field);
    }

    let renewal = RenewLock {
        number: Token(1),
        ttl: Some(limits::DURATION + 1),
    };
    assert_invalid(ada.run(renewal).await, "ttl");
    assert_eq!(scene.csn().await, before);
}

/// Checks that people and AgentCoord itself can't hold locks, because without a session the locks would never expire.
pub async fn a_lock_needs_a_session(scene: Scene) {
    let before = scene.csn().await;
    for client in [scene.human("eve").await, scene.system().await] {
        assert_refused(client.run(lock_request(&["a"])).await, "no_session");
    }
    assert_eq!(scene.csn().await, before);
}
