//! Deadlocks: reported when a request would cause one, and only then.

use agentcoord_core::error::Waits;
use agentcoord_core::limits;
use agentcoord_core::lock::{Acquire, AcquireLock, LockMode};

use crate::actor::{Scene, TestClient, expect_contended, expect_granted, expect_queued, lane, lock_request};

/// Returns the cycle from an acquire that's expected to have reported a deadlock.
fn expect_deadlock(outcome: Acquire) -> Vec<Waits> {
    match outcome {
        Acquire::Deadlock { cycle } => cycle,
        other => panic!("no deadlock: {other:?}"),
    }
}

fn agent_names(cycle: &[Waits]) -> Vec<&str> {
    cycle.iter().map(|w| w.name.as_str()).collect()
}

async fn lock_shared(client: &TestClient, paths: &[&str]) -> Acquire {
    let request = AcquireLock {
        mode: LockMode::Shared,
        ..lock_request(paths)
    };
    client.run(request).await.expect("well-formed")
}

/// Checks that a request that would cause a deadlock isn't queued, and that the response describes the cycle with its
/// paths and intents.
pub async fn request_that_would_deadlock_is_refused(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let first = ada.hold(&["a"]).await;
    bob.hold(&["b"]).await;

    let waiting = AcquireLock {
        intent: Some("needs both".to_owned()),
        ..lock_request(&["b"])
    };
    expect_queued(ada.run(waiting).await.expect("accepted"));

    let closing = AcquireLock {
        intent: Some("the other way round".to_owned()),
        ..lock_request(&["a"])
    };
    let cycle = expect_deadlock(bob.run(closing).await.expect("accepted"));

    assert_eq!(agent_names(&cycle), ["bob", "ada"]);
    assert_eq!((cycle[0].path.as_str(), cycle[1].path.as_str()), ("a", "b"));
    assert_eq!(cycle[0].intent.as_deref(), Some("the other way round"));
    assert_eq!(cycle[1].intent.as_deref(), Some("needs both"));
    assert_eq!(cycle[1].agent, ada.agent());
    assert!(scene.waiters("a").await.is_empty(), "the requester is the victim");
    assert!(scene.is_current("a", first.token).await);
}

/// Checks that a deadlock is reported to whichever of the two requests comes second.
pub async fn a_deadlock_is_found_in_either_order(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    ada.hold(&["a"]).await;
    let held = bob.hold(&["b"]).await;
    let ticket = expect_queued(bob.lock(&["a"]).await);

    assert_eq!(agent_names(&expect_deadlock(ada.lock(&["b"]).await)), ["ada", "bob"]);

    bob.release(held.number).await.expect("held");
    assert_eq!(
        expect_queued(bob.confirm_lock(&ticket).await),
        ticket,
        "the other agent is still waiting, with no deadlock"
    );
    ada.hold(&["b"]).await;
}

/// Checks that deadlocks among three and six agents are detected, and that the cycle lists every agent in order.
pub async fn long_deadlock_cycle_is_found(scene: Scene) {
    for size in [3, 6] {
        let mut agents = Vec::new();
        for number in 0..size {
            let agent = scene.agent(&format!("{size}/{number}")).await;
            agent.hold(&[&format!("{size}/{number}")]).await;
            agents.push(agent);
        }

        for (number, agent) in agents.iter().enumerate().take(size - 1) {
            expect_queued(agent.lock(&[&format!("{size}/{}", number + 1)]).await);
        }

        let cycle = expect_deadlock(agents[size - 1].lock(&[&format!("{size}/0")]).await);
        let mut expected = vec![format!("{size}/{}", size - 1)];
        expected.extend((0..size - 1).map(|number| format!("{size}/{number}")));
        assert_eq!(agent_names(&cycle), expected);
    }
}

/// Checks that two readers deadlock if each wants to write what the other is reading.
pub async fn reader_deadlock_is_found(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.agent("eve").await;
    for reader in [&ada, &eve] {
        expect_granted(lock_shared(reader, &["a"]).await);
    }
    for reader in [&bob, &eve] {
        expect_granted(lock_shared(reader, &["b"]).await);
    }

    expect_queued(ada.lock(&["b"]).await);
    assert_eq!(agent_names(&expect_deadlock(bob.lock(&["a"]).await)), ["bob", "ada"]);
    expect_queued(lock_shared(&scene.agent("late").await, &["b"]).await);
}

/// Checks that a lane gets a free path although an older request wants it, if that request is waiting for the lane.
pub async fn request_passes_a_waiter_that_waits_for_it(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let request = |guard, path, wait| AcquireLock {
        lane: lane("thread").guard(guard),
        wait,
        ..lock_request(&[path])
    };
    expect_granted(ada.run(request(1, "o/a", None)).await.expect("accepted"));
    expect_queued(bob.lock(&["o/"]).await);

    expect_granted(ada.run(request(2, "o/b", None)).await.expect("accepted"));
    expect_granted(ada.run(request(3, "o/c", Some(0))).await.expect("accepted"));
    expect_contended(scene.agent("eve").await.try_lock(&["o/d"]).await);
}

/// Checks that a cycle through a free path is no deadlock, whichever request closes it.
pub async fn waiter_moves_up_if_the_queue_closes_a_cycle(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.agent("eve").await;
    bob.hold(&["x"]).await;
    eve.hold(&["b"]).await;
    expect_queued(ada.lock(&["a", "b"]).await);
    let behind_ada = expect_queued(bob.lock(&["a"]).await);

    expect_queued(eve.lock(&["x"]).await);

    assert!(scene.waiters("a").await.len() < 2, "bob has been offered the lock");
    expect_granted(bob.confirm_lock(&behind_ada).await);
}

/// Checks that a request for several paths waits for the holders of all of them.
pub async fn a_deadlock_over_one_of_several_paths_is_found(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.agent("eve").await;
    ada.hold(&["a1", "a2"]).await;
    bob.hold(&["b"]).await;
    eve.hold(&["e"]).await;

    expect_queued(bob.lock(&["a2", "e", "free"]).await);
    assert_eq!(
        agent_names(&expect_deadlock(ada.lock(&["b", "other"]).await)),
        ["ada", "bob"]
    );
    assert_eq!(agent_names(&expect_deadlock(eve.lock(&["b"]).await)), ["eve", "bob"]);
}

/// Checks that deadlocks involving subtrees are detected.
pub async fn a_deadlock_over_subtrees_is_found(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    ada.hold(&["src/"]).await;
    bob.hold(&["docs/guide/a"]).await;

    expect_queued(bob.lock(&["src/deep/b"]).await);
    assert_eq!(
        agent_names(&expect_deadlock(ada.lock(&["docs/"]).await)),
        ["ada", "bob"]
    );
}

/// Checks that two lanes in one process deadlock if they wait for each other. A single lane never deadlocks with
/// itself.
pub async fn lanes_in_one_process_can_deadlock(scene: Scene) {
    let ada = scene.agent("ada").await;
    let lane_request = |name: &str, path: &str| AcquireLock {
        lane: lane(name),
        ..lock_request(&[path])
    };

    expect_granted(ada.run(lane_request("one", "a")).await.expect("accepted"));
    expect_granted(ada.run(lane_request("two", "b")).await.expect("accepted"));
    expect_granted(ada.run(lane_request("one", "a")).await.expect("accepted"));

    expect_queued(ada.run(lane_request("one", "b")).await.expect("accepted"));
    expect_deadlock(ada.run(lane_request("two", "a")).await.expect("accepted"));
}

/// Checks that a chain of waits isn't a deadlock, and that every request is eventually granted.
pub async fn wait_chain_is_not_a_deadlock(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.agent("eve").await;
    let one = ada.hold(&["a"]).await;
    let two = bob.hold(&["b"]).await;
    eve.hold(&["c"]).await;

    let third = expect_queued(eve.lock(&["b"]).await);
    let second = expect_queued(bob.lock(&["a"]).await);
    expect_queued(scene.agent("dan").await.lock(&["a", "b", "c"]).await);

    ada.release(one.number).await.expect("held");
    expect_granted(bob.confirm_lock(&second).await);
    bob.release(two.number).await.expect("held");
    expect_granted(eve.confirm_lock(&third).await);
}

/// Checks that waiting behind another lane in the same process isn't a deadlock if that lane holds nothing.
pub async fn waiters_without_locks_do_not_deadlock(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.agent("eve").await;
    ada.hold(&["a"]).await;

    let request = AcquireLock {
        lane: lane("first"),
        ..lock_request(&["a", "b"])
    };
    expect_queued(bob.run(request).await.expect("accepted"));
    expect_queued(eve.lock(&["b", "a"]).await);
    let request = AcquireLock {
        lane: lane("second"),
        ..lock_request(&["b"])
    };
    expect_queued(bob.run(request).await.expect("accepted"));
}

/// Checks that shared locks do not wait for each other.
pub async fn shared_locks_do_not_deadlock(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    expect_granted(lock_shared(&ada, &["a"]).await);
    expect_granted(lock_shared(&bob, &["b"]).await);
    expect_granted(lock_shared(&ada, &["b"]).await);
    expect_granted(lock_shared(&bob, &["a"]).await);
}

/// Checks that no deadlock is reported once a release or withdrawal has broken the cycle.
pub async fn broken_cycle_is_not_a_deadlock(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let held = ada.hold(&["a"]).await;
    bob.hold(&["b"]).await;

    let op = ada.op(lock_request(&["b"]));
    expect_queued(ada.send(&op).await.expect("accepted"));
    expect_deadlock(bob.lock(&["a"]).await);

    ada.withdraw_lock(op.request).await;
    expect_queued(bob.lock(&["a"]).await);

    ada.release(held.number).await.expect("held");
    expect_queued(ada.lock(&["b"]).await);
}

/// Checks that a cycle through an ended session is not a deadlock.
pub async fn ended_sessions_cannot_deadlock(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    ada.hold(&["a"]).await;
    bob.hold(&["b"]).await;
    expect_queued(ada.lock(&["b"]).await);

    for _ in 0..4 {
        scene.advance(limits::SESSION_TTL / 4).await;
        bob.heartbeat().await;
    }

    match bob.lock(&["a"]).await {
        Acquire::Granted(_) | Acquire::Queued { .. } => {}
        other => panic!("the waiting agents have exited: {other:?}"),
    }
}

/// Checks that a non-waiting request gets a list of conflicts instead of a deadlock.
pub async fn try_lock_never_reports_a_deadlock(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    ada.hold(&["a"]).await;
    bob.hold(&["b"]).await;

    expect_queued(ada.lock(&["b"]).await);
    expect_contended(bob.try_lock(&["a"]).await);
}

/// Checks that a deadlock is found even behind a long queue for a path.
pub async fn deadlock_is_found_behind_a_long_queue(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    ada.hold(&["hot"]).await;
    bob.hold(&["b"]).await;

    let crowd = scene.agent("crowd").await;
    for number in 0..150 {
        let body = AcquireLock {
            lane: lane(&format!("{number}")),
            ..lock_request(&["hot"])
        };
        expect_queued(crowd.run(body).await.expect("accepted"));
    }

    let ticket = expect_queued(scene.agent("eve").await.lock(&["b"]).await);
    let waiting = bob.op(lock_request(&["hot"]));
    assert!(!ticket.as_str().is_empty());
    expect_queued(
        bob.send(&waiting)
            .await
            .expect("no cycle, even though another agent is waiting for bob"),
    );

    assert_eq!(agent_names(&expect_deadlock(ada.lock(&["b"]).await)), ["ada", "bob"]);
}
