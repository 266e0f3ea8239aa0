//! How people direct working agents: reassigning tasks and snoozing agents.

use agentcoord_core::agent::{AgentState, LeaveAgent, Register, SessionKind, UpdateAgent};
use agentcoord_core::ids::Id;
use agentcoord_core::store::Backend;
use agentcoord_core::task::{AssignTask, TaskStatus};
use agentcoord_core::{Error, limits};

use crate::actor::{Scene, claimed, registration, waiting};
use crate::refused;

/// Checks that a person can assign a task to an agent, even if another agent has claimed it, or return it to the queue.
/// The attempt doesn't count, the old claim becomes stale, and both shell agents are notified.
pub async fn a_person_gives_a_task_to_another_agent_or_back(scene: Scene) {
    let shell = |name: &str| Register {
        kind: SessionKind::Shell,
        ttl: limits::SHELL_SESSION_TTL,
        ..registration(name)
    };
    let (ada, bob) = (scene.agent_as(shell("ada")).await, scene.agent_as(shell("bob")).await);
    let grace = scene.human("grace").await;
    let key = grace.create_titled("wanted").await;
    let claim = ada.claim().await;
    let give = |to: Option<&Id>| AssignTask {
        key: key.clone(),
        to: to.cloned(),
        fallback: Some(60_000),
    };
    refused!(
        bob.ask(give(Some(bob.session()))).await,
        Error::Refused {
            policy: "humans_only",
            ..
        }
    );
    refused!(grace.ask(give(Some(ada.session()))).await, Error::Held { .. });
    assert_eq!(
        grace
            .ask(give(Some(bob.session())))
            .await
            .expect("people are allowed to do this")
            .status,
        TaskStatus::Claimed
    );
    let task = scene.task(&key).await;
    assert_eq!((task.name.as_deref(), task.attempt), (Some("bob"), 1));
    assert!(task.deadline.is_some());
    refused!(ada.complete(&claim).await, Error::Stale { .. });
    let news = async |name: &str| scene.store().agent(name).await.expect("there").news;
    assert_eq!(
        news("ada").await,
        [format!("human:grace has taken the task {key} from you: wanted")]
    );
    assert_eq!(
        news("bob").await,
        [format!("human:grace has given you the task {key}: wanted")]
    );
    assert_eq!(
        grace
            .ask(give(None))
            .await
            .expect("people are allowed to do this")
            .status,
        TaskStatus::Pending
    );
    assert_eq!(scene.task(&key).await.attempt, 0);
    grace
        .ask(give(Some(ada.session())))
        .await
        .expect("a pending task can also be assigned");
    // A task that returns to the queue goes to a waiting agent.
    let ticket = waiting(bob.wait_claim(&[]).await);
    grace.ask(give(None)).await.expect("people are allowed to do this");
    assert_eq!(claimed(bob.confirm_task(&ticket).await).key, key);
    bob.leave().await;
    refused!(grace.ask(give(Some(bob.session()))).await, Error::Stale { .. });
    grace.cancel(&key, None).await.expect("pending");
    refused!(grace.ask(give(None)).await, Error::WrongState { .. });
}

/// Checks that an agent isn't reported as stuck while a person has snoozed it, and that agents can't snooze themselves.
pub async fn an_agent_that_a_person_leaves_alone_is_not_stuck(scene: Scene) {
    let ada = scene
        .agent_as(Register {
            ttl: 36_000_000,
            ..registration("ada")
        })
        .await;
    ada.hold(&["a"]).await;
    let leave = || LeaveAgent {
        agent: ada.agent().to_owned(),
        time: 600_000,
    };
    let pass = async || {
        scene.pass(limits::HUNG_THRESHOLD).await;
        ada.beat().await;
        scene.store().agents().find("ada").await.expect("there").state
    };
    assert_eq!(pass().await, AgentState::Stuck);
    refused!(
        ada.ask(leave()).await,
        Error::Refused {
            policy: "humans_only",
            ..
        }
    );
    scene
        .human("grace")
        .await
        .ask(leave())
        .await
        .expect("people are allowed to do this");
    assert_eq!(pass().await, AgentState::Busy);
    assert_eq!(pass().await, AgentState::Stuck);
    ada.leave().await;
    refused!(scene.human("grace").await.ask(leave()).await, Error::WrongState { .. });
}

/// Checks that neither the agent's own declarations nor a new session can cut a snooze short, but that a person can.
pub async fn a_leave_lasts_whatever_the_agent_does(scene: Scene) {
    let (ada, grace) = (scene.agent("ada").await, scene.human("grace").await);
    let leave = |time| LeaveAgent {
        agent: ada.agent().to_owned(),
        time,
    };
    let busy_for = async || scene.store().agents().find("ada").await.expect("there").busy_for;
    grace.ask(leave(600_000)).await.expect("people are allowed to do this");

    for (declared, expected) in [(1_000, 600_000), (900_000, 900_000), (0, 600_000)] {
        let update = UpdateAgent {
            busy_for: Some(declared),
            ..UpdateAgent::default()
        };
        ada.ask(update).await.expect("accepted");
        assert_eq!(busy_for().await, Some(expected));
    }

    ada.leave().await;
    scene.agent("ada").await;
    let listed = scene.store().agents().list(false).await.expect("readable");
    assert_eq!(listed[0].busy_for, Some(600_000));

    grace.ask(leave(1_000)).await.expect("people are allowed to do this");
    scene.pass(1_000).await;
    assert_eq!(busy_for().await, None);
}

/// Checks that a person can give up on a failed task. Its dependents stay blocked.
pub async fn a_failed_task_can_be_given_up(scene: Scene) {
    let ada = scene.agent("ada").await;
    let key = ada.create_titled("hopeless").await;
    let claim = ada.claim().await;
    ada.fail(&claim, "no luck", false).await.expect("claimed");
    assert_eq!(scene.task(&key).await.status, TaskStatus::Failed);
    assert_eq!(
        ada.cancel(&key, Some("not needed"))
            .await
            .expect("the task has failed")
            .status,
        TaskStatus::Cancelled
    );
    refused!(ada.cancel(&key, None).await, Error::WrongState { .. });
    assert_eq!(ada.redrive(&key).await.expect("cancelled").status, TaskStatus::Pending);
}
