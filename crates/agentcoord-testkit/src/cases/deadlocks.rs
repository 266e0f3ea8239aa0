//! Deadlocks: reported when a request would cause one, and only then.

use agentcoord_core::error::Waits;
use agentcoord_core::limits;
use agentcoord_core::lock::{Acquire, AcquireLock, LockMode};

use crate::actor::{Player, Scene, contended, granted, lane, locking, queued};

/// Returns the cycle from an acquire that's expected to have reported a deadlock.
fn cycle_of(outcome: Acquire) -> Vec<Waits> {
    match outcome {
        Acquire::Deadlock { cycle } => cycle,
        other => panic!("no deadlock: {other:?}"),
    }
}

fn names(cycle: &[Waits]) -> Vec<&str> {
    cycle.iter().map(|w| w.name.as_str()).collect()
}

async fn share(player: &Player, paths: &[&str]) -> Acquire {
    player
        .ask(AcquireLock {
            mode: LockMode::Shared,
            ..locking(paths)
        })
        .await
        .expect("well-formed")
}

/// Checks that a request that would cause a deadlock isn't queued, and that the response describes the cycle with its
/// paths and intents.
pub async fn a_deadlock_is_answered_when_it_would_arise(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    let first = ada.hold(&["a"]).await;
    bob.hold(&["b"]).await;
    let waiting = AcquireLock {
        intent: Some("needs both".to_owned()),
        ..locking(&["b"])
    };
    queued(ada.ask(waiting).await.expect("accepted"));
    let closing = AcquireLock {
        intent: Some("the other way round".to_owned()),
        ..locking(&["a"])
    };
    let cycle = cycle_of(bob.ask(closing).await.expect("accepted"));
    assert_eq!(names(&cycle), ["bob", "ada"]);
    assert_eq!((cycle[0].path.as_str(), cycle[1].path.as_str()), ("a", "b"));
    assert_eq!(cycle[0].intent.as_deref(), Some("the other way round"));
    assert_eq!(cycle[1].intent.as_deref(), Some("needs both"));
    assert_eq!(cycle[1].agent, ada.agent());
    assert!(scene.waiters("a").await.is_empty(), "the requester is the victim");
    assert!(scene.is_current("a", first.token).await);
}

/// Checks that a deadlock is reported to whichever of the two requests comes second.
pub async fn a_deadlock_is_found_in_either_order(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    ada.hold(&["a"]).await;
    let held = bob.hold(&["b"]).await;
    let ticket = queued(bob.lock(&["a"]).await);
    assert_eq!(names(&cycle_of(ada.lock(&["b"]).await)), ["ada", "bob"]);
    bob.release(held.number).await.expect("held");
    assert_eq!(
        queued(bob.confirm_lock(&ticket).await),
        ticket,
        "the other agent is still waiting, with no deadlock"
    );
    ada.hold(&["b"]).await;
}

/// Checks that deadlocks among three and six agents are detected, and that the cycle lists every agent in order.
pub async fn a_deadlock_of_many_is_found(scene: Scene) {
    for many in [3, 6] {
        let mut agents = Vec::new();
        for number in 0..many {
            let agent = scene.agent(&format!("{many}/{number}")).await;
            agent.hold(&[&format!("{many}/{number}")]).await;
            agents.push(agent);
        }
        for (number, agent) in agents.iter().enumerate().take(many - 1) {
            queued(agent.lock(&[&format!("{many}/{}", number + 1)]).await);
        }
        let cycle = cycle_of(agents[many - 1].lock(&[&format!("{many}/0")]).await);
        let mut expected = vec![format!("{many}/{}", many - 1)];
        expected.extend((0..many - 1).map(|number| format!("{many}/{number}")));
        assert_eq!(names(&cycle), expected);
    }
}

/// Checks that two readers deadlock if each wants to write what the other is reading.
pub async fn a_deadlock_of_readers_is_found(scene: Scene) {
    let (ada, bob, eve) = (
        scene.agent("ada").await,
        scene.agent("bob").await,
        scene.agent("eve").await,
    );
    for reader in [&ada, &eve] {
        granted(share(reader, &["a"]).await);
    }
    for reader in [&bob, &eve] {
        granted(share(reader, &["b"]).await);
    }
    queued(ada.lock(&["b"]).await);
    assert_eq!(names(&cycle_of(bob.lock(&["a"]).await)), ["bob", "ada"]);
    queued(share(&scene.agent("late").await, &["b"]).await);
}

/// Checks that a deadlock is detected when it involves an agent that holds nothing but is ahead in the queue.
pub async fn a_deadlock_through_an_older_waiter_is_found(scene: Scene) {
    let (ada, bob, eve) = (
        scene.agent("ada").await,
        scene.agent("bob").await,
        scene.agent("eve").await,
    );
    bob.hold(&["x"]).await;
    eve.hold(&["b"]).await;
    queued(ada.lock(&["a", "b"]).await);
    queued(eve.lock(&["x"]).await);
    assert_eq!(names(&cycle_of(bob.lock(&["a"]).await)), ["bob", "ada", "eve"]);
}

/// Checks that a request for several paths waits for the holders of all of them.
pub async fn a_deadlock_over_one_of_several_paths_is_found(scene: Scene) {
    let (ada, bob, eve) = (
        scene.agent("ada").await,
        scene.agent("bob").await,
        scene.agent("eve").await,
    );
    ada.hold(&["a1", "a2"]).await;
    bob.hold(&["b"]).await;
    eve.hold(&["e"]).await;
    queued(bob.lock(&["a2", "e", "free"]).await);
    assert_eq!(names(&cycle_of(ada.lock(&["b", "other"]).await)), ["ada", "bob"]);
    assert_eq!(names(&cycle_of(eve.lock(&["b"]).await)), ["eve", "bob"]);
}

/// Checks that deadlocks involving subtrees are detected.
pub async fn a_deadlock_over_subtrees_is_found(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    ada.hold(&["src/"]).await;
    bob.hold(&["docs/guide/a"]).await;
    queued(bob.lock(&["src/deep/b"]).await);
    assert_eq!(names(&cycle_of(ada.lock(&["docs/"]).await)), ["ada", "bob"]);
}

/// Checks that two lanes in one process deadlock if they wait for each other. A single lane never deadlocks with
/// itself.
pub async fn lanes_of_one_program_can_deadlock(scene: Scene) {
    let ada = scene.agent("ada").await;
    let of = |name: &str, path: &str| AcquireLock {
        lane: lane(name),
        ..locking(&[path])
    };
    granted(ada.ask(of("one", "a")).await.expect("accepted"));
    granted(ada.ask(of("two", "b")).await.expect("accepted"));
    granted(ada.ask(of("one", "a")).await.expect("accepted"));
    queued(ada.ask(of("one", "b")).await.expect("accepted"));
    cycle_of(ada.ask(of("two", "a")).await.expect("accepted"));
}

/// Checks that a chain of waits isn't a deadlock, and that every request is eventually granted.
pub async fn a_chain_of_waits_is_no_deadlock(scene: Scene) {
    let (ada, bob, eve) = (
        scene.agent("ada").await,
        scene.agent("bob").await,
        scene.agent("eve").await,
    );
    let one = ada.hold(&["a"]).await;
    let two = bob.hold(&["b"]).await;
    eve.hold(&["c"]).await;
    let third = queued(eve.lock(&["b"]).await);
    let second = queued(bob.lock(&["a"]).await);
    queued(scene.agent("dan").await.lock(&["a", "b", "c"]).await);
    ada.release(one.number).await.expect("held");
    granted(bob.confirm_lock(&second).await);
    bob.release(two.number).await.expect("held");
    granted(eve.confirm_lock(&third).await);
}

/// Checks that waiting behind another lane in the same process isn't a deadlock if that lane holds nothing.
pub async fn waiting_without_holding_is_no_deadlock(scene: Scene) {
    let (ada, bob, eve) = (
        scene.agent("ada").await,
        scene.agent("bob").await,
        scene.agent("eve").await,
    );
    ada.hold(&["a"]).await;
    queued(
        bob.ask(AcquireLock {
            lane: lane("first"),
            ..locking(&["a", "b"])
        })
        .await
        .expect("accepted"),
    );
    queued(eve.lock(&["b", "a"]).await);
    queued(
        bob.ask(AcquireLock {
            lane: lane("second"),
            ..locking(&["b"])
        })
        .await
        .expect("accepted"),
    );
}

/// Checks that shared locks do not wait for each other.
pub async fn sharing_is_no_deadlock(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    granted(share(&ada, &["a"]).await);
    granted(share(&bob, &["b"]).await);
    granted(share(&ada, &["b"]).await);
    granted(share(&bob, &["a"]).await);
}

/// Checks that no deadlock is reported once a release or withdrawal has broken the cycle.
pub async fn a_broken_cycle_is_no_deadlock(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    let held = ada.hold(&["a"]).await;
    bob.hold(&["b"]).await;
    let op = ada.op(locking(&["b"]));
    queued(ada.send(&op).await.expect("accepted"));
    cycle_of(bob.lock(&["a"]).await);
    ada.withdraw_lock(op.request).await;
    queued(bob.lock(&["a"]).await);
    ada.release(held.number).await.expect("held");
    queued(ada.lock(&["b"]).await);
}

/// Checks that a cycle through an ended session is not a deadlock.
pub async fn ended_sessions_are_in_no_deadlock(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    ada.hold(&["a"]).await;
    bob.hold(&["b"]).await;
    queued(ada.lock(&["b"]).await);
    for _ in 0..4 {
        scene.pass(limits::SESSION_TTL / 4).await;
        bob.beat().await;
    }
    match bob.lock(&["a"]).await {
        Acquire::Granted(_) | Acquire::Queued { .. } => {}
        other => panic!("the waiting agents have exited: {other:?}"),
    }
}

/// Checks that a non-waiting request gets a list of conflicts instead of a deadlock.
pub async fn a_request_that_does_not_wait_is_no_deadlock(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    ada.hold(&["a"]).await;
    bob.hold(&["b"]).await;
    queued(ada.lock(&["b"]).await);
    contended(bob.try_lock(&["a"]).await);
}

/// Checks that a deadlock is found even behind a long queue for a path.
pub async fn a_deadlock_is_found_behind_a_crowd(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    ada.hold(&["hot"]).await;
    bob.hold(&["b"]).await;
    let crowd = scene.agent("crowd").await;
    for number in 0..150 {
        let body = AcquireLock {
            lane: lane(&format!("{number}")),
            ..locking(&["hot"])
        };
        queued(crowd.ask(body).await.expect("accepted"));
    }
    let ticket = queued(scene.agent("eve").await.lock(&["b"]).await);
    let waiting = bob.op(locking(&["hot"]));
    assert!(!ticket.as_str().is_empty());
    queued(
        bob.send(&waiting)
            .await
            .expect("no cycle, even though another agent is waiting for bob"),
    );
    assert_eq!(names(&cycle_of(ada.lock(&["b"]).await)), ["ada", "bob"]);
}
