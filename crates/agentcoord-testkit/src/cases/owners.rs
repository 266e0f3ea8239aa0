//! Owners form a tree: a request isn't blocked by its ancestors' locks, siblings exclude each other, and deadlocks are
//! reported.

use agentcoord_core::Error;
use agentcoord_core::agent::{EvictAgent, Register};
use agentcoord_core::limits;
use agentcoord_core::lock::{Acquire, AcquireLock};
use agentcoord_core::owner::{Lane, Owner};
use agentcoord_core::store::Backend;
use agentcoord_core::task::{Claim, ClaimRef};

use crate::actor::{Player, Scene, contended, granted, lane, locking, queued, registration};
use crate::refused;

/// Registers a child session for the same agent, as each `locks run` does.
async fn below(scene: &Scene, above: &Player) -> Player {
    scene
        .agent_as(Register {
            parent: Some(above.owner()),
            ..registration(above.name())
        })
        .await
}

/// Requests locks for a claim, a lane or a guard.
async fn ask(player: &Player, lane: Lane, paths: &[&str]) -> Acquire {
    player
        .ask(AcquireLock { lane, ..locking(paths) })
        .await
        .expect("well-formed")
}

async fn claim(player: &Player) -> ClaimRef {
    match player.try_claim(&[]).await {
        Claim::Claimed(claim) => claim,
        other => panic!("nothing claimed: {other:?}"),
    }
}

fn names(outcome: Acquire) -> Vec<String> {
    match outcome {
        Acquire::Deadlock { cycle } => cycle.into_iter().map(|waits| waits.name).collect(),
        other => panic!("no deadlock: {other:?}"),
    }
}

/// Checks that a command can lock what its agent holds, and so can its nested commands at any depth.
pub async fn a_command_never_waits_for_its_own_agent(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    ada.hold(&["src/"]).await;
    let command = below(&scene, &ada).await;
    command.hold(&["src/a"]).await;
    let inner = below(&scene, &command).await;
    inner.hold(&["src/a"]).await;
    inner.hold(&["src/"]).await;
    contended(bob.try_lock(&["src/a"]).await);
}

/// Checks that a command does not queue behind a waiter for its agent's locks, because the agent outlives the command.
pub async fn a_command_passes_what_waits_for_its_agent(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    ada.hold(&["a"]).await;
    let waiting = queued(bob.lock(&["a", "b"]).await);
    let command = below(&scene, &ada).await;
    command.hold(&["b"]).await;
    command.leave().await;
    ada.leave().await;
    granted(bob.confirm_lock(&waiting).await);
}

/// Checks that two commands of one agent exclude each other, and the agent waits for the locks of its commands.
pub async fn siblings_exclude_each_other(scene: Scene) {
    let ada = scene.agent("ada").await;
    ada.hold(&["a"]).await;
    let (one, two) = (below(&scene, &ada).await, below(&scene, &ada).await);
    let held = one.hold(&["a"]).await;
    let behind = queued(two.lock(&["a"]).await);
    contended(ada.try_lock(&["a"]).await);
    one.release(held.number).await.expect("held");
    let held = granted(two.confirm_lock(&behind).await);
    two.release(held.number).await.expect("held");
    assert!(ada.hold(&["a"]).await.reacquired);
}

/// Checks that a lock covered by an ancestor's lock has the same token, so that a resource sees a single holder. Any
/// other lock gets a new, higher token.
pub async fn a_covered_lock_carries_the_token_above(scene: Scene) {
    let ada = scene.agent("ada").await;
    let tree = ada.hold(&["src/", "x"]).await;
    let command = below(&scene, &ada).await;
    let covered = command.hold(&["src/a", "x"]).await;
    assert_eq!(covered.token, tree.token);
    assert!(covered.number > tree.number);
    let wider = command.hold(&["src/a", "y"]).await;
    assert_eq!(wider.token, wider.number);
    assert_eq!(
        below(&scene, &command).await.hold(&["src/a"]).await.token,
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
    granted(
        ada.ask(AcquireLock {
            mode: agentcoord_core::lock::LockMode::Shared,
            ..locking(&["a"])
        })
        .await
        .expect("free"),
    );
    let command = below(&scene, &ada).await;
    refused!(
        command.ask(locking(&["a"])).await,
        Error::Refused {
            policy: "lock_upgrade",
            ..
        }
    );
}

/// Checks that guards in the same lane exclude each other, but that a nested guard isn't blocked by its parent's lock.
pub async fn guards_exclude_each_other(scene: Scene) {
    let ada = scene.agent("ada").await;
    let (one, two) = (Lane::default().guard(1), Lane::default().guard(2));
    let held = granted(ask(&ada, one.clone(), &["a"]).await);
    let waiting = queued(ask(&ada, two, &["a"]).await);
    let inner = granted(ask(&ada, one.guard(3), &["a"]).await);
    ada.release(held.number).await.expect("held");
    assert_eq!(queued(ada.confirm_lock(&waiting).await), waiting);
    ada.release(inner.number).await.expect("held");
    granted(ada.confirm_lock(&waiting).await);
}

/// Checks that a claim's locks and waits end with the claim. A command started under the claim keeps its own locks.
pub async fn locks_of_a_claim_end_with_it(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    ada.create_titled("one").await;
    let task = claim(&ada).await;
    let of_claim = Lane::of_claim(&task.key, task.token);
    granted(ask(&ada, of_claim.clone(), &["a"]).await);
    granted(ask(&ada, of_claim.guard(1), &["b"]).await);
    bob.hold(&["c"]).await;
    let waiting = queued(ask(&ada, of_claim.clone(), &["c"]).await);
    let above = Owner {
        session: ada.session().clone(),
        lane: of_claim.clone(),
    };
    let command = scene
        .agent_as(Register {
            parent: Some(above),
            ..registration("ada")
        })
        .await;
    command.hold(&["a"]).await;
    let own = ada.hold(&["own"]).await;

    let before = scene.csn().await;
    ada.complete(&task).await.expect("its claim");
    assert!(
        scene.wakes(before).await.contains(&waiting.to_string()),
        "the waiter is notified"
    );
    assert!(matches!(ada.confirm_lock(&waiting).await, Acquire::Lapsed { .. }));
    assert_eq!(scene.holders("a").await, ["ada"], "the command's");
    assert!(scene.holders("b").await.is_empty());
    assert!(scene.is_current("own", own.token).await);
    refused!(
        ada.ask(AcquireLock {
            lane: of_claim,
            ..locking(&["a"])
        })
        .await,
        Error::Stale { .. }
    );
}

/// Checks that a task's second attempt is a different owner, and that a claim's many locks are released in bounded
/// steps.
pub async fn many_locks_of_a_claim_end_in_bounded_steps(scene: Scene) {
    let ada = scene.agent("ada").await;
    ada.create_titled("one").await;
    let task = claim(&ada).await;
    let many = 2 * limits::WORK_PER_STEP + 7;
    for number in 0..many {
        granted(ask(&ada, Lane::of_claim(&task.key, task.token), &[&format!("{number}")]).await);
    }
    ada.ask(agentcoord_core::task::ReleaseTask {
        key: task.key.clone(),
        token: task.token,
    })
    .await
    .expect("its claim");
    let again = claim(&ada).await;
    assert_eq!((&again.key, again.token > task.token), (&task.key, true));
    scene.settle().await;
    assert!(scene.store().locks().list().await.expect("readable").is_empty());
    granted(ask(&ada, Lane::of_claim(&again.key, again.token), &["0"]).await);
}

/// Checks that a claim's many waits are cancelled in bounded steps when it ends.
pub async fn many_waits_of_a_claim_end_with_it(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    let held = bob.hold(&["a"]).await;
    ada.create_titled("one").await;
    let task = claim(&ada).await;
    for _ in 0..2 * limits::WORK_PER_STEP + 7 {
        queued(ask(&ada, Lane::of_claim(&task.key, task.token), &["a"]).await);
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
    let command = below(&scene, &ada).await;
    let inner = below(&scene, &command).await;
    for _ in 0..8 {
        scene.pass(limits::SESSION_TTL / 4).await;
        inner.beat().await;
    }
    assert!(scene.is_current("a", held.token).await);
    inner.leave().await;
    scene.outlive_sessions().await;
    assert!(!scene.is_current("a", held.token).await);
}

/// Checks that a child session with a different name is a separate agent. Its ancestors' locks don't block it, and an
/// eviction ends the whole tree.
pub async fn an_agent_below_another_ends_with_it(scene: Scene) {
    let ada = scene.agent("ada").await;
    ada.hold(&["a"]).await;
    let helper = scene
        .agent_as(Register {
            parent: Some(ada.owner()),
            ..registration("helper")
        })
        .await;
    assert!(helper.name() == "helper" && helper.agent() != ada.agent());
    helper.hold(&["a"]).await;
    let inner = below(&scene, &helper).await;
    let other = scene.agent("bob").await.hold(&["b"]).await;
    let eviction = EvictAgent {
        session: None,
        agent: Some(ada.agent().to_owned()),
        reason: "it hangs".to_owned(),
        audit: "{}".to_owned(),
    };
    assert_eq!(
        scene
            .human("eve")
            .await
            .ask(eviction)
            .await
            .expect("people are allowed to do this")
            .sessions,
        3
    );
    for ended in [&ada, &helper, &inner] {
        refused!(ended.ask(locking(&["x"])).await, Error::Stale { .. });
    }
    assert!(scene.holders("a").await.is_empty() && scene.is_current("b", other.token).await);
}

/// Checks that two agents that each hold a path deadlock when their commands request each other's path.
pub async fn nested_commands_in_opposite_order_are_a_deadlock(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    ada.hold(&["a"]).await;
    bob.hold(&["b"]).await;
    queued(below(&scene, &ada).await.lock(&["b"]).await);
    let closing = below(&scene, &bob).await;
    assert_eq!(names(closing.lock(&["a"]).await), ["bob", "ada"]);
}

/// Checks that two concurrent waits by one agent can close a cycle, because its earlier wait blocks later requests.
pub async fn two_waits_of_one_agent_can_close_a_cycle(scene: Scene) {
    let (zoe, ada, bob) = (
        scene.agent("zoe").await,
        scene.agent("ada").await,
        scene.agent("bob").await,
    );
    zoe.hold(&["x"]).await;
    bob.hold(&["y"]).await;
    queued(ada.lock(&["x"]).await);
    queued(bob.lock(&["x"]).await);
    assert_eq!(names(ada.lock(&["y"]).await), ["ada", "bob"]);
}

/// Checks that a cycle through a subtree is found when the requester itself holds a file in that subtree.
pub async fn a_cycle_through_the_askers_own_subtree_is_found(scene: Scene) {
    let (ada, bob, eve) = (
        scene.agent("ada").await,
        scene.agent("bob").await,
        scene.agent("eve").await,
    );
    ada.hold(&["o/b"]).await;
    queued(bob.lock(&["o/"]).await);
    queued(eve.lock(&["o/a"]).await);
    assert_eq!(
        names(
            ada.ask(AcquireLock {
                lane: lane("other"),
                ..locking(&["o/"])
            })
            .await
            .expect("asked")
        )[0],
        "ada"
    );
}

/// Checks that a release can close a cycle without any new request, by making an older waiter block others again. The
/// next confirmation detects the cycle.
pub async fn a_cycle_that_a_release_closes_is_found_at_the_next_look(scene: Scene) {
    let (zoe, ada, bob, eve) = (
        scene.agent("zoe").await,
        scene.agent("ada").await,
        scene.agent("bob").await,
        scene.agent("eve").await,
    );
    let x = zoe.hold(&["x"]).await;
    let y = bob.hold(&["y"]).await;
    bob.hold(&["z"]).await;
    eve.hold(&["w"]).await;
    let first = queued(ada.lock(&["x", "y", "w"]).await);
    let second = queued(eve.lock(&["z"]).await);
    let third = queued(bob.lock(&["x"]).await);
    bob.release(y.number).await.expect("held");
    zoe.release(x.number).await.expect("held");
    assert_eq!(
        queued(ada.confirm_lock(&first).await),
        first,
        "nothing waits for what it holds"
    );
    assert_eq!(names(eve.confirm_lock(&second).await), ["eve", "bob", "ada"]);
    assert_eq!(queued(bob.confirm_lock(&third).await), third, "the cycle is gone");
    eve.leave().await;
    granted(ada.confirm_lock(&first).await);
}

/// Checks that a free path is granted to an unblocked waiter, even if the first waiter has more conflicts than a
/// handover examines.
pub async fn a_free_path_is_granted_however_many_wait(scene: Scene) {
    let (zoe, bob) = (scene.agent("zoe").await, scene.agent("bob").await);
    let free = zoe.hold(&["a0"]).await;
    bob.hold(&["z9", "zz"]).await;
    let mut wanted = vec!["a0".to_owned(), "z9".to_owned()];
    for number in 0..12 {
        let holder = scene.agent(&format!("holder {number}")).await;
        wanted.push(format!("k{number:02}"));
        holder.hold(&[&wanted[number + 2]]).await;
    }
    let wanted: Vec<&str> = wanted.iter().map(String::as_str).collect();
    queued(scene.agent("first").await.lock(&wanted).await);
    let waiting = queued(bob.lock(&["a0"]).await);
    zoe.release(free.number).await.expect("held");
    granted(bob.confirm_lock(&waiting).await);
}

/// Checks that owners nest at most 16 deep.
pub async fn owners_nest_to_a_limit(scene: Scene) {
    let ada = scene.agent("ada").await;
    let deep = (1..limits::OWNER_DEPTH as u64).fold(Lane::default(), |lane, number| lane.guard(number));
    granted(ask(&ada, deep.clone(), &["a"]).await);
    let deeper = AcquireLock {
        lane: deep.guard(99),
        ..locking(&["a"])
    };
    refused!(ada.ask(deeper).await, Error::Refused { policy: "too_deep", .. });
    let above = Owner {
        session: ada.session().clone(),
        lane: deep,
    };
    let session = Register {
        parent: Some(above),
        ..registration("command")
    };
    refused!(
        scene.system().await.ask(session).await,
        Error::Refused { policy: "too_deep", .. }
    );
}
