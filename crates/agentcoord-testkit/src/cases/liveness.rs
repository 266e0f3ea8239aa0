//! Liveness: heartbeats, progress, and when a silent session expires.

use agentcoord_core::agent::{AgentState, Heartbeat, Register, Suspicion, Tick, UpdateAgent};
use agentcoord_core::task::TaskStatus;
use agentcoord_core::{Error, limits};

use crate::actor::{Scene, expect_contended, expect_granted, expect_queued, expect_waiting, registration};
use crate::assert_err;

/// Checks that a session without heartbeats expires after its TTL, and that its locks and tasks are passed on.
pub async fn session_ends_without_heartbeat(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    ada.hold(&["a"]).await;
    ada.create_titled("a task").await;
    ada.claim().await;
    let ticket = expect_queued(bob.lock(&["a"]).await);

    scene.advance(limits::SESSION_TTL / 2).await;
    bob.heartbeat().await;
    scene.advance(limits::SESSION_TTL / 2 - 1).await;
    bob.heartbeat().await;
    assert_eq!(expect_queued(bob.confirm_lock(&ticket).await), ticket, "not yet");

    scene.advance(1).await;
    expect_granted(bob.confirm_lock(&ticket).await);
    bob.claim().await;
    assert_err!(ada.run(Heartbeat::with_progress()).await, Error::Stale { .. });

    let agents = scene.store().agents();
    let live = agents.list(false).await.expect("readable");
    assert!(live.iter().all(|agent| agent.name != "ada"));
    let agent = agents.find("ada").await.expect("still known");
    let (_, reason) = agent.ended.expect("the session has ended");
    assert_eq!(reason, "no heartbeat");
}

/// Checks that a single heartbeat renews everything a session holds.
pub async fn heartbeats_keep_everything_held(scene: Scene) {
    let ada = scene.agent("ada").await;
    let held = ada.hold(&["a", "b"]).await;
    let task = ada.create_titled("a task").await;
    ada.claim().await;

    for _ in 0..5 {
        scene.advance(limits::SESSION_TTL - 1).await;
        ada.heartbeat().await;
        scene.settle().await;
    }

    assert!(scene.is_current("b", held.token).await);
    assert_eq!(scene.task(&task).await.status, TaskStatus::Claimed);
}

/// Checks that a heartbeat updates the last-seen time but not the last-progress time. An operation updates both.
pub async fn heartbeat_is_not_progress(scene: Scene) {
    let ada = scene.agent("ada").await;

    scene.advance(10_000).await;
    ada.heartbeat().await;
    scene.advance(5_000).await;

    let agent = scene.store().agents().find("ada").await.expect("there");
    assert_eq!((agent.heartbeat_age, agent.progress_age), (5_000, 15_000));

    let request = UpdateAgent {
        status: Some("reading".to_owned()),
        ..UpdateAgent::default()
    };
    ada.run(request).await.expect("live");
    let agent = scene.store().agents().find("ada").await.expect("there");
    assert_eq!((agent.heartbeat_age, agent.progress_age), (0, 0));
    assert_eq!(agent.status.as_deref(), Some("reading"));
}

/// Checks that nothing becomes due while heartbeats arrive on time, and that a silent session still expires on time.
pub async fn healthy_sessions_are_never_due(scene: Scene) {
    let ada = scene.agent("ada").await;
    scene.advance(5_000).await;
    let bob = scene.agent("bob").await;

    for agent in [&ada, &bob].repeat(4) {
        scene.advance(5_000).await;
        let state = scene.store().state().await.expect("readable");
        assert_eq!(state.next_due, state.clock.now + 5_000);
        agent.heartbeat().await;
    }

    // Ada's last heartbeat was 5 s ago.
    for silence in [10, 15, 20, 25, 30] {
        scene.advance(5_000).await;
        bob.heartbeat().await;
        let state = scene.store().state().await.expect("readable");
        assert_eq!(state.counts.sessions, if silence < 30 { 2 } else { 1 });
    }
}

/// Checks that a heartbeat doesn't produce an event of its own.
pub async fn a_heartbeat_leaves_no_event(scene: Scene) {
    let ada = scene.agent("ada").await;

    let before = scene.csn().await;
    ada.heartbeat().await;
    assert_eq!(scene.csn().await, before);
    assert!(scene.events(before).await.is_empty());
}

/// Checks that an agent with no heartbeats is reported as silent, and one that holds a file and sends heartbeats but
/// makes no progress is reported as stuck. Both reports include evidence.
pub async fn hung_agents_are_silent_or_stuck(scene: Scene) {
    let long_lived = |name: &str| Register {
        ttl: 3_600_000,
        ..registration(name)
    };
    let silent = scene.agent_as(long_lived("silent")).await;
    let stuck = scene.agent_as(long_lived("stuck")).await;
    let healthy = scene.agent_as(long_lived("well")).await;
    let free = scene.agent_as(long_lived("free")).await;

    stuck.hold(&["a"]).await;
    for _ in 0..10 {
        scene.advance(60_000).await;
        stuck.heartbeat().await;
        free.heartbeat().await;
        healthy.run(Heartbeat::with_progress()).await.expect("live");
    }

    let agents = scene.store().agents();
    let suspects = agents.hung(limits::HUNG_THRESHOLD).await.expect("readable");
    let verdicts: Vec<_> = suspects.iter().map(|s| (s.agent.name.as_str(), s.verdict)).collect();
    assert_eq!(
        verdicts,
        [(silent.name(), Suspicion::Silent), (stuck.name(), Suspicion::Stuck)]
    );
    assert!(suspects.iter().all(|s| s.evidence.contains("600 s")), "{suspects:?}");
}

/// Checks that an agent is never reported as stuck while it's waiting for a lock or task, or has declared a long job.
pub async fn waiting_and_busy_are_never_stuck(scene: Scene) {
    let long_lived = |name: &str| Register {
        ttl: 3_600_000,
        ..registration(name)
    };
    let holder = scene.agent_as(long_lived("holder")).await;
    let waiter = scene.agent_as(long_lived("waiter")).await;
    let idle = scene.agent_as(long_lived("worker")).await;
    let busy = scene.agent_as(long_lived("busy")).await;

    holder.hold(&["a"]).await;
    expect_queued(waiter.lock(&["a"]).await);
    expect_waiting(idle.wait_claim(&[]).await);
    let request = UpdateAgent {
        busy_for: Some(3_600_000),
        ..UpdateAgent::default()
    };
    busy.run(request).await.expect("live");

    for _ in 0..10 {
        scene.advance(60_000).await;
        for agent in [&waiter, &idle, &busy] {
            agent.heartbeat().await;
        }
        holder.run(Heartbeat::with_progress()).await.expect("live");
    }

    let suspects = scene.store().agents().hung(limits::HUNG_THRESHOLD).await;
    assert!(suspects.expect("readable").is_empty());

    let state = async |name: &str| scene.store().agents().find(name).await.expect("there").state;
    assert_eq!(state("waiter").await, AgentState::Waiting);
    assert_eq!(state("worker").await, AgentState::Waiting);
    assert_eq!(state("busy").await, AgentState::Busy);
    assert_eq!(state("holder").await, AgentState::Active);

    let request = UpdateAgent {
        busy_for: Some(0),
        ..UpdateAgent::default()
    };
    busy.run(request).await.expect("live");
    assert_eq!(state("busy").await, AgentState::Idle);
}

/// Checks that no session expires when the wall clock jumps an hour in either direction.
pub async fn clock_jump_does_not_expire_sessions(scene: Scene) {
    let ada = scene.agent("ada").await;
    for jump in [3_600_000, -7_200_000] {
        scene.set_wall_by(jump).await;
        scene.settle().await;
        ada.heartbeat().await;
    }
}

/// Checks that a tick processes whatever is due and returns the time until the next item.
pub async fn a_tick_says_when_the_next_item_is_due(scene: Scene) {
    scene.agent("ada").await;
    let system = scene.system().await;

    let ticked = system.run(Tick { most: 64 }).await.expect("accepted");
    assert_eq!((ticked.settled, ticked.next_in), (0, Some(limits::SESSION_TTL / 2)));

    scene.advance(limits::SESSION_TTL / 2).await;
    let ticked = system.run(Tick { most: 64 }).await.expect("accepted");
    assert_eq!(ticked.settled, 1);
}

async fn count_live_agents(scene: &Scene) -> usize {
    scene.store().agents().list(false).await.expect("readable").len()
}

/// Checks that sessions survive a period in which no agent reached the backend, whichever agent comes back first.
/// Whatever the agents hold lasts as long as their sessions do.
pub async fn sessions_survive_a_backend_outage(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let held = ada.hold(&["a"]).await;

    for _ in 0..3 {
        scene.advance(3_600_000).await;
        expect_contended(bob.try_lock(&["a"]).await);
        scene.advance(limits::SESSION_TTL / 3).await;
        ada.heartbeat().await;
    }
    ada.release(held.number).await.expect("still held");

    // If no agent comes back, the sessions do eventually expire.
    scene.advance(3_600_000).await;
    scene.settle().await;
    assert_eq!(count_live_agents(&scene).await, 2);
    scene.advance(limits::SESSION_TTL / 2).await;
    scene.settle().await;
    assert_eq!(count_live_agents(&scene).await, 0);
}
