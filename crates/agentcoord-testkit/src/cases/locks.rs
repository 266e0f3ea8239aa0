//! File locks: exclusive, fair, fenced, all or none.

use agentcoord_core::Error;
use agentcoord_core::ids::{Id, Token};
use agentcoord_core::limits;
use agentcoord_core::lock::{Acquire, AcquireLock, LockPath, ReleaseLock, RenewLock, WithdrawLock};
use agentcoord_core::store::Backend;
use agentcoord_core::task::{CreateTasks, NewTask};

use crate::actor::{Scene, contended, granted, lane, lock_path, locking, queued};
use crate::refused;

/// Checks that only one of two agents can hold a path. The other receives the holder's name and intent.
pub async fn acquire_is_exclusive(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    let body = AcquireLock {
        intent: Some("refactoring".to_owned()),
        ..locking(&["src/main.rs"])
    };
    granted(ada.ask(body).await.expect("accepted"));
    let conflicts = contended(bob.try_lock(&["src/main.rs"]).await);
    assert_eq!(conflicts.len(), 1);
    assert_eq!(
        (conflicts[0].name.as_str(), conflicts[0].agent.as_str()),
        ("ada", ada.agent())
    );
    assert_eq!(conflicts[0].intent.as_deref(), Some("refactoring"));
    assert!(!conflicts[0].waiting);
    assert_eq!(scene.holders("src/main.rs").await, ["ada"]);
}

/// Checks that when one path is taken, none of the request's paths is held, whether the request queues or not.
pub async fn acquire_is_all_or_none(scene: Scene) {
    let (ada, bob, eve) = (
        scene.agent("ada").await,
        scene.agent("bob").await,
        scene.agent("eve").await,
    );
    ada.hold(&["b"]).await;
    contended(bob.try_lock(&["a", "b", "c"]).await);
    granted(eve.try_lock(&["a"]).await);
    queued(bob.lock(&["b", "c"]).await);
    assert!(scene.holders("c").await.is_empty());
}

/// Checks that a request that conflicts with an older waiter waits behind it, even when its path is free.
pub async fn acquire_is_fair(scene: Scene) {
    let (ada, bob, eve) = (
        scene.agent("ada").await,
        scene.agent("bob").await,
        scene.agent("eve").await,
    );
    ada.hold(&["a"]).await;
    queued(bob.lock(&["a", "b"]).await);
    let conflicts = contended(eve.try_lock(&["b"]).await);
    assert!(conflicts[0].waiting, "bob does not hold it but comes first");
    assert_eq!(conflicts[0].name, "bob");
    queued(eve.lock(&["b"]).await);
    assert_eq!(scene.waiters("b").await, ["bob", "eve"]);
}

/// Checks that acquiring the same paths again in the same lane returns the same token, even while others wait for them.
pub async fn acquire_again_is_the_same_lease(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    let first = ada.hold(&["a", "b"]).await;
    queued(bob.lock(&["a"]).await);
    let again = ada.hold(&["b", "a"]).await;
    assert_eq!(again.token, first.token);
    assert!(again.reacquired && !first.reacquired);
    ada.release(first.number).await.expect("held");
    assert!(scene.holders("b").await.is_empty(), "one release is enough");
}

/// Checks that two automatic locks conflict only within one checkout, and that an automatic lock and any other one
/// conflict everywhere.
pub async fn automatic_locks_conflict_within_their_checkout(scene: Scene) {
    let (ada, bob, eve) = (
        scene.agent("ada").await,
        scene.agent("bob").await,
        scene.agent("eve").await,
    );
    let (here, there) = (Id::random(), Id::random());
    let automatic = |checkout: &Id, paths: &[&str]| AcquireLock {
        checkout: Some(checkout.clone()),
        wait: Some(0),
        ..locking(paths)
    };
    let first = granted(ada.ask(automatic(&here, &["src/a"])).await.expect("accepted"));
    assert_eq!(
        contended(eve.ask(automatic(&here, &["src/"])).await.expect("accepted"))[0].name,
        "ada"
    );
    let other = granted(bob.ask(automatic(&there, &["src/a"])).await.expect("accepted"));
    assert!(other.token > first.token);
    assert_eq!(scene.holders("src/a").await, ["ada", "bob"]);
    assert!(granted(ada.ask(automatic(&here, &["src/a"])).await.expect("accepted")).reacquired);
    assert_eq!(
        contended(eve.try_lock(&["src/a"]).await).len(),
        2,
        "an explicit lock conflicts with both"
    );
    let ticket = queued(eve.lock(&["src/a"]).await);
    ada.release(first.number).await.expect("held");
    assert_eq!(
        queued(eve.confirm_lock(&ticket).await),
        ticket,
        "bob still holds the path"
    );
    assert!(
        contended(ada.ask(automatic(&here, &["src/a"])).await.expect("accepted"))[0].waiting,
        "eve comes first"
    );
    bob.release(other.number).await.expect("held");
    granted(eve.confirm_lock(&ticket).await);
    assert_eq!(
        contended(bob.ask(automatic(&there, &["src/a"])).await.expect("accepted"))[0].name,
        "eve"
    );
}

/// Checks that an agent's explicit lock is a lock of its own beside its automatic one, and excludes other checkouts.
pub async fn an_explicit_lock_is_never_an_automatic_one(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    let automatic = || AcquireLock {
        checkout: Some(Id::random()),
        wait: Some(0),
        ..locking(&["a"])
    };
    let first = granted(ada.ask(automatic()).await.expect("accepted"));
    let explicit = ada.hold(&["a"]).await;
    assert!(!explicit.reacquired && explicit.number > first.number);
    contended(bob.ask(automatic()).await.expect("accepted"));
    ada.release(explicit.number).await.expect("held");
    granted(bob.ask(automatic()).await.expect("accepted"));
}

/// Checks that every new lock has a higher token than all locks before it.
pub async fn tokens_strictly_increase(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    let mut last = Token(0);
    for _ in 0..5 {
        let held = ada.hold(&["a"]).await.token;
        let ticket = queued(bob.lock(&["a"]).await);
        ada.release(held).await.expect("held");
        let passed_on = granted(bob.confirm_lock(&ticket).await).token;
        bob.release(passed_on).await.expect("held");
        let other = ada.hold(&["other"]).await.token;
        ada.release(other).await.expect("held");
        assert!(last < held && held < passed_on && passed_on < other);
        last = other;
    }
    assert!(last.0 < 1 << 53);
}

/// Checks that a repeated request returns the first answer, even after the lock is gone.
pub async fn acquire_is_idempotent(scene: Scene) {
    let ada = scene.agent("ada").await;
    let op = ada.op(locking(&["a"]));
    let first = granted(ada.send(&op).await.expect("accepted"));
    assert_eq!(granted(ada.send(&op).await.expect("accepted")), first);
    ada.release(first.number).await.expect("held");
    assert_eq!(granted(ada.send(&op).await.expect("accepted")), first);
    assert!(scene.holders("a").await.is_empty(), "a repeat does nothing");
}

/// Checks that a release grants the lock to the oldest waiter and wakes only that one. The waiter then confirms the
/// lock.
pub async fn release_grants_to_the_oldest_waiter(scene: Scene) {
    let (ada, bob, eve) = (
        scene.agent("ada").await,
        scene.agent("bob").await,
        scene.agent("eve").await,
    );
    let held = ada.hold(&["a"]).await;
    let (first, second) = (queued(bob.lock(&["a"]).await), queued(eve.lock(&["a"]).await));
    let before = scene.csn().await;
    ada.release(held.number).await.expect("held");
    assert_eq!(scene.wakes(before).await, [first.as_str()]);
    assert_eq!(queued(eve.confirm_lock(&second).await), second, "it is not eve's turn");
    let lock = granted(bob.confirm_lock(&first).await);
    assert!(scene.is_current("a", lock.token).await);
    assert_eq!(scene.holders("a").await, ["bob"]);
    contended(ada.try_lock(&["a"]).await);
}

/// Checks that a waiter that does not confirm within the offer time loses the offer to the next one and queues behind
/// it.
pub async fn unconfirmed_offer_moves_on(scene: Scene) {
    let (ada, bob, eve) = (
        scene.agent("ada").await,
        scene.agent("bob").await,
        scene.agent("eve").await,
    );
    let held = ada.hold(&["a"]).await;
    let (first, second) = (queued(bob.lock(&["a"]).await), queued(eve.lock(&["a"]).await));
    ada.release(held.number).await.expect("held");
    scene.pass(limits::OFFER).await;
    scene.settle().await;
    let lock = granted(eve.confirm_lock(&second).await);
    assert_eq!(queued(bob.confirm_lock(&first).await), first);
    eve.release(lock.number).await.expect("held");
    granted(bob.confirm_lock(&first).await);
}

/// Checks that an offered lock excludes others until the offer lapses.
pub async fn an_offer_protects_its_path_until_it_lapses(scene: Scene) {
    let (ada, bob, eve) = (
        scene.agent("ada").await,
        scene.agent("bob").await,
        scene.agent("eve").await,
    );
    let held = ada.hold(&["a"]).await;
    let ticket = queued(bob.lock(&["a"]).await);
    ada.release(held.number).await.expect("held");
    scene.pass(limits::OFFER - 1).await;
    contended(eve.try_lock(&["a"]).await);
    granted(bob.confirm_lock(&ticket).await);
}

/// Checks that only the session that holds a lock can renew it. Others receive the holder's name, and nothing is
/// written.
pub async fn renew_checks_the_owner(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    let held = granted(
        ada.ask(AcquireLock {
            ttl: Some(1_000),
            ..locking(&["a"])
        })
        .await
        .expect("accepted"),
    );
    let before = scene.csn().await;
    let stolen = bob
        .ask(RenewLock {
            number: held.number,
            ttl: Some(60_000),
        })
        .await;
    refused!(stolen, Error::Stale { owner: Some(owner), .. } if owner == "ada");
    assert_eq!(scene.csn().await, before);
    ada.ask(RenewLock {
        number: held.number,
        ttl: Some(5_000),
    })
    .await
    .expect("ada holds it");
    scene.pass(4_999).await;
    assert!(scene.is_current("a", held.token).await);
    scene.pass(1).await;
    assert!(!scene.is_current("a", held.token).await);
}

/// Checks that a release by another agent or with another token frees nothing.
pub async fn release_never_frees_anothers_lock(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    let held = ada.hold(&["a"]).await;
    refused!(bob.release(held.number).await, Error::Stale { .. });
    refused!(bob.release(Token(held.token.0 + 1)).await, Error::Stale { .. });
    assert_eq!(scene.holders("a").await, ["ada"]);
}

/// Checks that a release that comes after the lock expired leaves the lock of the next holder alone. The original
/// deleted it.
pub async fn late_release_never_frees_anothers_lock(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    let held = granted(
        ada.ask(AcquireLock {
            ttl: Some(1_000),
            ..locking(&["a"])
        })
        .await
        .expect("accepted"),
    );
    scene.pass(1_000).await;
    let new = bob.hold(&["a"]).await;
    refused!(ada.release(held.number).await, Error::Stale { .. });
    assert!(scene.is_current("a", new.token).await);
    assert_eq!(scene.holders("a").await, ["bob"]);
}

/// Checks that a release with an expired token leaves the same agent's newer lock alone. The original deleted it.
pub async fn an_old_token_never_frees_the_same_agents_newer_lock(scene: Scene) {
    let ada = scene.agent("ada").await;
    let old = granted(
        ada.ask(AcquireLock {
            ttl: Some(1_000),
            ..locking(&["a"])
        })
        .await
        .expect("accepted"),
    );
    scene.pass(1_000).await;
    let new = ada.hold(&["a"]).await;
    assert_ne!(old.token, new.token);
    refused!(ada.release(old.number).await, Error::Stale { .. });
    assert!(scene.is_current("a", new.token).await);
}

/// Checks that a released path is free at once.
pub async fn release_frees_the_path_at_once(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    let held = ada.hold(&["a"]).await;
    let released = ada.release(held.number).await.expect("held");
    assert_eq!(released.paths, [lock_path("a")]);
    bob.hold(&["a"]).await;
    refused!(ada.release(held.number).await, Error::Stale { .. });
}

/// Checks that some paths of a lock can be released. The others stay held under the same token.
pub async fn part_of_a_grant_may_be_released(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    let held = ada.hold(&["a", "b", "c"]).await;
    let ticket = queued(bob.lock(&["b"]).await);
    let part = ReleaseLock {
        number: held.number,
        paths: vec![lock_path("b"), lock_path("not/held")],
    };
    assert_eq!(ada.ask(part).await.expect("held").paths, [lock_path("b")]);
    granted(bob.confirm_lock(&ticket).await);
    assert!(scene.is_current("a", held.token).await && scene.is_current("c", held.token).await);
    assert!(!scene.is_current("b", held.token).await);
}

/// Checks that a withdrawn waiter leaves the queue, and those behind it move up.
pub async fn withdraw_leaves_the_queue(scene: Scene) {
    let (ada, bob, eve) = (
        scene.agent("ada").await,
        scene.agent("bob").await,
        scene.agent("eve").await,
    );
    let held = ada.hold(&["a"]).await;
    let op = bob.op(locking(&["a", "b"]));
    queued(bob.send(&op).await.expect("accepted"));
    let behind = queued(eve.lock(&["b"]).await);
    assert!(bob.withdraw_lock(op.request).await.paths.is_empty());
    granted(eve.confirm_lock(&behind).await);
    assert!(scene.waiters("a").await.is_empty());
    ada.release(held.number).await.expect("held");
    assert!(scene.holders("a").await.is_empty());
}

/// Checks that a withdrawal releases the lock of its request, whether it was given at once, offered or confirmed.
pub async fn withdraw_gives_the_grant_back(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    let at_once = ada.op(locking(&["a"]));
    granted(ada.send(&at_once).await.expect("accepted"));
    assert_eq!(ada.withdraw_lock(at_once.request).await.paths, [lock_path("a")]);
    assert!(scene.holders("a").await.is_empty());

    let held = bob.hold(&["a"]).await;
    let offered = ada.op(locking(&["a"]));
    queued(ada.send(&offered).await.expect("accepted"));
    bob.release(held.number).await.expect("held");
    assert_eq!(ada.withdraw_lock(offered.request).await.paths, [lock_path("a")]);

    let held = bob.hold(&["a"]).await;
    let confirmed = ada.op(locking(&["a"]));
    let ticket = queued(ada.send(&confirmed).await.expect("accepted"));
    bob.release(held.number).await.expect("held");
    let confirm = ada.op(agentcoord_core::lock::ConfirmLock { ticket });
    granted(ada.send(&confirm).await.expect("accepted"));
    let both = WithdrawLock {
        request: confirmed.request,
        confirm: Some(confirm.request),
    };
    assert_eq!(ada.ask(both).await.expect("accepted").paths, [lock_path("a")]);
    bob.hold(&["a"]).await;
}

/// Checks that a request that arrives after its withdrawal does nothing.
pub async fn withdraw_voids_a_late_request(scene: Scene) {
    let ada = scene.agent("ada").await;
    let late = ada.op(locking(&["a"]));
    ada.withdraw_lock(late.request).await;
    refused!(ada.send(&late).await, Error::TooOld { .. });
    assert!(scene.holders("a").await.is_empty());
}

/// Checks that a withdrawal never releases a lock that the lane held before the withdrawn request.
pub async fn withdrawing_a_repeated_acquire_keeps_the_lock(scene: Scene) {
    let ada = scene.agent("ada").await;
    let held = ada.hold(&["a"]).await;
    let again = ada.op(locking(&["a"]));
    assert!(granted(ada.send(&again).await.expect("accepted")).reacquired);
    ada.withdraw_lock(again.request).await;
    assert!(scene.is_current("a", held.token).await);
}

/// Checks that a token is not current after the release, the expiry or the end of the session.
pub async fn verify_knows_stale_tokens(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    let released = ada.hold(&["a"]).await.token;
    assert!(scene.is_current("a", released).await);
    ada.release(released).await.expect("held");
    assert!(!scene.is_current("a", released).await);
    let newer = bob.hold(&["a"]).await.token;
    let verified = scene
        .store()
        .locks()
        .verify(&lock_path("a"), released)
        .await
        .expect("readable");
    assert_eq!((verified.current, verified.current_token), (false, Some(newer)));
    bob.leave().await;
    assert!(!scene.is_current("a", newer).await);
    let silent = scene.agent("eve").await.hold(&["a"]).await.token;
    scene.outlive_sessions().await;
    assert!(
        !scene.is_current("a", silent).await,
        "no step has settled it yet, but it has ended"
    );
}

/// Checks that all spellings of a path are one lock.
pub async fn spellings_of_one_path_are_one_lock(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    ada.hold(&["./p.py"]).await;
    for spelling in ["p.py", "x/../p.py", ".//p.py"] {
        contended(bob.try_lock(&[spelling]).await);
    }
}

/// Checks that paths that share only a prefix of characters are different locks.
pub async fn paths_that_begin_alike_are_different_locks(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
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

/// Checks that two lanes of one program exclude each other.
pub async fn two_lanes_of_one_program_exclude_each_other(scene: Scene) {
    let ada = scene.agent("ada").await;
    let one = AcquireLock {
        lane: lane("one"),
        wait: Some(0),
        ..locking(&["a"])
    };
    let two = AcquireLock {
        lane: lane("two"),
        ..one.clone()
    };
    granted(ada.ask(one).await.expect("accepted"));
    contended(ada.ask(two).await.expect("accepted"));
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

/// Checks that a lock with its own deadline ends at that deadline, despite heartbeats.
pub async fn a_deadline_ends_a_lock_despite_heartbeats(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    granted(
        ada.ask(AcquireLock {
            ttl: Some(5_000),
            ..locking(&["a"])
        })
        .await
        .expect("accepted"),
    );
    let ticket = queued(bob.lock(&["a"]).await);
    for _ in 0..5 {
        scene.pass(1_000).await;
        ada.beat().await;
        bob.beat().await;
    }
    granted(bob.confirm_lock(&ticket).await);
}

/// Checks that many expired idempotency keys do not delay the end of a lock that expired after them.
pub async fn expired_keys_do_not_delay_an_expired_lock(scene: Scene) {
    let keyed = |n: usize| NewTask {
        key: Some(format!("key {n}")),
        ..NewTask::titled("a task")
    };
    let tasks = CreateTasks::new((0..limits::CREATE_CHUNK).map(keyed).collect());
    scene.human("grace").await.ask(tasks).await.expect("accepted");
    scene.pass(limits::KEY_TTL - 1_000).await;
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    granted(
        ada.ask(AcquireLock {
            ttl: Some(2_000),
            ..locking(&["a"])
        })
        .await
        .expect("accepted"),
    );
    scene.pass(2_000).await;
    bob.hold(&["a"]).await;
}

/// Checks that a queued answer says when the next look may help.
pub async fn a_queued_answer_says_when_to_look_again(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    granted(
        ada.ask(AcquireLock {
            ttl: Some(5_000),
            ..locking(&["a"])
        })
        .await
        .expect("accepted"),
    );
    let answer = bob
        .ask(AcquireLock {
            wait: Some(60_000),
            ..locking(&["a"])
        })
        .await
        .expect("accepted");
    assert!(
        matches!(
            answer,
            Acquire::Queued {
                tick_in: Some(5_000),
                ..
            }
        ),
        "{answer:?}"
    );
}

/// Checks that a wait ends at its own deadline, and the other waiters still get their locks.
pub async fn a_wait_that_times_out_delays_no_other_request(scene: Scene) {
    let (ada, bob, eve) = (
        scene.agent("ada").await,
        scene.agent("bob").await,
        scene.agent("eve").await,
    );
    let held = ada.hold(&["a"]).await;
    let short = queued(
        bob.ask(AcquireLock {
            wait: Some(2_000),
            ..locking(&["a", "b"])
        })
        .await
        .expect("accepted"),
    );
    let (front, behind) = (queued(eve.lock(&["a"]).await), queued(eve.lock(&["b"]).await));
    scene.pass(2_000).await;
    let before = scene.csn().await;
    scene.settle().await;
    assert!(scene.wakes(before).await.contains(&short.to_string()), "it is told");
    assert!(matches!(bob.confirm_lock(&short).await, Acquire::Lapsed { .. }));
    granted(eve.confirm_lock(&behind).await);
    ada.release(held.number).await.expect("held");
    granted(eve.confirm_lock(&front).await);
}

/// Checks that a lock is never passed to a waiter with an ended session.
pub async fn a_grant_never_goes_to_a_dead_waiter(scene: Scene) {
    let ada = scene.agent("ada").await;
    let (dead, eve) = (scene.agent("bob").await, scene.agent("eve").await);
    let held = ada.hold(&["a"]).await;
    queued(dead.lock(&["a"]).await);
    let ticket = queued(eve.lock(&["a"]).await);
    for _ in 0..4 {
        scene.pass(limits::SESSION_TTL / 4).await;
        ada.beat().await;
        eve.beat().await;
    }
    ada.release(held.number).await.expect("held");
    granted(eve.confirm_lock(&ticket).await);
}

/// Checks that a jump of the wall clock by an hour either way neither ends nor prolongs a lease.
pub async fn a_wall_clock_that_jumps_ends_no_lease(scene: Scene) {
    let ada = scene.agent("ada").await;
    let held = granted(
        ada.ask(AcquireLock {
            ttl: Some(5_000),
            ..locking(&["a"])
        })
        .await
        .expect("accepted"),
    );
    for jump in [3_600_000, -7_200_000, 3_600_000] {
        scene.set_wall_by(jump).await;
        scene.settle().await;
        assert!(scene.is_current("a", held.token).await, "after a jump of {jump} ms");
    }
    scene.set_wall_by(-3_600_000).await;
    scene.pass(5_000).await;
    assert!(!scene.is_current("a", held.token).await);
}

/// Checks that each of many agents that want one path gets it once, in the order of the requests.
pub async fn every_waiter_gets_a_turn(scene: Scene) {
    let mut held = None;
    let mut waiting = Vec::new();
    for number in 0..12 {
        let agent = scene.agent(&format!("agent {number}")).await;
        match agent.lock(&["hot"]).await {
            Acquire::Granted(lock) => held = Some((agent, lock)),
            other => waiting.push((agent, queued(other))),
        }
    }
    let mut turns = 1;
    let (mut holder, mut lock) = held.expect("the first gets it");
    for (agent, ticket) in waiting {
        holder.release(lock.number).await.expect("held");
        lock = granted(agent.confirm_lock(&ticket).await);
        holder = agent;
        turns += 1;
    }
    assert_eq!(turns, 12);
}

/// Checks that exactly one of several simultaneous requests is granted.
pub async fn one_of_many_simultaneous_requests_is_granted(scene: Scene) {
    let mut running = Vec::new();
    for number in 0..8 {
        let agent = scene.agent(&format!("agent {number}")).await;
        running.push(tokio::spawn(async move { agent.try_lock(&["a"]).await }));
    }
    let mut holders = 0;
    for task in running {
        holders += usize::from(matches!(task.await.expect("no panic"), Acquire::Granted(_)));
    }
    assert_eq!(holders, 1);
}

/// Checks that listings show holders with their tokens, and waiters in order.
pub async fn listings_show_holders_and_waiters(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    let held = ada.hold(&["a", "b"]).await;
    queued(bob.lock(&["b"]).await);
    let paths = scene.store().locks().list().await.expect("readable");
    let names: Vec<&str> = paths.iter().map(|(path, _)| path.as_str()).collect();
    assert_eq!(names, ["a", "b"]);
    assert_eq!(paths[1].1.holders[0].token, held.token);
    assert_eq!(paths[1].1.waiters[0].name, "bob");
    assert_eq!(
        scene
            .store()
            .locks()
            .of_session(ada.session())
            .await
            .expect("readable")
            .len(),
        1
    );
    assert!(
        scene
            .store()
            .locks()
            .of_session(bob.session())
            .await
            .expect("readable")
            .is_empty()
    );
}

/// Checks that invalid input is refused with the name of the field before anything is written.
pub async fn bad_lock_requests_write_nothing(scene: Scene) {
    let ada = scene.agent("ada").await;
    let before = scene.csn().await;
    let many: Vec<LockPath> = (0..=limits::PATHS).map(|n| lock_path(&format!("p{n:03}"))).collect();
    let good = locking(&["a"]);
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
        refused!(ada.ask(bad).await, Error::Invalid { field: named, .. } if named == field);
    }
    let renewal = RenewLock {
        number: Token(1),
        ttl: Some(limits::DURATION + 1),
    };
    refused!(ada.ask(renewal).await, Error::Invalid { field: "ttl", .. });
    assert_eq!(scene.csn().await, before);
}

/// Checks that people and AgentCoord itself cannot hold locks: without a session, nothing would end the locks.
pub async fn a_lock_needs_a_session(scene: Scene) {
    let before = scene.csn().await;
    for player in [scene.human("eve").await, scene.system().await] {
        refused!(
            player.ask(locking(&["a"])).await,
            Error::Refused {
                policy: "no_session",
                ..
            }
        );
    }
    assert_eq!(scene.csn().await, before);
}
