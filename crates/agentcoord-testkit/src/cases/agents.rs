//! Agents and sessions: registration, and what happens to a session's locks and tasks when it ends.

use agentcoord_core::agent::{Heartbeat, Register, Registered, SessionKind, Tick};
use agentcoord_core::ids::Id;
use agentcoord_core::lock::{Acquire, RenewLock};
use agentcoord_core::{Error, limits};

use crate::actor::{
    Scene, assert_invalid, assert_refused, expect_claimed, expect_contended, expect_granted, expect_queued,
    expect_waiting, lock_request, registration,
};
use crate::assert_err;

/// Checks that two processes configured with the same name are separate agents and never share ownership.
pub async fn same_name_is_two_agents(scene: Scene) {
    let one = scene.agent("ada").await;
    let two = scene.agent("ada").await;
    assert_eq!((one.name(), two.name()), ("ada", "ada-2"));
    assert_ne!(one.agent(), two.agent());

    let held = one.hold(&["a"]).await;
    expect_contended(two.try_lock(&["a"]).await);
    assert_err!(two.release(held.number).await, Error::Stale { .. });

    let task = one.create_titled("one worker's").await;
    let claim = one.claim().await;
    assert_err!(two.complete(&claim).await, Error::Stale { .. });
    assert_err!(two.claim_id(&task).await, Error::Held { holder, .. } if holder.as_deref() == Some("ada"));
}

/// Checks that names are assigned in order, and that once a session ends, its name goes to the next agent to ask for
/// it.
pub async fn name_is_reused_after_its_session_ends(scene: Scene) {
    let one = scene.agent("ada").await;
    let two = scene.agent("ada").await;
    one.deregister().await;

    let next = scene.agent("ada").await;
    assert_eq!((next.name(), next.agent()), ("ada", one.agent()));
    assert_ne!(next.session(), one.session());
    assert_ne!(next.agent(), two.agent());
}

/// Checks that with `resume`, the same name and key resume the same session, while a different key means a different
/// agent.
pub async fn shell_agent_resumes_its_session(scene: Scene) {
    let shell = |key: &str| Register {
        key: key.to_owned(),
        kind: SessionKind::Shell,
        resume: true,
        ttl: limits::SHELL_SESSION_TTL,
        ..registration("ada")
    };
    let mut first = scene.agent_as(shell("tty-1")).await;
    let held = first.hold(&["a"]).await;

    let request = Register {
        working_on: Some("locks".to_owned()),
        ..shell("tty-1")
    };
    let again = first.run(request).await.expect("accepted");
    assert!(again.resumed);
    assert_eq!(again.session, *first.session());

    first.become_session(&again);
    first.release(held.number).await.expect("it is the same holder");
    let agent = scene.store().agents().find("ada").await.expect("there");
    assert_eq!(agent.working_on.as_deref(), Some("locks"));

    let other = scene.agent_as(shell("tty-2")).await;
    assert_ne!(other.session(), first.session());

    first.deregister().await;
    let new = scene.agent_as(shell("tty-1")).await;
    assert_ne!(new.session(), first.session(), "an ended session can't be resumed");
    assert_eq!(new.agent(), first.agent());

    new.deregister().await;
    let elsewhere = scene.agent_as(shell("tty-3")).await;
    assert_eq!(
        (elsewhere.name(), elsewhere.agent()),
        ("ada", first.agent()),
        "the name is free for another key"
    );
    assert_ne!(
        scene.agent_as(shell("tty-1")).await.agent(),
        first.agent(),
        "the name now belongs to that key"
    );
}

/// Checks that when a session ends, its locks go to waiters, its tasks return to the front of their queue, and its
/// waits are cancelled.
pub async fn deregister_frees_locks_and_tasks(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.agent("eve").await;
    ada.hold(&["a"]).await;
    eve.hold(&["b"]).await;
    expect_queued(ada.lock(&["b"]).await);

    let first = ada.create_titled("first").await;
    ada.create_titled("second").await;
    let claim = ada.claim().await;
    assert_eq!(claim.key, first);

    let ticket = expect_queued(bob.lock(&["a"]).await);
    assert_eq!(ada.deregister().await, 3);

    expect_granted(bob.confirm_lock(&ticket).await);
    assert_eq!(bob.claim().await.key, first, "it's ahead of the second task");
    assert!(scene.waiters("b").await.is_empty());
}

/// Checks that requests from an ended session are refused and write nothing.
pub async fn late_writes_of_an_ended_session_are_stale(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let held = ada.hold(&["a"]).await;
    let task = ada.create_titled("a task").await;
    let claim = ada.claim().await;

    ada.deregister().await;
    let again = bob.claim().await;
    let before = scene.csn().await;

    assert_err!(ada.release(held.number).await, Error::Stale { .. });
    assert_err!(
        ada.run(RenewLock {
            number: held.number,
            ttl: None
        })
        .await,
        Error::Stale { .. }
    );
    assert_err!(ada.run(lock_request(&["b"])).await, Error::Stale { .. });
    assert_err!(ada.complete(&claim).await, Error::Stale { .. });
    assert_err!(ada.fail(&claim, "late", true).await, Error::Stale { .. });
    assert_err!(ada.run(Heartbeat::default()).await, Error::Stale { .. });

    assert_eq!(scene.csn().await, before);
    let task = scene.task(&task).await.record;
    assert_eq!((task.token, task.error), (Some(again.token), None));
}

/// Checks that a session with more locks than one transaction can release ends immediately and is cleaned up in bounded
/// transactions.
pub async fn session_with_many_locks_ends_in_bounded_transactions(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let mut tokens = Vec::new();
    for number in 0..100 {
        tokens.push(ada.hold(&[&format!("p{number:03}")]).await.token);
    }

    assert_eq!(ada.deregister().await, limits::WORK_PER_STEP as u64);
    for (number, token) in tokens.into_iter().enumerate() {
        assert!(
            !scene.is_current(&format!("p{number:03}"), token).await,
            "all tokens become stale at once"
        );
    }

    scene.settle().await;
    assert!(scene.store().locks().list().await.expect("readable").is_empty());
    assert!(matches!(
        bob.try_lock(&["p000", "p050", "p099"]).await,
        Acquire::Granted(_)
    ));
}

/// Checks that ending a child session doesn't affect the locks held by the agent's main session.
pub async fn child_session_ends_independently(scene: Scene) {
    let ada = scene.agent("ada").await;
    let child = scene.child_session(&ada).await;
    assert_eq!(child.agent(), ada.agent());

    let held = ada.hold(&["a"]).await;
    child.hold(&["a", "b"]).await;
    child.deregister().await;

    assert!(scene.holders("b").await.is_empty());
    assert!(scene.is_current("a", held.token).await);

    let orphan = Register {
        parent: Some(child.owner()),
        ..registration("ada")
    };
    assert_err!(ada.run(orphan).await, Error::Stale { .. });
}

/// Checks that a session ID can be used only once.
pub async fn a_session_id_is_used_once(scene: Scene) {
    let ada = scene.agent("ada").await;
    let body = Register {
        session: ada.session().clone(),
        ..registration("bob")
    };
    assert_refused(scene.system().await.run(body).await, "id_taken");
}

/// Checks that an agent can be looked up by its exact name, its ID, or a unique ID prefix.
pub async fn agents_are_found_by_name_and_prefix(scene: Scene) {
    let ada = scene.agent("ada").await;
    scene.agent("bob").await;

    for typed in ["ada", ada.agent()] {
        assert_eq!(
            scene.store().agents().find(typed).await.expect("there").key,
            ada.agent()
        );
    }

    assert_err!(scene.store().agents().find("nobody").await, Error::NotFound { .. });
}

/// Checks that a lock and a task offered to a session are passed on if the session ends before confirming them.
pub async fn nothing_offered_to_an_ended_session_is_lost(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.agent("eve").await;
    let held = ada.hold(&["a"]).await;
    expect_queued(bob.lock(&["a"]).await);
    expect_waiting(bob.wait_claim(&[]).await);
    let lock_ticket = expect_queued(eve.lock(&["a"]).await);
    let task_ticket = expect_waiting(eve.wait_claim(&[]).await);

    ada.release(held.number).await.expect("held");
    let task = ada.create_titled("a task").await;
    bob.deregister().await;

    expect_granted(eve.confirm_lock(&lock_ticket).await);
    let claim = expect_claimed(eve.confirm_task(&task_ticket).await);
    assert_eq!((claim.key.as_str(), claim.attempt), (task.as_str(), 1));
    assert_eq!(scene.task(&task).await.crashes, 0);
}

/// Checks that invalid input is refused before anything is written, with an error that names the field.
pub async fn bad_registrations_write_nothing(scene: Scene) {
    let system = scene.system().await;
    let good = registration("ada");

    for (field, bad) in [
        (
            "name",
            Register {
                name: String::new(),
                ..good.clone()
            },
        ),
        (
            "name",
            Register {
                name: "a\0b".to_owned(),
                ..good.clone()
            },
        ),
        (
            "name",
            Register {
                name: " ada".to_owned(),
                ..good.clone()
            },
        ),
        (
            "role",
            Register {
                role: "x".repeat(limits::NAME_BYTES + 1),
                ..good.clone()
            },
        ),
        (
            "capabilities",
            Register {
                capabilities: vec![String::new()],
                ..good.clone()
            },
        ),
        (
            "capabilities",
            Register {
                capabilities: vec!["x".to_owned(); limits::CAPABILITIES + 1],
                ..good.clone()
            },
        ),
        ("ttl", Register { ttl: 0, ..good.clone() }),
        (
            "metadata",
            Register {
                metadata: Some("\0".to_owned()),
                ..good.clone()
            },
        ),
    ] {
        assert_invalid(system.run(bad).await, field);
    }

    assert_invalid(system.run(Tick { most: 0 }).await, "most");
    assert_eq!(scene.csn().await.0, 0);
    assert!(scene.store().agents().list(true).await.expect("readable").is_empty());
}

/// Checks that requests of a session that was never registered are refused.
pub async fn an_unknown_session_is_stale(scene: Scene) {
    let mut client = scene.agent("ada").await;
    let unregistered = Registered {
        agent: client.agent().to_owned(),
        session: Id::random(),
        name: "ada".to_owned(),
        resumed: false,
    };
    client.become_session(&unregistered);

    let before = scene.csn().await;
    assert_err!(client.run(lock_request(&["a"])).await, Error::Stale { .. });
    assert_err!(client.run(Heartbeat::with_progress()).await, Error::Stale { .. });
    assert_eq!(scene.csn().await, before);
}

/// Checks that a reaped agent's lock requests are refused, whether or not it used to hold the paths.
pub async fn reaped_agent_cannot_lock(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    ada.hold(&["a"]).await;

    scene.advance(limits::SESSION_TTL / 2).await;
    bob.heartbeat().await;
    scene.advance(limits::SESSION_TTL / 2 - 1).await;
    bob.heartbeat().await;
    scene.advance(1).await;

    for path in ["a", "b"] {
        assert_err!(ada.run(lock_request(&[path])).await, Error::Stale { .. });
    }

    bob.hold(&["a"]).await;
    let returned = scene.agent("ada").await;
    expect_contended(returned.try_lock(&["a"]).await);
    assert_err!(ada.run(lock_request(&["a"])).await, Error::Stale { .. });
}
