//! How people direct working agents: reassigning tasks and snoozing agents.

use agentcoord_core::agent::{AgentState, LeaveAgent, Register, SessionKind, UpdateAgent};
use agentcoord_core::ids::Id;
use agentcoord_core::task::{AssignTask, TaskStatus};
use agentcoord_core::{Error, limits};

use crate::actor::{Scene, assert_refused, expect_claimed, expect_waiting, registration};
use crate::assert_err;

/// Checks that a person can assign a task to an agent, even if another agent has claimed it, or return it to the queue.
/// The attempt doesn't count, the old claim becomes stale, and both shell agents are notified.
pub async fn person_can_reassign_or_requeue_a_task(scene: Scene) {
    let shell = |name: &str| Register {
        kind: SessionKind::Shell,
        ttl: limits::SHELL_SESSION_TTL,
        ..registration(name)
    };
    let ada = scene.agent_as(shell("ada")).await;
    let bob = scene.agent_as(shell("bob")).await;

    let grace = scene.human("grace").await;
    let key = grace.create_titled("wanted").await;
    let claim = ada.claim().await;
    let assign = |to: Option<&Id>| AssignTask {
        key: key.clone(),
        to: to.cloned(),
        fallback: Some(60_000),
    };

    assert_refused(bob.run(assign(Some(bob.session()))).await, "humans_only");
    assert_err!(grace.run(assign(Some(ada.session()))).await, Error::Held { .. });

    let assigned = grace.run(assign(Some(bob.session()))).await;
    assert_eq!(
        assigned.expect("people are allowed to do this").status,
        TaskStatus::Claimed
    );
    let task = scene.task(&key).await;
    assert_eq!((task.name.as_deref(), task.attempt), (Some("bob"), 1));
    assert!(task.deadline.is_some());
    assert_err!(ada.complete(&claim).await, Error::Stale { .. });

    let news = async |name: &str| scene.store().agent(name).await.expect("there").news;
    assert_eq!(
        news("ada").await,
        [format!("human:grace has taken the task {key} from you: wanted")]
    );
    assert_eq!(
        news("bob").await,
        [format!("human:grace has given you the task {key}: wanted")]
    );

    let requeued = grace.run(assign(None)).await.expect("people are allowed to do this");
    assert_eq!(requeued.status, TaskStatus::Pending);
    assert_eq!(scene.task(&key).await.attempt, 0);

    grace
        .run(assign(Some(ada.session())))
        .await
        .expect("a pending task can also be assigned");

    // A task that returns to the queue goes to a waiting agent.
    let ticket = expect_waiting(bob.wait_claim(&[]).await);
    grace.run(assign(None)).await.expect("people are allowed to do this");
    assert_eq!(expect_claimed(bob.confirm_task(&ticket).await).key, key);

    bob.deregister().await;
    assert_err!(grace.run(assign(Some(bob.session()))).await, Error::Stale { .. });

    grace.cancel(&key, None).await.expect("pending");
    assert_err!(grace.run(assign(None)).await, Error::WrongState { .. });
}

/// Checks that an agent isn't reported as stuck while a person has snoozed it, and that agents can't snooze themselves.
pub async fn snoozed_agent_is_not_stuck(scene: Scene) {
    let request = Register {
        ttl: 36_000_000,
        ..registration("ada")
    };
    let ada = scene.agent_as(request).await;
    ada.hold(&["a"]).await;
    let snooze = || LeaveAgent {
        agent: ada.agent().to_owned(),
        time: 600_000,
    };
    let state_after_threshold = async || {
        scene.advance(limits::HUNG_THRESHOLD).await;
        ada.heartbeat().await;
        scene.store().agents().find("ada").await.expect("there").state
    };

    assert_eq!(state_after_threshold().await, AgentState::Stuck);

    assert_refused(ada.run(snooze()).await, "humans_only");

    let grace = scene.human("grace").await;
    grace.run(snooze()).await.expect("people are allowed to do this");
    assert_eq!(state_after_threshold().await, AgentState::Busy);
    assert_eq!(state_after_threshold().await, AgentState::Stuck);

    ada.deregister().await;
    assert_err!(scene.human("grace").await.run(snooze()).await, Error::WrongState { .. });
}

/// Checks that neither the agent's own declarations nor a new session can cut a snooze short, but that a person can.
pub async fn agent_cannot_shorten_its_snooze(scene: Scene) {
    let ada = scene.agent("ada").await;
    let grace = scene.human("grace").await;
    let snooze = |time| LeaveAgent {
        agent: ada.agent().to_owned(),
        time,
    };
    let busy_for = async || scene.store().agents().find("ada").await.expect("there").busy_for;
    grace.run(snooze(600_000)).await.expect("people are allowed to do this");

    for (declared, expected) in [(1_000, 600_000), (900_000, 900_000), (0, 600_000)] {
        let update = UpdateAgent {
            busy_for: Some(declared),
            ..UpdateAgent::default()
        };
        ada.run(update).await.expect("accepted");
        assert_eq!(busy_for().await, Some(expected));
    }

    ada.deregister().await;
    scene.agent("ada").await;
    let listed = scene.store().agents().list(false).await.expect("readable");
    assert_eq!(listed[0].busy_for, Some(600_000));

    grace.run(snooze(1_000)).await.expect("people are allowed to do this");
    scene.advance(1_000).await;
    assert_eq!(busy_for().await, None);
}

/// Checks that a person can give up on a failed task. Its dependents stay blocked.
pub async fn failed_task_can_be_cancelled(scene: Scene) {
    let ada = scene.agent("ada").await;
    let key = ada.create_titled("hopeless").await;
    let claim = ada.claim().await;
    ada.fail(&claim, "no luck", false).await.expect("claimed");
    assert_eq!(scene.task(&key).await.status, TaskStatus::Failed);

    let cancelled = ada.cancel(&key, Some("not needed")).await.expect("the task has failed");
    assert_eq!(cancelled.status, TaskStatus::Cancelled);

    assert_err!(ada.cancel(&key, None).await, Error::WrongState { .. });
    assert_eq!(ada.redrive(&key).await.expect("cancelled").status, TaskStatus::Pending);
}
