//! Workers' tags, and the tasks that a lost worker leaves behind.

use agentcoord_core::agent::{ANY_TAG, SendHeartbeat};
use agentcoord_core::task::NewTask;

use super::history::{PRUNE_ALL, prune};
use crate::actor::{Scene, TestClient, expect_claimed, strings};

async fn start_worker(scene: &Scene, name: &str, tag: &str, capabilities: &[&str]) -> TestClient {
    let worker = scene.capable_agent(name, capabilities).await;
    let mut request = SendHeartbeat::default();
    request.tags = strings(&[tag]);
    worker.run(request).await.expect("live");
    worker
}

async fn list_unserved(scene: &Scene) -> Vec<String> {
    let unserved = scene.store().unserved_tasks().await.expect("readable");
    unserved
        .iter()
        .map(|tasks| format!("{} for {}", tasks.count, tasks.vacancy.worker))
        .collect()
}

/// Checks that a clean exit and a tag that never had a worker don't count, and that pruning hides nothing.
pub async fn only_a_lost_worker_leaves_its_tasks_unserved(scene: Scene) {
    let mailer = start_worker(&scene, "mailer", "mail", &[]).await;
    start_worker(&scene, "idler", "nothing-ready", &[]).await;
    start_worker(&scene, "biller", "billing", &[]).await.deregister().await;
    for tag in ["mail", "mail", "billing", "never-served"] {
        mailer.create(NewTask::titled("work").tag(tag)).await;
    }
    assert!(list_unserved(&scene).await.is_empty());

    scene.expire_sessions().await;
    scene.settle().await;
    prune(&scene.system().await, PRUNE_ALL).await;
    assert_eq!(list_unserved(&scene).await, ["2 for mailer"]);
    assert!(scene.store().workers().await.expect("readable").is_empty());

    expect_claimed(scene.agent("by-hand").await.try_claim(&["mail"]).await);
    assert!(list_unserved(&scene).await.is_empty());
}

/// Checks that only a worker that can take the tasks counts, and that its own clean exit doesn't bring the vacancy back.
pub async fn a_successor_closes_a_vacancy(scene: Scene) {
    let mut task = NewTask::titled("train").tag("train");
    task.requires = strings(&["gpu"]);
    scene.agent("ada").await.create(task).await;

    for tag in ["train", ANY_TAG] {
        start_worker(&scene, "first", "train", &["gpu"]).await;
        scene.expire_sessions().await;
        scene.settle().await;
        let incapable = start_worker(&scene, "incapable", tag, &[]).await;
        assert_eq!(list_unserved(&scene).await, ["1 for first"]);
        incapable.deregister().await;

        start_worker(&scene, "second", tag, &["gpu"]).await.deregister().await;
        assert!(list_unserved(&scene).await.is_empty());
    }
}

/// Checks that an agent's times stop when its session ends.
pub async fn ended_agent_was_not_seen_after_its_end(scene: Scene) {
    scene.agent("leaves").await.deregister().await;
    scene.agent("expires").await;
    scene.expire_sessions().await;
    scene.settle().await;
    scene.advance(600_000).await;

    for name in ["leaves", "expires"] {
        let agent = scene.store().agents().find(name).await.expect("known");
        assert!(agent.heartbeat_age >= 600_000, "{agent:?}");
        assert!(agent.last_heartbeat.max(agent.last_progress) <= agent.ended.expect("ended").0);
    }
}
