//! Evictions: a person ends an agent's sessions.

use agentcoord_core::agent::{EvictAgent, Heartbeat, Register, SessionKind};
use agentcoord_core::ids::Id;
use agentcoord_core::store::Backend;
use agentcoord_core::task::TaskStatus;
use agentcoord_core::{Error, limits};

use crate::actor::{Scene, granted, locking, queued, registration};
use crate::refused;

fn evicting(session: &Id) -> EvictAgent {
    EvictAgent {
        session: Some(session.clone()),
        agent: None,
        reason: "its process has ended".to_owned(),
        audit: r#"{"decision_type":"eviction"}"#.to_owned(),
    }
}

fn evicting_all(agent: &str) -> EvictAgent {
    EvictAgent {
        agent: Some(agent.to_owned()),
        session: None,
        ..evicting(&Id::random())
    }
}

/// Checks that evicting an agent ends all its sessions as if they had expired: locks are passed on, tasks are requeued,
/// and late writes are stale.
pub async fn eviction_ends_every_session_of_an_agent(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    let child = scene
        .agent_as(Register {
            parent: Some(ada.owner()),
            ..registration("ada")
        })
        .await;
    let held = ada.hold(&["a"]).await;
    child.hold(&["b"]).await;
    let task = ada.create_titled("a task").await;
    let claim = ada.claim().await;
    let tickets = [queued(bob.lock(&["a"]).await), queued(bob.lock(&["b"]).await)];
    let evicted = scene
        .human("eve")
        .await
        .ask(evicting_all(ada.agent()))
        .await
        .expect("people are allowed to do this");
    assert_eq!(
        (evicted.agent.as_str(), evicted.sessions, evicted.settled),
        (ada.agent(), 2, 3)
    );
    for ticket in &tickets {
        granted(bob.confirm_lock(ticket).await);
    }
    assert_eq!(scene.task(&task).await.status, TaskStatus::Pending);
    refused!(ada.release(held.number).await, Error::Stale { .. });
    refused!(ada.complete(&claim).await, Error::Stale { .. });
    refused!(ada.ask(Heartbeat { progress: true }).await, Error::Stale { .. });
    refused!(child.ask(locking(&["c"])).await, Error::Stale { .. });
}

/// Checks that evicting one session leaves the agent's other sessions alive.
pub async fn evicting_a_session_leaves_its_agents_others(scene: Scene) {
    let ada = scene.agent("ada").await;
    let child = scene
        .agent_as(Register {
            parent: Some(ada.owner()),
            ..registration("ada")
        })
        .await;
    ada.hold(&["a"]).await;
    child.hold(&["b"]).await;
    scene
        .system()
        .await
        .ask(evicting(child.session()))
        .await
        .expect("the system is allowed to do this");
    assert_eq!(scene.holders("a").await, ["ada"]);
    assert!(scene.holders("b").await.is_empty());
    ada.beat().await;
}

/// Checks that a client is woken immediately when its session is evicted or expires. A shell session has no client to
/// wake.
pub async fn the_end_of_a_session_is_told_to_its_client(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    let shell = Register {
        kind: SessionKind::Shell,
        ..registration("eve")
    };
    let eve = scene.agent_as(shell).await;
    let topic = |player: &crate::actor::Player| format!("{}-{}", player.client(), player.session());
    let (system, before) = (scene.system().await, scene.csn().await);
    system
        .ask(evicting(ada.session()))
        .await
        .expect("the system is allowed to do this");
    system
        .ask(evicting(eve.session()))
        .await
        .expect("the system is allowed to do this");
    assert_eq!(scene.wakes(before).await, [topic(&ada)]);
    let before = scene.csn().await;
    scene.outlive_sessions().await;
    scene.settle().await;
    assert_eq!(scene.wakes(before).await, [topic(&bob)]);
}

/// Checks that an agent cannot evict any agent, not even itself.
pub async fn agents_never_evict(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    for body in [
        evicting(bob.session()),
        evicting(ada.session()),
        evicting_all(bob.agent()),
    ] {
        refused!(
            ada.ask(body).await,
            Error::Refused {
                policy: "humans_only",
                ..
            }
        );
    }
    bob.beat().await;
}

/// Checks that an evicted agent's record says who evicted it and why. A second eviction is refused, so only one audit
/// entry is written.
pub async fn an_eviction_names_its_author_and_is_audited_once(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    scene
        .human("eve")
        .await
        .ask(evicting(ada.session()))
        .await
        .expect("people are allowed to do this");
    let system = scene.system().await;
    refused!(system.ask(evicting(ada.session())).await, Error::WrongState { actual, .. } if actual == "gone");
    refused!(system.ask(evicting_all(ada.agent())).await, Error::WrongState { actual, .. } if actual == "gone");
    system
        .ask(evicting(bob.session()))
        .await
        .expect("the system is allowed to do this");
    let reason = async |name: &str| {
        scene
            .store()
            .agents()
            .find(name)
            .await
            .expect("still known")
            .ended
            .expect("the session has ended")
            .1
    };
    assert_eq!(reason("ada").await, "evicted by human:eve: its process has ended");
    assert_eq!(reason("bob").await, "its process has ended");
    let entries = scene.store().audit().read(0, 10).await.expect("readable").items;
    let told: Vec<_> = entries.iter().map(|e| e.entry.as_str()).collect();
    assert_eq!(told, [r#"{"decision_type":"eviction"}"#; 2]);
}

/// Checks that an eviction ends all sessions at once and passes their locks on in bounded steps.
pub async fn an_eviction_of_many_sessions_is_bounded(scene: Scene) {
    let ada = scene.agent("ada").await;
    let mut held = Vec::new();
    for number in 0..4 {
        let child = scene
            .agent_as(Register {
                parent: Some(ada.owner()),
                ..registration("ada")
            })
            .await;
        for path in 0..40 {
            let path = format!("{number}/{path}");
            held.push((child.hold(&[&path]).await.token, path));
        }
    }
    let evicted = scene
        .human("eve")
        .await
        .ask(evicting_all(ada.agent()))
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
    let good = evicting(ada.session());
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
        refused!(eve.ask(bad).await, Error::Invalid { field: named, .. } if named == field);
    }
    refused!(eve.ask(evicting(&Id::random())).await, Error::NotFound { .. });
    refused!(eve.ask(evicting_all("0123456789")).await, Error::NotFound { .. });
    assert_eq!(scene.csn().await, before);
}
