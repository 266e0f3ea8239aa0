//! Retries that would build on undone or outdated work, and similar ones that wouldn't.

use agentcoord_core::task::{NewTask, TaskChanged, TaskStatus};
use agentcoord_core::workflow::{SpawnSubtasks, StepKind};
use agentcoord_core::{Result, limits};

use crate::actor::{Scene, TestClient, assert_refused, expect_claimed};

const TAG: &str = "order.cleanup";

fn order() -> NewTask {
    NewTask::titled("Order").cleanup(TAG)
}

async fn complete_cleanup(agent: &TestClient) {
    let cleanup = expect_claimed(agent.try_claim(&[TAG]).await);
    agent.complete(&cleanup).await.expect("claimed");
}

async fn charge_and_fail(agent: &TestClient, key: &str) {
    let run = agent.start_run(key).await;
    run.save("charge", "1").await;
    run.fail().await;
}

#[track_caller]
fn assert_undone(retried: Result<TaskChanged>, named: &str) {
    let error = retried.as_ref().expect_err("refused").to_string();
    assert!(error.contains(named), "{error}");
    assert_refused(retried, "steps_undone");
}

/// Checks before and after the cleanup has run, and a task that has nothing to undo.
pub async fn a_plain_retry_never_follows_a_cleanup(scene: Scene) {
    let ada = scene.agent("ada").await;
    let key = ada.create(order()).await;
    let run = ada.start_run(&key).await;
    run.start_wait(StepKind::Sleep, "pause", Some(0)).await;
    run.fail().await;
    complete_cleanup(&ada).await;
    ada.redrive(&key).await.expect("it has only waited");

    charge_and_fail(&ada, &key).await;
    assert_undone(ada.redrive(&key).await, "a cleanup may have undone its saved steps");
    complete_cleanup(&ada).await;
    assert_undone(ada.redrive(&key).await, "--resume");

    ada.resume(&key).await.expect("a person's choice");
    assert_eq!(run.steps().await.len(), 2);
    // That cleanup has nothing to do with a later refusal.
    ada.start_run(&key).await.refuse("ship").await;
    ada.redrive(&key).await.expect("parked");

    ada.cancel(&key, None).await.expect("pending");
    assert_undone(ada.redrive(&key).await, "a cleanup");
    assert_eq!(ada.restart(&key).await.expect("cancelled").status, TaskStatus::Blocked);
}

/// Checks that the handler's ID only changes after an undo, and that each cleanup keeps the one that it's for.
pub async fn a_restart_after_an_undo_renews_the_id(scene: Scene) {
    let ada = scene.agent("ada").await;
    let key = ada.create(order()).await;
    ada.start_run(&key).await.refuse("ship").await;
    ada.restart(&key).await.expect("parked");
    assert_eq!(scene.task(&key).await.renewed_id, None);

    for digits in 1..=2 {
        let before = scene.task(&key).await.renewed_id.clone();
        charge_and_fail(&ada, &key).await;
        ada.restart(&key).await.expect("failed");

        let task = scene.task(&key).await;
        assert_eq!(
            task.renewed_id.as_deref(),
            Some(&task.id.as_str()[..key.len() + digits])
        );
        let cleanup = scene.task(task.last_cleanup.as_ref().expect("it has ended")).await;
        assert_eq!(cleanup.ending.as_ref().expect("a cleanup").renewed_id, before);
        complete_cleanup(&ada).await;
    }
}

/// Checks that the choice to resume only counts once.
pub async fn a_plain_retry_never_follows_a_reaction(scene: Scene) {
    let ada = scene.agent("ada").await;
    let run = ada.start_workflow().await;
    let key = run.key().to_owned();
    run.save("reserve", "1").await;
    run.edit_log(|log| log.reaction = Some("release".to_owned())).await;
    run.fail().await;

    assert_undone(ada.redrive(&key).await, "the step `release`");
    ada.resume(&key).await.expect("a person's choice");
    ada.start_run(&key).await.fail().await;
    ada.redrive(&key).await.expect("nothing has reacted this time");
}

/// Checks a subtask that the parent has moved past, and one that's cleaned up between the retry and the parent's run.
pub async fn a_retry_never_revives_a_subtask_that_was_undone(scene: Scene) {
    let ada = scene.agent("ada").await;
    let run = ada.start_workflow().await;
    let parent = run.key().to_owned();
    let parts = run.spawn("parts", vec![order(), order()]).await;
    charge_and_fail(&ada, &parts[0]).await;
    let outcome = run.save_request(StepKind::Subtasks { count: 2 }, "parts");
    ada.run(outcome.with_value("{}".to_owned())).await.expect("claimed");
    run.fail().await;
    assert_undone(ada.redrive(&parent).await, &format!("its subtask `{}`", parts[0]));

    let retry_parts = async || {
        let run = ada.start_run(&parent).await;
        let request = SpawnSubtasks {
            retry: parts.clone(),
            ..run.spawn_request("parts", parts.last(), Vec::new())
        };
        ada.run(request).await.expect("claimed");
        run
    };
    ada.resume(&parent).await.expect("a person's choice");
    let run = retry_parts().await;
    assert_eq!(scene.status(&parts[0]).await, TaskStatus::Blocked);

    ada.cancel(&parts[0], None).await.expect("blocked");
    run.save("report", "1").await;
    run.fail().await;
    ada.redrive(&parent).await.expect("it has moved past its subtasks");

    charge_and_fail(&ada, &parts[1]).await;
    retry_parts().await;
    assert_eq!(scene.status(&parts[1]).await, TaskStatus::Failed);
}

/// Checks that retrying the parent lifts the refusal.
pub async fn a_subtask_is_not_retried_after_its_parents_cleanup(scene: Scene) {
    let ada = scene.agent("ada").await;
    let parent = ada.create(order()).await;
    let run = ada.start_run(&parent).await;
    let ship = run.spawn("ship", vec![NewTask::titled("Ship")]).await.remove(0);
    ada.start_run(&ship).await.fail().await;
    run.fail().await;

    assert_undone(ada.redrive(&ship).await, &format!("its parent task `{parent}`"));
    ada.resume(&parent).await.expect("a person's choice");
    ada.redrive(&ship).await.expect("failed");
}

/// Checks every kind of retry, even after the key has expired, and a successor that never ran.
pub async fn a_superseded_task_is_never_retried(scene: Scene) {
    let ada = scene.agent("ada").await;
    let publish = || NewTask::titled("Publish").key("home").queue_rerun();
    let old = ada.create(publish()).await;
    let run = ada.start_run(&old).await;
    ada.cancel(&ada.create(publish()).await, None).await.expect("blocked");
    run.fail().await;
    ada.redrive(&old).await.expect("its successor never ran");

    ada.start_run(&old).await.fail().await;
    let new = ada.create(publish()).await;
    ada.start_run(&new).await.fail().await;
    assert_refused(ada.redrive(&old).await, "task_superseded");
    ada.redrive(&new).await.expect("it has the key");
    assert_eq!(ada.drain().await, [new]);

    scene.advance(2 * limits::KEY_TTL).await;
    scene.settle().await;
    let ann = scene.human("ann").await;
    for retried in [ann.redrive(&old).await, ann.resume(&old).await, ann.restart(&old).await] {
        assert_refused(retried, "task_superseded");
    }
}
