//! Owners form a tree: a request isn't blocked by its ancestors' locks, siblings exclude each other, and deadlocks are
//! reported.

use agentcoord_core::Error;
use agentcoord_core::agent::{EvictAgent, Register};
use agentcoord_core::limits;
use agentcoord_core::lock::{Acquire, AcquireLock, LockMode};
use agentcoord_core::owner::{Lane, Owner};

use crate::actor::{
    Scene, TestClient, assert_refused, expect_contended, expect_granted, expect_queued, lane, lock_request,
    registration,
};
use crate::assert_err;

/// Requests locks for a claim, a lane or a guard.
async fn lock_in_lane(client: &TestClient, lane: Lane, paths: &[&str]) -> Acquire {
    client
        .run(AcquireLock {
            lane,
            ..lock_request(paths)
        })
        .await
        .expect("well-formed")
}

fn deadlock_names(outcome: Acquire) -> Vec<String> {
    match outcome {
        Acquire::Deadlock { cycle } => cycle.into_iter().map(|waits| waits.name).collect(),
        other => panic!("no deadlock: {other:?}"),
    }
}

/// Checks that a command can lock what its agent holds, and so can its nested commands at any depth.
pub async fn a_command_never_waits_for_its_own_agent(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    ada.hold(&["src/"]).await;

    let command = scene.child_session(&ada).await;
    command.hold(&["src/a"]).await;
    let inner = scene.child_session(&command).await;
    inner.hold(&["src/a"]).await;
    inner.hold(&["src/"]).await;

    expect_contended(bob.try_lock(&["src/a"]).await);
}

/// Checks that a command does not queue behind a waiter for its agent's locks, because the agent outlives the command.
pub async fn command_skips_its_agents_waiters(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    ada.hold(&["a"]).await;
    let waiting = expect_queued(bob.lock(&["a", "b"]).await);

    let command = scene.child_session(&ada).await;
    command.hold(&["b"]).await;

    command.deregister().await;
    ada.deregister().await;
    expect_granted(bob.confirm_lock(&waiting).await);
}

/// Checks that two commands of one agent exclude each other, and the agent waits for the locks of its commands.
pub async fn siblings_exclude_each_other(scene: Scene) {
    let ada = scene.agent("ada").await;
    ada.hold(&["a"]).await;
    let one = scene.child_session(&ada).await;
    let two = scene.child_session(&ada).await;

    let held = one.hold(&["a"]).await;
    let behind = expect_queued(two.lock(&["a"]).await);
    expect_contended(ada.try_lock(&["a"]).await);

    one.release(held.number).await.expect("held");
    let held = expect_granted(two.confirm_lock(&behind).await);
    two.release(held.number).await.expect("held");
    assert!(ada.hold(&["a"]).await.reacquired);
}

/// Checks that a lock covered by an ancestor's lock has the same token, so that a resource sees a single holder. Any
/// other lock gets a new, higher token.
pub async fn covered_lock_inherits_its_token(scene: Scene) {
    let ada = scene.agent("ada").await;
    let tree = ada.hold(&["src/", "x"]).await;
    let command = scene.child_session(&ada).await;

    let covered = command.hold(&["src/a", "x"]).await;
    assert_eq!(covered.token, tree.token);
    assert!(covered.number > tree.number);

    let wider = command.hold(&["src/a", "y"]).await;
    assert_eq!(wider.token, wider.number);
    assert_eq!(
        scene.child_session(&command).await.hold(&["src/a"]).await.token,
        wider.token,
        "the highest covering token"
    );

    ada.release(tree.number).await.expect("held");
    assert!(
        scene.is_current("src/a", tree.token).await,
        "a lock with this token remains"
    );

    command.release(covered.number).await.expect("held");
    assert!(!scene.is_current("x", tree.token).await);
}

/// Checks that a command cannot upgrade a shared lock of its agent.
pub async fn a_command_does_not_upgrade_its_agents_lock(scene: Scene) {
    let ada = scene.agent("ada").await;
    let request = AcquireLock {
        mode: LockMode::Shared,
        ..lock_request(&["a"])
    };
    expect_granted(ada.run(request).await.expect("free"));

    let command = scene.child_session(&ada).await;
    assert_refused(command.run(lock_request(&["a"])).await, "lock_upgrade");
}

/// Checks that guards in the same lane exclude each other, but that a nested guard isn't blocked by its parent's lock.
pub async fn guards_exclude_each_other(scene: Scene) {
    let ada = scene.agent("ada").await;
    let one = Lane::default().guard(1);
    let two = Lane::default().guard(2);

    let held = expect_granted(lock_in_lane(&ada, one.clone(), &["a"]).await);
    let waiting = expect_queued(lock_in_lane(&ada, two, &["a"]).await);
    let inner = expect_granted(lock_in_lane(&ada, one.guard(3), &["a"]).await);

    ada.release(held.number).await.expect("held");
    assert_eq!(expect_queued(ada.confirm_lock(&waiting).await), waiting);

    ada.release(inner.number).await.expect("held");
    expect_granted(ada.confirm_lock(&waiting).await);
}

/// Checks that a claim's locks and waits end with the claim. A command started under the claim keeps its own locks.
pub async fn locks_of_a_claim_end_with_it(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    ada.create_titled("one").await;
    let task = ada.claim().await;
    let claim_lane = Lane::of_claim(&task.key, task.token);
    expect_granted(lock_in_lane(&ada, claim_lane.clone(), &["a"]).await);
    expect_granted(lock_in_lane(&ada, claim_lane.guard(1), &["b"]).await);
    bob.hold(&["c"]).await;
    let waiting = expect_queued(lock_in_lane(&ada, claim_lane.clone(), &["c"]).await);

    let parent = Owner {
        session: ada.session().clone(),
        lane: claim_lane.clone(),
    };
    let request = Register {
        parent: Some(parent),
        ..registration("ada")
    };
    let command = scene.agent_as(request).await;
    command.hold(&["a"]).await;
    let own = ada.hold(&["own"]).await;

    let before = scene.csn().await;
    ada.complete(&task).await.expect("its claim");
    assert!(
        scene.wakeups(before).await.contains(&waiting.to_string()),
        "the waiter is notified"
    );
    assert!(matches!(ada.confirm_lock(&waiting).await, Acquire::Lapsed { .. }));
    assert_eq!(scene.holders("a").await, ["ada"], "the command's");
    assert!(scene.holders("b").await.is_empty());
    assert!(scene.is_current("own", own.token).await);

    let request = AcquireLock {
        lane: claim_lane,
        ..lock_request(&["a"])
    };
    assert_err!(ada.run(request).await, Error::Stale { .. });
}

/// Checks that a task's second attempt is a different owner, and that a claim's many locks are released in bounded
/// transactions.
pub async fn many_locks_of_a_claim_end_in_bounded_transactions(scene: Scene) {
    let ada = scene.agent("ada").await;
    ada.create_titled("one").await;
    let task = ada.claim().await;
    let count = 2 * limits::WORK_PER_STEP + 7;
    for number in 0..count {
        expect_granted(lock_in_lane(&ada, Lane::of_claim(&task.key, task.token), &[&format!("{number}")]).await);
    }

    ada.release_task(&task).await.expect("its claim");

    let again = ada.claim().await;
    assert_eq!((&again.key, again.token > task.token), (&task.key, true));

    scene.settle().await;
    assert!(scene.store().locks().list().await.expect("readable").is_empty());
    expect_granted(lock_in_lane(&ada, Lane::of_claim(&again.key, again.token), &["0"]).await);
}

/// Checks that a claim's many waits are cancelled in bounded transactions when it ends.
pub async fn many_waits_of_a_claim_end_with_it(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let held = bob.hold(&["a"]).await;
    ada.create_titled("one").await;
    let task = ada.claim().await;
    for _ in 0..2 * limits::WORK_PER_STEP + 7 {
        expect_queued(lock_in_lane(&ada, Lane::of_claim(&task.key, task.token), &["a"]).await);
    }

    ada.complete(&task).await.expect("its claim");
    scene.settle().await;
    assert!(scene.waiters("a").await.is_empty());

    bob.release(held.number).await.expect("held");
    bob.hold(&["a"]).await;
}

/// Checks that a command's heartbeats keep its agent alive beyond the agent's own TTL.
pub async fn a_command_keeps_its_agent_alive(scene: Scene) {
    let ada = scene.agent("ada").await;
    let held = ada.hold(&["a"]).await;

    let command = scene.child_session(&ada).await;
    let inner = scene.child_session(&command).await;
    for _ in 0..8 {
        scene.advance(limits::SESSION_TTL / 4).await;
        inner.heartbeat().await;
    }

    assert!(scene.is_current("a", held.token).await);

    inner.deregister().await;
    scene.expire_sessions().await;
    assert!(!scene.is_current("a", held.token).await);
}

/// Checks that a child session with a different name is a separate agent. Its ancestors' locks don't block it, and an
/// eviction ends the whole tree.
pub async fn child_agent_is_evicted_with_its_parent(scene: Scene) {
    let ada = scene.agent("ada").await;
    ada.hold(&["a"]).await;

    let request = Register {
        parent: Some(ada.owner()),
        ..registration("helper")
    };
    let helper = scene.agent_as(request).await;
    assert!(helper.name() == "helper" && helper.agent() != ada.agent());
    helper.hold(&["a"]).await;
    let inner = scene.child_session(&helper).await;
    let other = scene.agent("bob").await.hold(&["b"]).await;

    let eviction = EvictAgent {
        session: None,
        agent: Some(ada.agent().to_owned()),
        reason: "it hangs".to_owned(),
        audit: "{}".to_owned(),
    };
    let eve = scene.human("eve").await;
    let evicted = eve.run(eviction).await.expect("people are allowed to do this");
    assert_eq!(evicted.sessions, 3);

    for ended in [&ada, &helper, &inner] {
        assert_err!(ended.run(lock_request(&["x"])).await, Error::Stale { .. });
    }
    assert!(scene.holders("a").await.is_empty() && scene.is_current("b", other.token).await);
}

/// Checks that two agents that each hold a path deadlock when their commands request each other's path.
pub async fn nested_commands_in_opposite_order_are_a_deadlock(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    ada.hold(&["a"]).await;
    bob.hold(&["b"]).await;

    expect_queued(scene.child_session(&ada).await.lock(&["b"]).await);
    let closing = scene.child_session(&bob).await;
    assert_eq!(deadlock_names(closing.lock(&["a"]).await), ["bob", "ada"]);
}

/// Checks that two concurrent waits by one agent can close a cycle, and that the request behind its earlier wait
/// then goes first.
pub async fn two_waits_of_one_agent_can_reorder_the_queue(scene: Scene) {
    let zoe = scene.agent("zoe").await;
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let x = zoe.hold(&["x"]).await;
    bob.hold(&["y"]).await;

    expect_queued(ada.lock(&["x"]).await);
    let second = expect_queued(bob.lock(&["x"]).await);
    expect_queued(ada.lock(&["y"]).await);

    zoe.release(x.number).await.expect("held");
    expect_granted(bob.confirm_lock(&second).await);
}

/// Checks that a requester that holds a file in a subtree gets the subtree, ahead of those who wait for it in turn.
pub async fn cycle_through_the_requesters_subtree_is_found(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.agent("eve").await;
    ada.hold(&["o/b"]).await;
    expect_queued(bob.lock(&["o/"]).await);
    expect_queued(eve.lock(&["o/a"]).await);

    expect_granted(lock_in_lane(&ada, lane("other"), &["o/"]).await);
}

/// Checks that a release can close a cycle without any new request, by making an older waiter block others again. The
/// next confirmation finds the cycle, and ends it.
pub async fn cycle_closed_by_a_release_is_found_on_the_next_poll(scene: Scene) {
    let zoe = scene.agent("zoe").await;
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.agent("eve").await;
    let x = zoe.hold(&["x"]).await;
    let y = bob.hold(&["y"]).await;
    bob.hold(&["z"]).await;
    eve.hold(&["w"]).await;

    let first = expect_queued(ada.lock(&["x", "y", "w"]).await);
    let second = expect_queued(eve.lock(&["z"]).await);
    let third = expect_queued(bob.lock(&["x"]).await);

    bob.release(y.number).await.expect("held");
    zoe.release(x.number).await.expect("held");

    assert_eq!(
        expect_queued(ada.confirm_lock(&first).await),
        first,
        "nothing waits for what it holds"
    );
    assert_eq!(expect_queued(eve.confirm_lock(&second).await), second);
    assert_eq!(scene.waiters("x").await.len(), 1, "bob has been offered the lock");
    expect_granted(bob.confirm_lock(&third).await);
}

/// Checks that a free path is granted to an unblocked waiter, even if the first waiter has more conflicts than a
/// handover examines.
pub async fn a_free_path_is_granted_however_many_wait(scene: Scene) {
    let zoe = scene.agent("zoe").await;
    let bob = scene.agent("bob").await;
    let free = zoe.hold(&["a0"]).await;
    bob.hold(&["z9", "zz"]).await;

    let mut wanted = vec!["a0".to_owned(), "z9".to_owned()];
    for number in 0..12 {
        let holder = scene.agent(&format!("holder {number}")).await;
        wanted.push(format!("k{number:02}"));
        holder.hold(&[&wanted[number + 2]]).await;
    }
    let wanted: Vec<&str> = wanted.iter().map(String::as_str).collect();
    expect_queued(scene.agent("first").await.lock(&wanted).await);

    let waiting = expect_queued(bob.lock(&["a0"]).await);
    zoe.release(free.number).await.expect("held");
    expect_granted(bob.confirm_lock(&waiting).await);
}

/// Checks that owners nest at most 16 deep.
pub async fn owner_depth_is_limited(scene: Scene) {
    let ada = scene.agent("ada").await;
    let deep = (1..limits::OWNER_DEPTH as u64).fold(Lane::default(), |lane, number| lane.guard(number));
    expect_granted(lock_in_lane(&ada, deep.clone(), &["a"]).await);

    let deeper = AcquireLock {
        lane: deep.guard(99),
        ..lock_request(&["a"])
    };
    assert_refused(ada.run(deeper).await, "too_deep");

    let parent = Owner {
        session: ada.session().clone(),
        lane: deep,
    };
    let session = Register {
        parent: Some(parent),
        ..registration("command")
    };
    assert_refused(scene.system().await.run(session).await, "too_deep");
}
