//! The state and the progress that a handler reports.

use agentcoord_core::op::Verb;
use agentcoord_core::task::{Backoff, NewTask, ProgressTask, TaskStatus};
use agentcoord_core::workflow::SetState;
use agentcoord_core::{Error, limits};

use super::history::{PRUNE_ALL, prune};
use crate::actor::{Run, Scene, assert_invalid};
use crate::assert_err;

fn state(run: &Run<'_>, json: &str) -> SetState {
    SetState::new(run.id.clone(), run.claim.token, json.to_owned())
}

fn progress(run: &Run<'_>, note: &str, percent: Option<u8>) -> ProgressTask {
    ProgressTask {
        key: run.claim.key.clone(),
        token: run.claim.token,
        note: Some(note.to_owned()),
        percent,
    }
}

async fn assert_reports(scene: &Scene, key: &str, expected: (Option<&str>, Option<&str>, Option<u8>)) {
    let task = scene.detail(key).await.task;
    assert_eq!(
        (task.state.as_deref(), task.progress.as_deref(), task.percent),
        expected
    );
}

/// Checks a wait, a failed attempt, a retry by hand and a restart, and that no blob is left behind.
pub async fn state_and_progress_last_until_they_are_replaced(scene: Scene) {
    let ada = scene.agent("ada").await;
    let key = ada
        .create(NewTask::titled("a task").backoff(Backoff::from_pause(0)))
        .await;
    let run = ada.start_run(&key).await;
    let first = state(&run, "1");
    let changed = ada.run(first.clone()).await.expect("claimed");
    assert_eq!(changed.status, TaskStatus::InProgress);
    ada.run(progress(&run, "half", Some(50))).await.expect("claimed");

    let too_large = "1".repeat(limits::STATE_BYTES + 1);
    assert_invalid(ada.run(state(&run, &too_large)).await, "state");
    let approval = run.wait_for_approval("publish").await;
    assert_err!(ada.run(state(&run, "2")).await, Error::Stale { .. });
    assert_reports(&scene, &key, (Some("1"), Some("half"), Some(50))).await;

    scene.human("eve").await.approve(&approval).await.expect("pending");
    let claim = ada.start_run(&key).await.claim;
    ada.fail(&claim, "try again", true).await.expect("claimed");
    ada.start_run(&key).await.fail().await;
    ada.redrive(&key).await.expect("failed");
    let run = ada.start_run(&key).await;
    assert_reports(&scene, &key, (Some("1"), Some("half"), Some(50))).await;
    assert_eq!(scene.task(&key).await.note.as_deref(), Some("half"));

    let second = state(&run, "2");
    ada.run(second.clone()).await.expect("claimed");
    ada.run(progress(&run, "most", None)).await.expect("claimed");
    assert_reports(&scene, &key, (Some("2"), Some("most"), Some(50))).await;

    run.fail().await;
    ada.restart(&key).await.expect("failed");
    assert_reports(&scene, &key, (None, None, None)).await;

    let run = ada.start_run(&key).await;
    let third = state(&run, "3");
    ada.run(third.clone()).await.expect("claimed");
    run.complete().await;
    assert_reports(&scene, &key, (Some("3"), None, None)).await;

    prune(&scene.system().await, PRUNE_ALL).await;
    for request in [first, second, third] {
        assert!(!scene.has_blob(&request.blobs()[0].name).await);
    }
}
