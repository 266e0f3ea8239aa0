//! Evictions: a person ends an agent's sessions.

use agentcoord_core::agent::{EvictAgent, Heartbeat, Register, SessionKind};
use agentcoord_core::ids::Id;
use agentcoord_core::task::TaskStatus;
use agentcoord_core::{Error, limits};

use crate::actor::{
    Scene, TestClient, assert_invalid, assert_refused, expect_granted, expect_queued, lock_request, registration,
};
use crate::assert_err;

fn evict_session(session: &Id) -> EvictAgent {
    EvictAgent {
        session: Some(session.clone()),
        agent: None,
        reason: "its process has ended".to_owned(),
        audit: r#"{"decision_type":"eviction"}"#.to_owned(),
    }
}

fn evict_agent(agent: &str) -> EvictAgent {
    EvictAgent {
        agent: Some(agent.to_owned()),
        session: None,
        ..evict_session(&Id::random())
    }
}

/// Checks that evicting an agent ends all its sessions as if they had expired: locks are passed on, tasks are requeued,
/// and late writes are stale.
pub async fn eviction_ends_every_session_of_an_agent(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let child = scene.child_session(&ada).await;
    let held = ada.hold(&["a"]).await;
    child.hold(&["b"]).await;
    let task = ada.create_titled("a task").await;
    let claim = ada.claim().await;
    let tickets = [
        expect_queued(bob.lock(&["a"]).await),
        expect_queued(bob.lock(&["b"]).await),
    ];

    let eve = scene.human("eve").await;
    let evicted = eve
        .run(evict_agent(ada.agent()))
        .await
        .expect("people are allowed to do this");

    assert_eq!(
        (evicted.agent.as_str(), evicted.sessions, evicted.settled),
        (ada.agent(), 2, 3)
    );
    for ticket in &tickets {
        expect_granted(bob.confirm_lock(ticket).await);
    }
    assert_eq!(scene.task(&task).await.status, TaskStatus::Pending);

    assert_err!(ada.release(held.number).await, Error::Stale { .. });
    assert_err!(ada.complete(&claim).await, Error::Stale { .. });
    assert_err!(ada.run(Heartbeat::with_progress()).await, Error::Stale { .. });
    assert_err!(child.run(lock_request(&["c"])).await, Error::Stale { .. });
}

/// Checks that evicting one session leaves the agent's other sessions alive.
pub async fn evicting_a_session_spares_the_others(scene: Scene) {
    let ada = scene.agent("ada").await;
    let child = scene.child_session(&ada).await;
    ada.hold(&["a"]).await;
    child.hold(&["b"]).await;

    let system = scene.system().await;
    system
        .run(evict_session(child.session()))
        .await
        .expect("the system is allowed to do this");

    assert_eq!(scene.holders("a").await, ["ada"]);
    assert!(scene.holders("b").await.is_empty());
    ada.heartbeat().await;
}

/// Checks that a client is woken immediately when its session is evicted or expires. A shell session has no client to
/// wake.
pub async fn client_is_woken_when_its_session_ends(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let shell = Register {
        kind: SessionKind::Shell,
        ..registration("eve")
    };
    let eve = scene.agent_as(shell).await;

    let topic = |client: &TestClient| format!("{}-{}", client.client(), client.session());

    let system = scene.system().await;
    let before = scene.csn().await;
    system
        .run(evict_session(ada.session()))
        .await
        .expect("the system is allowed to do this");
    system
        .run(evict_session(eve.session()))
        .await
        .expect("the system is allowed to do this");
    assert_eq!(scene.wakeups(before).await, [topic(&ada)]);

    let before = scene.csn().await;
    scene.expire_sessions().await;
    scene.settle().await;
    assert_eq!(scene.wakeups(before).await, [topic(&bob)]);
}

/// Checks that an agent cannot evict any agent, not even itself.
pub async fn agents_never_evict(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    for body in [
        evict_session(bob.session()),
        evict_session(ada.session()),
        evict_agent(bob.agent()),
    ] {
        assert_refused(ada.run(body).await, "humans_only");
    }
    bob.heartbeat().await;
}

/// Checks that an evicted agent's record says who evicted it and why. A second eviction is refused, so only one audit
/// entry is written.
pub async fn an_eviction_names_its_author_and_is_audited_once(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;

    let eve = scene.human("eve").await;
    eve.run(evict_session(ada.session()))
        .await
        .expect("people are allowed to do this");

    let system = scene.system().await;
    assert_err!(system.run(evict_session(ada.session())).await, Error::WrongState { actual, .. } if actual == "gone");
    assert_err!(system.run(evict_agent(ada.agent())).await, Error::WrongState { actual, .. } if actual == "gone");
    system
        .run(evict_session(bob.session()))
        .await
        .expect("the system is allowed to do this");

    let reason = async |name: &str| {
        let agent = scene.store().agents().find(name).await.expect("still known");
        let (_, reason) = agent.ended.expect("the session has ended");
        reason
    };
    assert_eq!(reason("ada").await, "evicted by human:eve: its process has ended");
    assert_eq!(reason("bob").await, "its process has ended");

    let entries = scene.store().audit().read(0, 10).await.expect("readable").items;
    let texts: Vec<_> = entries.iter().map(|e| e.entry.as_str()).collect();
    assert_eq!(texts, [r#"{"decision_type":"eviction"}"#; 2]);
}

/// Checks that an eviction ends all sessions at once and passes their locks on in bounded transactions.
pub async fn an_eviction_of_many_sessions_is_bounded(scene: Scene) {
    let ada = scene.agent("ada").await;
    let mut held = Vec::new();
    for number in 0..4 {
        let child = scene.child_session(&ada).await;
        for path in 0..40 {
            let path = format!("{number}/{path}");
            held.push((child.hold(&[&path]).await.token, path));
        }
    }

    let eve = scene.human("eve").await;
    let evicted = eve
        .run(evict_agent(ada.agent()))
        .await
        .expect("people are allowed to do this");
    assert_eq!(evicted.sessions, 5);
    assert!(evicted.settled < 2 * limits::WORK_PER_STEP as u64, "{evicted:?}");

    for (token, path) in held {
        assert!(!scene.is_current(&path, token).await, "all tokens become stale at once");
    }

    scene.settle().await;
    assert!(scene.store().locks().list().await.expect("readable").is_empty());
}

/// Checks that an eviction without a target or a reason is refused.
pub async fn bad_evictions_write_nothing(scene: Scene) {
    let ada = scene.agent("ada").await;
    let eve = scene.human("eve").await;
    let before = scene.csn().await;
    let good = evict_session(ada.session());

    for (field, bad) in [
        (
            "agent",
            EvictAgent {
                session: None,
                ..good.clone()
            },
        ),
        (
            "agent",
            EvictAgent {
                agent: Some(ada.agent().to_owned()),
                ..good.clone()
            },
        ),
        (
            "reason",
            EvictAgent {
                reason: " ".to_owned(),
                ..good.clone()
            },
        ),
        (
            "audit",
            EvictAgent {
                audit: "\0".to_owned(),
                ..good.clone()
            },
        ),
    ] {
        assert_invalid(eve.run(bad).await, field);
    }

    assert_err!(eve.run(evict_session(&Id::random())).await, Error::NotFound { .. });
    assert_err!(eve.run(evict_agent("0123456789")).await, Error::NotFound { .. });
    assert_eq!(scene.csn().await, before);
}
