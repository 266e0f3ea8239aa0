//! Locks that overlap without being equal: shared locks, subtrees, and revocations by people.

use agentcoord_core::Error;
use agentcoord_core::agent::{Register, SessionKind, UpdateAgent};
use agentcoord_core::ids::Token;
use agentcoord_core::limits;
use agentcoord_core::lock::{Acquire, AcquireLock, LockMode, ReleaseLock, RevokeLock};

use crate::actor::{
    Scene, TestClient, assert_refused, expect_contended, expect_granted, expect_queued, lane, lock_path, lock_request,
    registration,
};
use crate::assert_err;

fn shared_request(paths: &[&str]) -> AcquireLock {
    AcquireLock {
        mode: LockMode::Shared,
        ..lock_request(paths)
    }
}

async fn lock_shared(client: &TestClient, paths: &[&str]) -> Acquire {
    client
        .run(shared_request(paths))
        .await
        .expect("the request is well-formed")
}

fn revoke_request(path: &str) -> RevokeLock {
    let audit = r#"{"decision_type":"lock_revoked","reason":"urgent"}"#.to_owned();
    RevokeLock {
        path: lock_path(path),
        number: None,
        reason: "urgent".to_owned(),
        audit,
    }
}

/// Checks that several agents can share a path, each with its own token. An exclusive lock waits until all of them are
/// released.
pub async fn shared_locks_coexist(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.agent("eve").await;

    let one = expect_granted(lock_shared(&ada, &["a"]).await);
    let two = expect_granted(lock_shared(&bob, &["a"]).await);
    assert_ne!(one.token, two.token);
    assert_eq!(one.mode, LockMode::Shared);
    assert!(scene.is_current("a", one.token).await && scene.is_current("a", two.token).await);

    assert_eq!(expect_contended(eve.try_lock(&["a"]).await).len(), 2);
    let ticket = expect_queued(eve.lock(&["a"]).await);

    ada.release(one.number).await.expect("held");
    assert_eq!(
        expect_queued(eve.confirm_lock(&ticket).await),
        ticket,
        "bob is still reading"
    );

    bob.release(two.number).await.expect("held");
    expect_granted(eve.confirm_lock(&ticket).await);
    let request = AcquireLock {
        wait: Some(0),
        ..shared_request(&["a"])
    };
    expect_contended(ada.run(request).await.expect("accepted"));
}

/// Checks that a reader waits behind an older writer, so that a stream of readers does not starve the writer.
pub async fn a_reader_waits_behind_an_older_writer(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.agent("eve").await;

    let read = expect_granted(lock_shared(&ada, &["a"]).await);
    let write = expect_queued(bob.lock(&["a"]).await);
    let late = expect_queued(lock_shared(&eve, &["a"]).await);
    assert_eq!(scene.waiters("a").await, ["bob", "eve"]);

    ada.release(read.number).await.expect("held");
    let written = expect_granted(bob.confirm_lock(&write).await);
    assert_eq!(expect_queued(eve.confirm_lock(&late).await), late);

    bob.release(written.number).await.expect("held");
    expect_granted(eve.confirm_lock(&late).await);
}

/// Checks that readers at the head of the queue are granted in one transaction. A writer behind them and any later
/// reader wait.
pub async fn readers_are_granted_together(scene: Scene) {
    let ada = scene.agent("ada").await;
    let held = ada.hold(&["a"]).await;
    let mut readers = Vec::new();
    for number in 0..5 {
        let reader = scene.agent(&format!("reader {number}")).await;
        let ticket = expect_queued(lock_shared(&reader, &["a"]).await);
        readers.push((reader, ticket));
    }

    let writer = scene.agent("writer").await;
    let late = scene.agent("late").await;
    let write = expect_queued(writer.lock(&["a"]).await);
    let behind = expect_queued(lock_shared(&late, &["a"]).await);

    let before = scene.csn().await;
    ada.release(held.number).await.expect("held");
    let woken = scene.wakeups(before).await;
    assert_eq!(
        woken,
        readers.iter().map(|(_, ticket)| ticket.to_string()).collect::<Vec<_>>()
    );

    for (reader, ticket) in readers {
        let token = expect_granted(reader.confirm_lock(&ticket).await).token;
        reader.release(token).await.expect("held");
    }
    assert_eq!(expect_queued(late.confirm_lock(&behind).await), behind);
    expect_granted(writer.confirm_lock(&write).await);
}

/// Checks that when a waiting writer withdraws, the readers behind it join the current holders.
pub async fn readers_join_when_the_writer_between_them_leaves(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.agent("eve").await;
    expect_granted(lock_shared(&ada, &["a"]).await);
    let op = bob.op(lock_request(&["a"]));
    expect_queued(bob.send(&op).await.expect("accepted"));
    let ticket = expect_queued(lock_shared(&eve, &["a"]).await);

    bob.withdraw_lock(op.request).await;
    expect_granted(eve.confirm_lock(&ticket).await);
    assert_eq!(scene.holders("a").await, ["ada", "eve"]);
}

/// Checks that a lane with a shared lock is refused an exclusive one that overlaps it, until it releases the shared
/// one.
pub async fn a_shared_lock_is_not_upgraded(scene: Scene) {
    let ada = scene.agent("ada").await;
    let read = expect_granted(lock_shared(&ada, &["src/a"]).await);

    let before = scene.csn().await;
    for paths in [&["src/a"][..], &["src/"], &["b", "src/a"]] {
        assert_refused(ada.run(lock_request(paths)).await, "lock_upgrade");
    }
    assert_eq!(scene.csn().await, before);

    ada.release(read.number).await.expect("held");
    ada.hold(&["src/a"]).await;
}

/// Checks that requesting the same shared lock again returns the same lease, and that the holder of an exclusive lock
/// can also take a shared one.
pub async fn sharing_again_is_the_same_lease(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;

    let first = expect_granted(lock_shared(&ada, &["a"]).await);
    expect_queued(bob.lock(&["a"]).await);
    let again = expect_granted(lock_shared(&ada, &["a"]).await);
    assert!(again.reacquired);
    assert_eq!(again.token, first.token);

    let exclusive = ada.hold(&["b"]).await;
    let read = expect_granted(lock_shared(&ada, &["b"]).await);
    assert!(!read.reacquired && read.number > exclusive.number);
}

/// Checks that a subtree conflicts with every path inside it, at any depth, whichever is held first.
pub async fn a_subtree_conflicts_with_everything_inside(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;

    let tree = ada.hold(&["src/"]).await;
    for inside in ["src/a", "src/deep/er/b", "src/deep/", "src/", "src"] {
        let conflicts = expect_contended(bob.try_lock(&[inside]).await);
        assert_eq!(conflicts[0].path, lock_path("src/"), "{inside}");
    }

    ada.release(tree.number).await.expect("held");

    let deep = bob.hold(&["src/deep/er/b"]).await;
    assert_eq!(
        expect_contended(ada.try_lock(&["src/"]).await)[0].path,
        lock_path("src/deep/er/b")
    );
    expect_contended(ada.try_lock(&["src/deep/"]).await);

    let ticket = expect_queued(ada.lock(&["src/"]).await);
    bob.release(deep.number).await.expect("held");
    expect_granted(ada.confirm_lock(&ticket).await);
}

/// Checks that a subtree doesn't conflict with its siblings, its ancestors, or paths that merely share a string prefix.
pub async fn subtree_does_not_block_its_neighbors(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    ada.hold(&["src/deep/"]).await;

    for other in [
        "src/deeper",
        "src/dee",
        "src/deep-",
        "src/deep0",
        "src/de/",
        "other/",
        "@src/deep/x",
        "src",
    ] {
        bob.hold(&[other]).await;
    }
}

/// Checks that a file waits behind the subtrees that contain it, whether they are held or requested earlier.
pub async fn a_file_conflicts_with_the_subtrees_above(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.agent("eve").await;
    let file = ada.hold(&["a/b/c"]).await;
    let tree = expect_queued(bob.lock(&["a/"]).await);

    let conflicts = expect_contended(eve.try_lock(&["a/x/y"]).await);
    assert!(conflicts[0].waiting && conflicts[0].path == lock_path("a/"));
    let behind = expect_queued(eve.lock(&["a/x/y"]).await);

    ada.release(file.number).await.expect("held");
    assert_eq!(expect_queued(eve.confirm_lock(&behind).await), behind);

    let token = expect_granted(bob.confirm_lock(&tree).await).token;
    bob.release(token).await.expect("held");
    expect_granted(eve.confirm_lock(&behind).await);
}

/// Checks that subtrees can be shared like files.
pub async fn subtrees_are_shared_too(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.agent("eve").await;
    expect_granted(lock_shared(&ada, &["src/"]).await);
    expect_granted(lock_shared(&bob, &["src/a"]).await);
    expect_granted(lock_shared(&eve, &["src/deep/"]).await);

    expect_contended(scene.agent("writer").await.try_lock(&["src/deep/b"]).await);
}

/// Checks that a lane that holds a subtree can lock paths inside it, and its own files do not block the subtree.
pub async fn a_lane_never_waits_for_its_own_subtree(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let file = ada.hold(&["src/a"]).await;
    ada.hold(&["src/"]).await;
    ada.hold(&["src/b"]).await;

    ada.release(file.number).await.expect("held");
    expect_contended(bob.try_lock(&["src/a"]).await);
}

/// Checks that a holder is granted a path ahead of an older waiter if that waiter is blocked by one of the holder's
/// locks.
pub async fn a_holder_does_not_wait_for_its_own_waiters(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.agent("eve").await;
    ada.hold(&["x"]).await;
    let other = eve.hold(&["q"]).await;

    expect_queued(bob.lock(&["q", "x"]).await);
    let ticket = expect_queued(ada.lock(&["q"]).await);

    eve.release(other.number).await.expect("held");
    expect_granted(ada.confirm_lock(&ticket).await);
}

/// Checks that a holder still goes ahead of its own waiters when many other lanes in the session are waiting. They
/// don't hide the lane that can proceed.
pub async fn unblocked_lane_is_found_among_many(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.agent("eve").await;
    ada.hold(&["x"]).await;
    let other = eve.hold(&["q"]).await;
    eve.hold(&["z"]).await;

    for number in 0..2 * limits::WORK_PER_STEP {
        let body = AcquireLock {
            lane: lane(&format!("{number}")),
            ..lock_request(&["z"])
        };
        expect_queued(ada.run(body).await.expect("accepted"));
    }

    expect_queued(bob.lock(&["q", "x"]).await);
    let ticket = expect_queued(ada.lock(&["q"]).await);

    eve.release(other.number).await.expect("held");
    expect_granted(ada.confirm_lock(&ticket).await);
}

/// Checks that releasing a subtree grants locks to all its waiters, a bounded number per transaction.
pub async fn subtree_waiters_are_granted_in_bounded_transactions(scene: Scene) {
    let ada = scene.agent("ada").await;
    let tree = ada.hold(&["src/"]).await;

    let crowd = scene.agent("crowd").await;
    let count = 3 * limits::WORK_PER_STEP;
    let mut tickets = Vec::new();
    for number in 0..count {
        let body = AcquireLock {
            lane: lane(&format!("{number}")),
            ..lock_request(&[&format!("src/{number:03}")])
        };
        tickets.push(expect_queued(crowd.run(body).await.expect("accepted")));
    }

    let before = scene.csn().await;
    ada.release(tree.number).await.expect("held");
    assert!(scene.wakeups(before).await.len() <= limits::WORK_PER_STEP);

    scene.settle().await;
    let events = scene.events(before).await;
    assert!(events.iter().all(|event| event.wakes.len() <= limits::WORK_PER_STEP));
    assert_eq!(events.iter().map(|event| event.wakes.len()).sum::<usize>(), count);

    for ticket in tickets {
        expect_granted(crowd.confirm_lock(&ticket).await);
    }
}

/// Checks that many readers behind a writer are all granted, a bounded number in each transaction.
pub async fn readers_are_granted_in_bounded_transactions(scene: Scene) {
    let ada = scene.agent("ada").await;
    let held = ada.hold(&["a"]).await;

    let crowd = scene.agent("crowd").await;
    let count = 2 * limits::WORK_PER_STEP + 7;
    for number in 0..count {
        let body = AcquireLock {
            lane: lane(&format!("{number}")),
            ..shared_request(&["a"])
        };
        expect_queued(crowd.run(body).await.expect("accepted"));
    }

    let before = scene.csn().await;
    ada.release(held.number).await.expect("held");
    scene.settle().await;

    let events = scene.events(before).await;
    assert!(events.iter().all(|event| event.wakes.len() <= limits::WORK_PER_STEP));
    assert_eq!(events.iter().map(|event| event.wakes.len()).sum::<usize>(), count);
}

/// Checks that when a person revokes a lock, its token is stale and the next waiter gets the path. The holder is woken,
/// and the revocation is audited.
pub async fn revoked_lock_goes_to_a_waiter(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.human("eve").await;
    let held = ada.hold(&["a"]).await;
    let ticket = expect_queued(bob.lock(&["a"]).await);

    let before = scene.csn().await;
    let revoked = eve
        .run(revoke_request("a"))
        .await
        .expect("people are allowed to do this");
    assert_eq!(revoked.grants.len(), 1);
    assert_eq!(
        (revoked.grants[0].token, revoked.grants[0].name.as_str()),
        (held.token, "ada")
    );

    let woken = scene.wakeups(before).await;
    assert!(
        woken.contains(&held.ticket.to_string()) && woken.contains(&ticket.to_string()),
        "{woken:?}"
    );

    let new = expect_granted(bob.confirm_lock(&ticket).await);
    assert!(new.token > held.token && !scene.is_current("a", held.token).await);

    let late = ReleaseLock {
        number: held.number,
        paths: Vec::new(),
    };
    assert_err!(ada.run(late).await, Error::Stale { .. });

    let log = scene.store().audit().read(0, 10).await.expect("readable").items;
    assert!(log.last().expect("an entry").entry.contains("urgent"));

    assert_err!(eve.run(revoke_request("nobody/holds/it")).await, Error::NotFound { .. });
}

/// Checks that a shell agent is notified of lost locks on its next call, whereas a process is woken.
pub async fn shell_agent_is_notified_of_lost_locks(scene: Scene) {
    let shell = Register {
        kind: SessionKind::Shell,
        ttl: limits::SHELL_SESSION_TTL,
        ..registration("ada")
    };
    let ada = scene.agent_as(shell).await;
    let bob = scene.agent("bob").await;
    let eve = scene.human("eve").await;

    ada.hold(&["a", "b"]).await;
    bob.hold(&["c"]).await;
    for path in ["a", "c"] {
        eve.run(revoke_request(path))
            .await
            .expect("people are allowed to do this");
    }

    let body = AcquireLock {
        ttl: Some(1_000),
        ..lock_request(&["d", "e"])
    };
    expect_granted(ada.run(body).await.expect("free"));
    scene.advance(1_001).await;
    scene.settle().await;

    let news = async |name: &str| scene.store().agent(name).await.expect("there").news;
    let notices = [
        "human:eve revoked the lock on a: urgent",
        "the lock on d and 1 more has expired",
    ];
    assert_eq!(news("ada").await, notices);
    assert!(news("bob").await.is_empty(), "a process is woken instead");

    let request = UpdateAgent {
        heard: Some(1),
        ..UpdateAgent::default()
    };
    ada.run(request).await.expect("live");
    assert_eq!(news("ada").await, notices[1..]);
}

/// Checks that revoking one path of a multi-path lock leaves the other paths held.
pub async fn revoking_a_path_leaves_the_others(scene: Scene) {
    let ada = scene.agent("ada").await;
    let eve = scene.human("eve").await;
    let held = ada.hold(&["a", "b"]).await;

    let revoked = eve
        .run(revoke_request("a"))
        .await
        .expect("people are allowed to do this");
    assert_eq!(revoked.grants[0].paths, [lock_path("a")]);

    assert!(!scene.is_current("a", held.token).await && scene.is_current("b", held.token).await);
    assert_eq!(ada.release(held.number).await.expect("held").paths, [lock_path("b")]);
}

/// Checks that revoking a path takes it from every shared holder, in bounded transactions. A lock from a later request
/// isn't affected.
pub async fn revoke_applies_to_all_shared_holders(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.human("eve").await;
    let mut held = Vec::new();
    for number in 0..2 * limits::WORK_PER_STEP + 7 {
        let body = AcquireLock {
            lane: lane(&number.to_string()),
            ..shared_request(&["a", "b"])
        };
        held.push(expect_granted(ada.run(body).await.expect("shared")));
    }

    let before = scene.csn().await;
    eve.run(revoke_request("a"))
        .await
        .expect("people are allowed to do this");
    let later = expect_granted(lock_shared(&bob, &["a"]).await);
    scene.settle().await;

    assert_eq!(scene.holders("a").await, ["bob"]);
    assert!(scene.is_current("a", later.token).await);
    assert_eq!(scene.holders("b").await.len(), held.len());

    let woken = scene.wakeups(before).await;
    assert!(
        held.iter().all(|lock| woken.contains(&lock.ticket.to_string())),
        "each holder is notified"
    );
    assert_eq!(scene.store().audit().extent().await.expect("readable").entries, 1);
}

/// Checks that a revocation that names a lock only takes the path from that one, and is refused once it's gone.
pub async fn revoking_one_lock_spares_other_and_later_holders(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.human("eve").await;
    let shown = expect_granted(lock_shared(&ada, &["a", "b"]).await);
    expect_granted(lock_shared(&bob, &["a", "b"]).await);
    let revoke = |path: &str| RevokeLock {
        number: Some(shown.number),
        ..revoke_request(path)
    };

    eve.run(revoke("a")).await.expect("ada holds it");
    assert_err!(eve.run(revoke("a")).await, Error::NotFound { .. });
    ada.release(shown.number).await.expect("held");
    assert_err!(eve.run(revoke("b")).await, Error::NotFound { .. });

    assert_eq!(scene.holders("a").await, ["bob"]);
    assert_eq!(scene.holders("b").await, ["bob"]);
}

/// Checks that agents and AgentCoord itself cannot revoke locks, not even their own.
pub async fn only_people_revoke_locks(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let system = scene.system().await;
    let held = ada.hold(&["a"]).await;

    let before = scene.csn().await;
    for client in [&ada, &bob, &system] {
        assert_refused(client.run(revoke_request("a")).await, "revoke_humans_only");
    }

    assert_eq!(scene.csn().await, before);
    assert!(scene.is_current("a", held.token).await && held.token > Token(0));
}

/// Checks that an offered lock can be revoked before it's confirmed, which makes the waiter's ticket lapse.
pub async fn an_offered_lock_is_revoked(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.human("eve").await;
    let held = ada.hold(&["a"]).await;
    let ticket = expect_queued(bob.lock(&["a"]).await);
    ada.release(held.number).await.expect("held");

    eve.run(revoke_request("a"))
        .await
        .expect("people are allowed to do this");
    assert!(matches!(bob.confirm_lock(&ticket).await, Acquire::Lapsed { .. }));
    ada.hold(&["a"]).await;
}
