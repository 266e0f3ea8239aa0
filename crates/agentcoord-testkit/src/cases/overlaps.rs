//! Locks that overlap without being equal: shared locks, subtrees, and revocations by people.

use agentcoord_core::Error;
use agentcoord_core::agent::{Register, SessionKind, UpdateAgent};
use agentcoord_core::ids::Token;
use agentcoord_core::limits;
use agentcoord_core::lock::{Acquire, AcquireLock, LockMode, ReleaseLock, RevokeLock};
use agentcoord_core::store::Backend;

use crate::actor::{Player, Scene, contended, granted, lane, lock_path, locking, queued, registration};
use crate::refused;

fn reading(paths: &[&str]) -> AcquireLock {
    AcquireLock {
        mode: LockMode::Shared,
        ..locking(paths)
    }
}

async fn share(player: &Player, paths: &[&str]) -> Acquire {
    player.ask(reading(paths)).await.expect("the request is well-formed")
}

fn revoking(path: &str) -> RevokeLock {
    let audit = r#"{"decision_type":"lock_revoked","reason":"urgent"}"#.to_owned();
    RevokeLock {
        path: lock_path(path),
        reason: "urgent".to_owned(),
        audit,
    }
}

/// Checks that several agents can share a path, each with its own token. An exclusive lock waits until all of them are
/// released.
pub async fn shared_locks_coexist(scene: Scene) {
    let (ada, bob, eve) = (
        scene.agent("ada").await,
        scene.agent("bob").await,
        scene.agent("eve").await,
    );
    let one = granted(share(&ada, &["a"]).await);
    let two = granted(share(&bob, &["a"]).await);
    assert_ne!(one.token, two.token);
    assert_eq!(one.mode, LockMode::Shared);
    assert!(scene.is_current("a", one.token).await && scene.is_current("a", two.token).await);
    assert_eq!(contended(eve.try_lock(&["a"]).await).len(), 2);
    let ticket = queued(eve.lock(&["a"]).await);
    ada.release(one.number).await.expect("held");
    assert_eq!(queued(eve.confirm_lock(&ticket).await), ticket, "bob is still reading");
    bob.release(two.number).await.expect("held");
    granted(eve.confirm_lock(&ticket).await);
    contended(
        ada.ask(AcquireLock {
            wait: Some(0),
            ..reading(&["a"])
        })
        .await
        .expect("accepted"),
    );
}

/// Checks that a reader waits behind an older writer, so that a stream of readers does not starve the writer.
pub async fn a_reader_waits_behind_an_older_writer(scene: Scene) {
    let (ada, bob, eve) = (
        scene.agent("ada").await,
        scene.agent("bob").await,
        scene.agent("eve").await,
    );
    let read = granted(share(&ada, &["a"]).await);
    let write = queued(bob.lock(&["a"]).await);
    let late = queued(share(&eve, &["a"]).await);
    assert_eq!(scene.waiters("a").await, ["bob", "eve"]);
    ada.release(read.number).await.expect("held");
    let written = granted(bob.confirm_lock(&write).await);
    assert_eq!(queued(eve.confirm_lock(&late).await), late);
    bob.release(written.number).await.expect("held");
    granted(eve.confirm_lock(&late).await);
}

/// Checks that readers at the head of the queue are granted in one step. A writer behind them and any later reader
/// wait.
pub async fn readers_go_together(scene: Scene) {
    let ada = scene.agent("ada").await;
    let held = ada.hold(&["a"]).await;
    let mut readers = Vec::new();
    for number in 0..5 {
        let reader = scene.agent(&format!("reader {number}")).await;
        let ticket = queued(share(&reader, &["a"]).await);
        readers.push((reader, ticket));
    }
    let (writer, late) = (scene.agent("writer").await, scene.agent("late").await);
    let write = queued(writer.lock(&["a"]).await);
    let behind = queued(share(&late, &["a"]).await);
    let before = scene.csn().await;
    ada.release(held.number).await.expect("held");
    let woken = scene.wakes(before).await;
    assert_eq!(
        woken,
        readers.iter().map(|(_, ticket)| ticket.to_string()).collect::<Vec<_>>()
    );
    for (reader, ticket) in readers {
        let token = granted(reader.confirm_lock(&ticket).await).token;
        reader.release(token).await.expect("held");
    }
    assert_eq!(queued(late.confirm_lock(&behind).await), behind);
    granted(writer.confirm_lock(&write).await);
}

/// Checks that when a waiting writer withdraws, the readers behind it join the current holders.
pub async fn readers_join_when_the_writer_between_them_leaves(scene: Scene) {
    let (ada, bob, eve) = (
        scene.agent("ada").await,
        scene.agent("bob").await,
        scene.agent("eve").await,
    );
    granted(share(&ada, &["a"]).await);
    let op = bob.op(locking(&["a"]));
    queued(bob.send(&op).await.expect("accepted"));
    let ticket = queued(share(&eve, &["a"]).await);
    bob.withdraw_lock(op.request).await;
    granted(eve.confirm_lock(&ticket).await);
    assert_eq!(scene.holders("a").await, ["ada", "eve"]);
}

/// Checks that a lane with a shared lock is refused an exclusive one that overlaps it, until it releases the shared
/// one.
pub async fn a_shared_lock_is_not_upgraded(scene: Scene) {
    let ada = scene.agent("ada").await;
    let read = granted(share(&ada, &["src/a"]).await);
    let before = scene.csn().await;
    for paths in [&["src/a"][..], &["src/"], &["b", "src/a"]] {
        refused!(
            ada.ask(locking(paths)).await,
            Error::Refused {
                policy: "lock_upgrade",
                ..
            }
        );
    }
    assert_eq!(scene.csn().await, before);
    ada.release(read.number).await.expect("held");
    ada.hold(&["src/a"]).await;
}

/// Checks that requesting the same shared lock again returns the same lease, and that the holder of an exclusive lock
/// can also take a shared one.
pub async fn sharing_again_is_the_same_lease(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    let first = granted(share(&ada, &["a"]).await);
    queued(bob.lock(&["a"]).await);
    let again = granted(share(&ada, &["a"]).await);
    assert!(again.reacquired);
    assert_eq!(again.token, first.token);
    let alone = ada.hold(&["b"]).await;
    let read = granted(share(&ada, &["b"]).await);
    assert!(!read.reacquired && read.number > alone.number);
}

/// Checks that a subtree conflicts with every path inside it, at any depth, whichever is held first.
pub async fn a_subtree_conflicts_with_everything_inside(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    let tree = ada.hold(&["src/"]).await;
    for inside in ["src/a", "src/deep/er/b", "src/deep/", "src/", "src"] {
        let conflicts = contended(bob.try_lock(&[inside]).await);
        assert_eq!(conflicts[0].path, lock_path("src/"), "{inside}");
    }
    ada.release(tree.number).await.expect("held");
    let deep = bob.hold(&["src/deep/er/b"]).await;
    assert_eq!(
        contended(ada.try_lock(&["src/"]).await)[0].path,
        lock_path("src/deep/er/b")
    );
    contended(ada.try_lock(&["src/deep/"]).await);
    let ticket = queued(ada.lock(&["src/"]).await);
    bob.release(deep.number).await.expect("held");
    granted(ada.confirm_lock(&ticket).await);
}

/// Checks that a subtree doesn't conflict with its siblings, its ancestors, or paths that merely share a string prefix.
pub async fn a_subtree_leaves_its_neighbours_alone(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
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
    let (ada, bob, eve) = (
        scene.agent("ada").await,
        scene.agent("bob").await,
        scene.agent("eve").await,
    );
    let file = ada.hold(&["a/b/c"]).await;
    let tree = queued(bob.lock(&["a/"]).await);
    let conflicts = contended(eve.try_lock(&["a/x/y"]).await);
    assert!(conflicts[0].waiting && conflicts[0].path == lock_path("a/"));
    let behind = queued(eve.lock(&["a/x/y"]).await);
    ada.release(file.number).await.expect("held");
    assert_eq!(queued(eve.confirm_lock(&behind).await), behind);
    let token = granted(bob.confirm_lock(&tree).await).token;
    bob.release(token).await.expect("held");
    granted(eve.confirm_lock(&behind).await);
}

/// Checks that subtrees can be shared like files.
pub async fn subtrees_are_shared_too(scene: Scene) {
    let (ada, bob, eve) = (
        scene.agent("ada").await,
        scene.agent("bob").await,
        scene.agent("eve").await,
    );
    granted(share(&ada, &["src/"]).await);
    granted(share(&bob, &["src/a"]).await);
    granted(share(&eve, &["src/deep/"]).await);
    contended(scene.agent("writer").await.try_lock(&["src/deep/b"]).await);
}

/// Checks that a lane that holds a subtree can lock paths inside it, and its own files do not block the subtree.
pub async fn a_lane_never_waits_for_its_own_subtree(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    let file = ada.hold(&["src/a"]).await;
    ada.hold(&["src/"]).await;
    ada.hold(&["src/b"]).await;
    ada.release(file.number).await.expect("held");
    contended(bob.try_lock(&["src/a"]).await);
}

/// Checks that a holder is granted a path ahead of an older waiter if that waiter is blocked by one of the holder's
/// locks.
pub async fn a_holder_does_not_wait_for_its_own_waiters(scene: Scene) {
    let (ada, bob, eve) = (
        scene.agent("ada").await,
        scene.agent("bob").await,
        scene.agent("eve").await,
    );
    ada.hold(&["x"]).await;
    let other = eve.hold(&["q"]).await;
    queued(bob.lock(&["q", "x"]).await);
    let ticket = queued(ada.lock(&["q"]).await);
    eve.release(other.number).await.expect("held");
    granted(ada.confirm_lock(&ticket).await);
}

/// Checks that a holder still goes ahead of its own waiters when many other lanes in the session are waiting. They
/// don't hide the lane that can proceed.
pub async fn a_lane_is_found_among_many_of_its_session(scene: Scene) {
    let (ada, bob, eve) = (
        scene.agent("ada").await,
        scene.agent("bob").await,
        scene.agent("eve").await,
    );
    ada.hold(&["x"]).await;
    let other = eve.hold(&["q"]).await;
    eve.hold(&["z"]).await;
    for number in 0..2 * limits::WORK_PER_STEP {
        let body = AcquireLock {
            lane: lane(&format!("{number}")),
            ..locking(&["z"])
        };
        queued(ada.ask(body).await.expect("accepted"));
    }
    queued(bob.lock(&["q", "x"]).await);
    let ticket = queued(ada.lock(&["q"]).await);
    eve.release(other.number).await.expect("held");
    granted(ada.confirm_lock(&ticket).await);
}

/// Checks that releasing a subtree grants locks to all its waiters, a bounded number per step.
pub async fn a_subtree_with_many_waiters_passes_on_in_bounded_steps(scene: Scene) {
    let ada = scene.agent("ada").await;
    let tree = ada.hold(&["src/"]).await;
    let crowd = scene.agent("crowd").await;
    let many = 3 * limits::WORK_PER_STEP;
    let mut tickets = Vec::new();
    for number in 0..many {
        let body = AcquireLock {
            lane: lane(&format!("{number}")),
            ..locking(&[&format!("src/{number:03}")])
        };
        tickets.push(queued(crowd.ask(body).await.expect("accepted")));
    }
    let before = scene.csn().await;
    ada.release(tree.number).await.expect("held");
    assert!(scene.wakes(before).await.len() <= limits::WORK_PER_STEP);
    scene.settle().await;
    let events = scene.events(before).await;
    assert!(events.iter().all(|event| event.wakes.len() <= limits::WORK_PER_STEP));
    assert_eq!(events.iter().map(|event| event.wakes.len()).sum::<usize>(), many);
    for ticket in tickets {
        granted(crowd.confirm_lock(&ticket).await);
    }
}

/// Checks that many readers behind a writer are all granted, a bounded number in each step.
pub async fn many_readers_go_in_bounded_steps(scene: Scene) {
    let ada = scene.agent("ada").await;
    let held = ada.hold(&["a"]).await;
    let crowd = scene.agent("crowd").await;
    let many = 2 * limits::WORK_PER_STEP + 7;
    for number in 0..many {
        let body = AcquireLock {
            lane: lane(&format!("{number}")),
            ..reading(&["a"])
        };
        queued(crowd.ask(body).await.expect("accepted"));
    }
    let before = scene.csn().await;
    ada.release(held.number).await.expect("held");
    scene.settle().await;
    let events = scene.events(before).await;
    assert!(events.iter().all(|event| event.wakes.len() <= limits::WORK_PER_STEP));
    assert_eq!(events.iter().map(|event| event.wakes.len()).sum::<usize>(), many);
}

/// Checks that when a person revokes a lock, its token is stale and the next waiter gets the path. The holder is woken,
/// and the revocation is audited.
pub async fn a_revoked_lock_passes_on(scene: Scene) {
    let (ada, bob, eve) = (
        scene.agent("ada").await,
        scene.agent("bob").await,
        scene.human("eve").await,
    );
    let held = ada.hold(&["a"]).await;
    let ticket = queued(bob.lock(&["a"]).await);
    let before = scene.csn().await;
    let revoked = eve.ask(revoking("a")).await.expect("people are allowed to do this");
    assert_eq!(revoked.grants.len(), 1);
    assert_eq!(
        (revoked.grants[0].token, revoked.grants[0].name.as_str()),
        (held.token, "ada")
    );
    let woken = scene.wakes(before).await;
    assert!(
        woken.contains(&held.ticket.to_string()) && woken.contains(&ticket.to_string()),
        "{woken:?}"
    );
    let new = granted(bob.confirm_lock(&ticket).await);
    assert!(new.token > held.token && !scene.is_current("a", held.token).await);
    let late = ReleaseLock {
        number: held.number,
        paths: Vec::new(),
    };
    refused!(ada.ask(late).await, Error::Stale { .. });
    let log = scene.store().audit().read(0, 10).await.expect("readable").items;
    assert!(log.last().expect("an entry").entry.contains("urgent"));
    refused!(eve.ask(revoking("nobody/holds/it")).await, Error::NotFound { .. });
}

/// Checks that a shell agent is notified of lost locks on its next call, whereas a process is woken.
pub async fn a_shell_agent_finds_what_it_has_lost(scene: Scene) {
    let shell = Register {
        kind: SessionKind::Shell,
        ttl: limits::SHELL_SESSION_TTL,
        ..registration("ada")
    };
    let (ada, bob, eve) = (
        scene.agent_as(shell).await,
        scene.agent("bob").await,
        scene.human("eve").await,
    );
    ada.hold(&["a", "b"]).await;
    bob.hold(&["c"]).await;
    for path in ["a", "c"] {
        eve.ask(revoking(path)).await.expect("people are allowed to do this");
    }
    let body = AcquireLock {
        ttl: Some(1_000),
        ..locking(&["d", "e"])
    };
    granted(ada.ask(body).await.expect("free"));
    scene.pass(1_001).await;
    scene.settle().await;
    let news = async |name: &str| scene.store().agent(name).await.expect("there").news;
    let told = [
        "human:eve revoked the lock on a: urgent",
        "the lock on d and 1 more has expired",
    ];
    assert_eq!(news("ada").await, told);
    assert!(news("bob").await.is_empty(), "a process is woken instead");
    ada.ask(UpdateAgent {
        heard: Some(1),
        ..UpdateAgent::default()
    })
    .await
    .expect("live");
    assert_eq!(news("ada").await, told[1..]);
}

/// Checks that revoking one path of a multi-path lock leaves the other paths held.
pub async fn revoking_a_path_leaves_the_others(scene: Scene) {
    let (ada, eve) = (scene.agent("ada").await, scene.human("eve").await);
    let held = ada.hold(&["a", "b"]).await;
    let revoked = eve.ask(revoking("a")).await.expect("people are allowed to do this");
    assert_eq!(revoked.grants[0].paths, [lock_path("a")]);
    assert!(!scene.is_current("a", held.token).await && scene.is_current("b", held.token).await);
    assert_eq!(ada.release(held.number).await.expect("held").paths, [lock_path("b")]);
}

/// Checks that revoking a path takes it from every shared holder, in bounded steps. A lock from a later request isn't
/// affected.
pub async fn a_path_is_revoked_from_all_that_share_it(scene: Scene) {
    let (ada, bob, eve) = (
        scene.agent("ada").await,
        scene.agent("bob").await,
        scene.human("eve").await,
    );
    let mut held = Vec::new();
    for number in 0..2 * limits::WORK_PER_STEP + 7 {
        let body = AcquireLock {
            lane: lane(&number.to_string()),
            ..reading(&["a", "b"])
        };
        held.push(granted(ada.ask(body).await.expect("shared")));
    }
    let before = scene.csn().await;
    eve.ask(revoking("a")).await.expect("people are allowed to do this");
    let later = granted(share(&bob, &["a"]).await);
    scene.settle().await;
    assert_eq!(scene.holders("a").await, ["bob"]);
    assert!(scene.is_current("a", later.token).await);
    assert_eq!(scene.holders("b").await.len(), held.len());
    let woken = scene.wakes(before).await;
    assert!(
        held.iter().all(|lock| woken.contains(&lock.ticket.to_string())),
        "each holder is notified"
    );
    assert_eq!(scene.store().audit().extent().await.expect("readable").entries, 1);
}

/// Checks that agents and AgentCoord itself cannot revoke locks, not even their own.
pub async fn only_people_revoke_locks(scene: Scene) {
    let (ada, bob, system) = (scene.agent("ada").await, scene.agent("bob").await, scene.system().await);
    let held = ada.hold(&["a"]).await;
    let before = scene.csn().await;
    for player in [&ada, &bob, &system] {
        refused!(
            player.ask(revoking("a")).await,
            Error::Refused {
                policy: "revoke_humans_only",
                ..
            }
        );
    }
    assert_eq!(scene.csn().await, before);
    assert!(scene.is_current("a", held.token).await && held.token > Token(0));
}

/// Checks that an offered lock can be revoked before it's confirmed, which makes the waiter's ticket lapse.
pub async fn an_offered_lock_is_revoked(scene: Scene) {
    let (ada, bob, eve) = (
        scene.agent("ada").await,
        scene.agent("bob").await,
        scene.human("eve").await,
    );
    let held = ada.hold(&["a"]).await;
    let ticket = queued(bob.lock(&["a"]).await);
    ada.release(held.number).await.expect("held");
    eve.ask(revoking("a")).await.expect("people are allowed to do this");
    assert!(matches!(bob.confirm_lock(&ticket).await, Acquire::Lapsed { .. }));
    ada.hold(&["a"]).await;
}
