//! Pausing and resuming tasks.

use agentcoord_core::task::{
    Claim, EditTask, Hold, NewTask, PauseTasks, ResumeTasks, SweepTasks, Swept, TaskScope, TaskStatus,
};
use agentcoord_core::{Error, limits};

use crate::actor::{Scene, TestClient, assert_invalid, expect_claimed, expect_waiting};
use crate::assert_err;

fn prompt() -> NewTask {
    NewTask::titled("Summarize").tag("llm")
}

async fn pause(client: &TestClient, scope: TaskScope, reason: Option<&str>) -> Swept {
    let request = PauseTasks::new(&scope, reason.map(str::to_owned)).expect("a valid name");
    client.run(request).await.expect("anyone may pause")
}

async fn resume(client: &TestClient, scope: TaskScope) -> Swept {
    let request = ResumeTasks::new(&scope).expect("a valid name");
    client.run(request).await.expect("anyone may resume")
}

/// Checks tasks that were ready, are released, come back from a backoff, or are added during the pause.
pub async fn a_pause_lets_running_tasks_finish_and_starts_no_others(scene: Scene) {
    let ada = scene.agent("ada").await;
    let mut keys = ada.create_copies(prompt(), 4).await;
    let claims = [ada.claim().await, ada.claim().await, ada.claim().await];

    pause(&ada, TaskScope::tag("llm"), None).await;
    let ticket = expect_waiting(ada.wait_claim(&["llm"]).await);
    ada.complete(&claims[0]).await.expect("claimed");
    assert_eq!(
        ada.release_task(&claims[1]).await.expect("claimed").status,
        TaskStatus::Blocked
    );
    ada.fail(&claims[2], "overloaded", true).await.expect("claimed");
    scene.advance(2 * limits::BACKOFF_FIRST).await;
    keys.push(ada.create(prompt()).await);

    let other = ada.create_titled("Send an email").await;
    assert_eq!(ada.drain().await, [other]);
    for (key, attempt) in keys[1..].iter().zip([0, 1, 0, 0]) {
        let task = scene.task(key).await;
        assert_eq!((task.facts().hold(), task.attempt), (Some(Hold::Pause), attempt));
    }

    resume(&ada, TaskScope::tag("llm")).await;
    assert_eq!(expect_claimed(ada.confirm_task(&ticket).await).key, keys[1]);
    assert_eq!(ada.drain().await, keys[2..]);
}

/// Checks that a pause applies before its tasks have been moved, and that a claim doesn't go to sleep behind them.
pub async fn claims_get_past_a_paused_backlog(scene: Scene) {
    let ada = scene.agent("ada").await;
    let keys = ada.create_copies(prompt(), 100).await;
    let other = ada.create_titled("Send an email").await;

    assert!(pause(&ada, TaskScope::tag("llm"), None).await.has_more);
    assert!(scene.count_with_status(&keys, TaskStatus::Blocked).await <= limits::WORK_PER_STEP);
    assert_err!(ada.claim_id(&keys[99]).await, Error::WrongState { actual, .. } if actual == "paused");

    let mut reply = ada.wait_claim(&[]).await;
    while let Claim::Lapsed { .. } = reply {
        reply = ada.wait_claim(&[]).await;
    }
    assert_eq!(expect_claimed(reply).key, other);
    assert_eq!(scene.count_with_status(&keys, TaskStatus::Blocked).await, 100);
}

/// Checks what a pause records.
pub async fn pausing_again_only_updates_the_reason(scene: Scene) {
    let ada = scene.agent("ada").await;
    let eve = scene.human("eve").await;
    let read = async || scene.store().pauses().await.expect("readable");

    assert!(pause(&eve, TaskScope::All, Some("a deploy")).await.has_changed);
    let first = read().await.remove(0);
    assert_eq!((first.scope(), first.by.as_str()), (TaskScope::All, "human:eve"));

    scene.advance(1_000).await;
    assert!(!pause(&ada, TaskScope::All, None).await.has_changed);
    assert_eq!(read().await[0], first);
    pause(&ada, TaskScope::All, Some("an outage")).await;
    let second = read().await.remove(0);
    assert_eq!(
        (second.reason.as_deref(), second.since),
        (Some("an outage"), first.since)
    );

    assert!(resume(&eve, TaskScope::All).await.has_changed);
    assert!(!resume(&eve, TaskScope::All).await.has_changed);
    assert_invalid(PauseTasks::new(&TaskScope::tag(""), None), "tag");
}

/// Checks the order of more tasks than one transaction can move.
pub async fn resuming_keeps_the_order(scene: Scene) {
    let ada = scene.agent("ada").await;
    let mut keys = ada.create_copies(prompt(), 60).await;
    pause(&ada, TaskScope::tag("llm"), None).await;
    keys.extend(ada.create_copies(prompt(), 20).await);
    keys.insert(0, ada.create(prompt().priority(5)).await);
    keys.push(ada.create_titled("Send an email").await);

    assert!(resume(&ada, TaskScope::tag("llm")).await.has_more);
    let sweep = SweepTasks::new(&TaskScope::tag("llm")).expect("a valid name");
    assert!(!ada.run(sweep).await.expect("anyone may sweep").has_more);
    assert_eq!(ada.drain().await, keys);
}

/// Checks overlapping pauses, and that a task which loses a paused tag can run.
pub async fn a_task_waits_for_all_of_its_pauses(scene: Scene) {
    let ada = scene.agent("ada").await;
    let keys = ada.create_copies(prompt().group("acme"), 2).await;
    for scope in [TaskScope::All, TaskScope::group("acme"), TaskScope::tag("llm")] {
        pause(&ada, scope, None).await;
    }

    for scope in [TaskScope::All, TaskScope::group("acme")] {
        resume(&ada, scope).await;
        assert!(ada.drain().await.is_empty());
    }

    let edit = EditTask::new(scene.task(&keys[0]).await.record.id).tags(Vec::new());
    ada.run(edit).await.expect("it exists");
    assert_eq!(ada.drain().await, keys[..1]);
    resume(&ada, TaskScope::tag("llm")).await;
    assert_eq!(ada.drain().await, keys[1..]);
}
