//! Hung handlers, and processes that have lost their sessions.

use agentcoord_core::agent::{
    AgentState, HandlerReport, Heartbeat, ProcessIdentity, Register, SessionKind, Suspect, UpdateAgent,
};
use agentcoord_core::limits;
use agentcoord_core::task::ClaimRef;

use crate::actor::{Scene, TestClient, expect_queued, expect_waiting, registration};

const THRESHOLD: u64 = 5_000;

async fn claim_new(worker: &TestClient, title: &str) -> ClaimRef {
    worker.create_titled(title).await;
    worker.claim().await
}

async fn report(worker: &TestClient, handlers: &[HandlerReport]) {
    worker.run(Heartbeat::for_all(handlers.to_vec())).await.expect("live");
}

async fn list_hung_titles(scene: &Scene) -> Vec<String> {
    let mut titles = Vec::new();
    for suspect in scene.store().agents().hung(THRESHOLD).await.expect("readable") {
        let tasks = scene.store().hung_tasks(&suspect, THRESHOLD).await.expect("readable");
        assert!(suspect.evidence.contains(&tasks[0].key), "{suspect:?}");
        assert_eq!(suspect.agent.stuck_after(THRESHOLD).state, AgentState::Stuck);
        titles.extend(tasks.into_iter().map(|task| task.title));
    }
    titles
}

/// Checks that a handler is hung whatever else its session does, until it makes progress or its claim ends.
pub async fn each_handler_has_its_own_progress(scene: Scene) {
    let worker = scene.agent("worker").await;
    let first = claim_new(&worker, "first").await;
    let second = claim_new(&worker, "second").await;
    let both = [first.token, second.token].map(|token| HandlerReport::new(token, THRESHOLD));

    scene.advance(THRESHOLD).await;
    let csn = scene.csn().await;
    report(&worker, &both).await;
    assert_eq!(scene.csn().await, csn, "a report isn't an event");

    worker.hold(&["a"]).await;
    scene.child_session(&worker).await.heartbeat().await;
    assert_eq!(list_hung_titles(&scene).await.len(), 2);

    // The worker's next report doesn't undo what a command has reported.
    worker.run(Heartbeat::for_one(second.token, None)).await.expect("live");
    report(&worker, &both).await;
    assert_eq!(list_hung_titles(&scene).await, ["first"]);

    worker.complete(&first).await.expect("claimed");
    assert!(list_hung_titles(&scene).await.is_empty());
}

/// Checks that a wait or a long job excuses one handler, and that the session's own job excuses them all.
pub async fn handler_is_only_excused_by_its_own_wait_or_job(scene: Scene) {
    let worker = scene.agent("worker").await;
    let hangs = HandlerReport::new(claim_new(&worker, "hangs").await.token, 0);
    let mut waits = HandlerReport::new(claim_new(&worker, "waits").await.token, 0);
    let mut busy = HandlerReport::new(claim_new(&worker, "busy").await.token, 0);
    waits.is_waiting = true;
    busy.busy_for = Some(THRESHOLD + 1);
    scene.agent("holder").await.hold(&["a"]).await;
    expect_queued(worker.lock(&["a"]).await);
    report(&worker, &[hangs, waits, busy]).await;

    let list_after = async |ms| {
        scene.advance(ms).await;
        worker.heartbeat().await;
        let suspects = scene.store().agents().hung(THRESHOLD).await.expect("readable");
        let suspect = suspects.iter().find(|suspect| suspect.agent.name == "worker")?;
        let tasks = scene.store().hung_tasks(suspect, THRESHOLD).await.expect("readable");
        let mut titles: Vec<String> = tasks.into_iter().map(|task| task.title).collect();
        titles.sort();
        Some(titles.join(" "))
    };
    assert_eq!(list_after(THRESHOLD).await.as_deref(), Some("hangs"));
    assert_eq!(list_after(1).await.as_deref(), Some("busy hangs"));

    let update = UpdateAgent {
        busy_for: Some(THRESHOLD),
        ..UpdateAgent::default()
    };
    worker.run(update).await.expect("live");
    assert_eq!(list_after(1).await, None);
}

/// Checks that an agent with a task can be stuck while it keeps asking for another.
pub async fn waiting_for_another_task_is_no_excuse(scene: Scene) {
    let worker = scene.agent("worker").await;
    claim_new(&worker, "hangs").await;
    let ticket = expect_waiting(worker.wait_claim(&[]).await);

    scene.advance(THRESHOLD).await;
    expect_waiting(worker.confirm_task(&ticket).await);

    let suspects = scene.store().agents().hung(THRESHOLD).await.expect("readable");
    assert_eq!(suspects[0].evidence, "no progress for 5 s");
}

/// Checks which ended sessions are listed as expired, and for how long.
pub async fn expired_process_is_listed_for_an_hour_unless_it_returns(scene: Scene) {
    let process = |name: &str, pid| Register {
        process: Some(ProcessIdentity {
            pid,
            ..ProcessIdentity::default()
        }),
        ..registration(name)
    };
    let list = async || {
        let sessions = scene.store().expired_sessions().await.expect("readable");
        let mut found: Vec<_> = sessions
            .into_iter()
            .map(|session| (session.suspect.agent.name, session.is_replaced))
            .collect();
        found.sort();
        found
    };

    scene.agent_as(process("frozen", 1)).await;
    scene.agent_as(process("returns", 2)).await;
    scene.agent_as(process("replaced", 3)).await;
    scene.agent_as(process("exits", 4)).await.deregister().await;
    // This is how a listing sees a session that closes while it's being read.
    let closed = scene.store().agents().find("exits").await.expect("known");
    assert_eq!(Suspect::detect(&closed, 1), None);
    scene
        .agent_as(Register {
            kind: SessionKind::Shell,
            ..process("shell", 5)
        })
        .await;
    scene.expire_sessions().await;
    assert_eq!(list().await.len(), 3);

    scene.agent_as(process("returns", 2)).await.deregister().await;
    scene.agent_as(process("replaced", 6)).await.deregister().await;
    scene.advance(limits::EXPIRED_LISTING - 1_000).await;
    assert_eq!(
        list().await,
        [("frozen".to_owned(), false), ("replaced".to_owned(), true)]
    );

    scene.advance(2_000).await;
    assert_eq!(list().await, []);
}
