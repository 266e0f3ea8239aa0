//! A task's call log, and the retries that depend on it.

use agentcoord_core::Error;
use agentcoord_core::approval::ApprovalStatus;
use agentcoord_core::op::Verb;
use agentcoord_core::task::{NewTask, TaskStatus};
use agentcoord_core::workflow::{CallLogRecord, RedoStep, SaveCallLog, StepKind};

use super::history::{PRUNE_ALL, prune};
use crate::actor::{Run, Scene, assert_refused, numbered_tasks};
use crate::assert_err;

fn log_request(run: &Run<'_>, revision: u64) -> SaveCallLog {
    let mut log = CallLogRecord::default();
    log.revision = revision;
    SaveCallLog::new(run.id.clone(), run.claim.token, log, format!("[{revision}]"))
}

async fn reopened_steps(run: &Run<'_>) -> Vec<String> {
    let reopened = run.steps().await.into_iter().filter(|step| step.retried_at.is_some());
    reopened.map(|step| step.name).collect()
}

/// Checks that the log is fenced, and only keeps its latest entries.
pub async fn only_the_claimer_replaces_the_call_log(scene: Scene) {
    let ada = scene.agent("ada").await;
    let run = ada.start_workflow().await;
    let [first, late, last] = [1, 2, 3].map(|revision| log_request(&run, revision));

    assert_err!(scene.agent("bob").await.run(first.clone()).await, Error::Stale { .. });
    ada.run(first.clone()).await.expect("claimed");
    ada.run(last.clone()).await.expect("claimed");
    assert_refused(ada.run(late).await, "key_reused");

    let stored = scene.store().call_log_with_entries(&run.id).await.expect("readable");
    assert_eq!(stored, (last.log, last.entries));
    assert!(!scene.has_blob(&first.blobs()[0].name).await);
}

/// Checks that a refund allows another attempt after the shortest backoff, while the attempts keep their numbers.
pub async fn refunded_attempts_do_not_count(scene: Scene) {
    let ada = scene.agent("ada").await;
    let key = ada.create(NewTask::titled("a workflow").max_attempts(2)).await;

    for (attempt, refunded) in [(1, 0), (2, 1), (3, 2), (4, 2)] {
        let run = ada.start_run(&key).await;
        assert_eq!(run.claim.attempt, attempt);
        let mut request = log_request(&run, attempt.into());
        request.log.refunded_attempts = refunded;
        ada.run(request).await.expect("claimed");

        ada.fail(&run.claim, "no luck", true).await.expect("claimed");
        scene.advance(1_300).await;
        scene.settle().await;
    }
    assert_eq!(scene.status(&key).await, TaskStatus::Dead);

    ada.redrive(&key).await.expect("dead");
    let log = scene.store().call_log(&scene.task(&key).await.id).await;
    assert_eq!(log.expect("readable").refunded_attempts, 0);
}

/// Checks that the recorded call is reopened instead of the last one, and only by the next retry.
pub async fn a_retry_reopens_the_call_that_ended_the_task(scene: Scene) {
    let ada = scene.agent("ada").await;
    let run = ada.start_workflow().await;
    run.save("first", "1").await;
    run.save("last", "2").await;
    let mut request = log_request(&run, 1);
    request.log.ended_by = vec!["first".to_owned()];
    ada.run(request).await.expect("claimed");
    run.fail().await;

    ada.redrive(run.key()).await.expect("failed");
    assert_eq!(reopened_steps(&run).await, ["first"]);

    ada.start_run(run.key()).await.fail().await;
    ada.redrive(run.key()).await.expect("failed");
    assert_eq!(reopened_steps(&run).await, ["last"]);
}

/// Checks a restart and a prune.
pub async fn the_call_log_is_deleted_with_the_steps(scene: Scene) {
    let ada = scene.agent("ada").await;
    let eve = scene.human("eve").await;

    for is_pruned in [true, false] {
        let run = ada.start_workflow().await;
        let request = log_request(&run, 1);
        ada.run(request.clone()).await.expect("claimed");
        run.fail().await;

        if is_pruned {
            prune(&eve, PRUNE_ALL).await;
        } else {
            eve.restart(run.key()).await.expect("failed");
        }
        let log = scene.store().call_log(&run.id).await.expect("readable");
        assert_eq!(log, CallLogRecord::default());
        assert!(!scene.has_blob(&request.blobs()[0].name).await);
    }
}

/// Checks that earlier steps keep their results and their subtasks.
pub async fn redo_only_forgets_and_cancels_the_later_calls(scene: Scene) {
    let ada = scene.agent("ada").await;
    let run = ada.start_workflow().await;
    let early = run.spawn("early", numbered_tasks(1)).await;
    run.save("plan/1", "1").await;
    let blob = run.save("draft", "2").await;
    let late = run.spawn("late", numbered_tasks(1)).await;

    let keep = vec!["early".to_owned(), "plan/1".to_owned()];
    let request = RedoStep::new(run.id.clone(), "draft".to_owned(), keep.clone(), "{}".to_owned());
    assert_err!(ada.run(request.clone()).await, Error::WrongState { .. });
    let approval = run.wait_for_approval("publish").await;
    assert_eq!(ada.run(request).await.expect("waiting").status, TaskStatus::Pending);

    let steps = run.steps().await;
    assert!(steps.iter().map(|step| &step.name).eq(&keep));
    assert_eq!(steps[1].retried_at, None);
    assert!(!scene.has_blob(&blob).await);
    assert_eq!(scene.status(&early[0]).await, TaskStatus::Pending);
    assert_eq!(scene.status(&late[0]).await, TaskStatus::Cancelled);
    assert_eq!(scene.approval_status(&approval).await, ApprovalStatus::Cancelled);
}

/// Checks that the steps that a redo keeps don't lose their values unnoticed.
pub async fn redo_remembers_that_the_task_has_a_stream(scene: Scene) {
    let ada = scene.agent("ada").await;
    let run = ada.start_workflow().await;
    let mut request = log_request(&run, 1);
    request.log.has_stream = true;
    ada.run(request).await.expect("claimed");
    run.fail().await;

    let redo = RedoStep::new(run.id.clone(), "draft".to_owned(), Vec::new(), "{}".to_owned());
    ada.run(redo).await.expect("failed");
    assert!(scene.store().call_log(&run.id).await.expect("readable").has_stream);
}

/// Checks that a function's time comes from its worker, and a wait's from the backend.
pub async fn steps_and_waits_record_how_long_they_took(scene: Scene) {
    let ada = scene.agent("ada").await;
    let run = ada.start_workflow().await;
    let finish = |kind, name| run.save_request(kind, name).with_value("1".to_owned());

    let mut draft = finish(StepKind::Step { order: 0 }, "draft");
    draft.took = 250;
    ada.run(draft).await.expect("claimed");
    run.start_wait(StepKind::Sleep, "pause", Some(1_000)).await;
    scene.advance(2_000).await;
    ada.run(finish(StepKind::Sleep, "pause")).await.expect("claimed");

    assert_eq!(
        Vec::from_iter(run.steps().await.iter().map(|step| step.took)),
        [250, 2_000]
    );
}
