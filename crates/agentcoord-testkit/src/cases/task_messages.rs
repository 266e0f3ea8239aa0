//! Messages to a task.

use agentcoord_core::op::Verb;
use agentcoord_core::task::TaskStatus;
use agentcoord_core::task::WaitCause;
use agentcoord_core::workflow::{SendToTask, StepKind};
use agentcoord_core::{Error, limits};

use super::history::{PRUNE_ALL, prune};
use crate::actor::{Run, Scene, TestClient};
use crate::assert_err;

fn message(run: &Run<'_>, number: usize) -> SendToTask {
    SendToTask::new(run.id.clone(), number.to_string(), Some(format!("key {number}")))
}

async fn wait_for_message(worker: &TestClient, run: &Run<'_>, number: u32) -> TaskStatus {
    let request = run
        .save_request(StepKind::Receive { number }, "turn")
        .with_timeout(Some(5_000));
    worker.run(request).await.expect("claimed");
    run.park("turn", WaitCause::Message).await
}

async fn list_unread(scene: &Scene, run: &Run<'_>) -> Vec<String> {
    let unread = scene.store().unread_messages(&run.id).await.expect("readable");
    unread.into_iter().map(|message| message.json).collect()
}

/// Checks an early message, one during the wait, a timeout, and a message during a plain sleep.
pub async fn a_message_ends_only_the_wait_for_it(scene: Scene) {
    let ada = scene.agent("ada").await;
    let first = ada.start_workflow().await;
    let key = first.key();
    ada.run(message(&first, 1)).await.expect("unfinished");
    assert_eq!(wait_for_message(&ada, &first, 1).await, TaskStatus::Pending);

    assert_eq!(
        wait_for_message(&ada, &ada.start_run(key).await, 2).await,
        TaskStatus::Scheduled
    );
    ada.run(message(&first, 2)).await.expect("unfinished");
    assert_eq!(scene.status(key).await, TaskStatus::Pending);

    assert_eq!(
        wait_for_message(&ada, &ada.start_run(key).await, 3).await,
        TaskStatus::Scheduled
    );
    scene.advance(5_000).await;
    scene.settle().await;

    let last = ada.start_run(key).await;
    last.start_wait(StepKind::Sleep, "pause", Some(5_000)).await;
    last.park("pause", WaitCause::Sleep).await;
    ada.run(message(&first, 3)).await.expect("unfinished");
    assert_eq!(scene.status(key).await, TaskStatus::Scheduled);
    assert_eq!(list_unread(&scene, &first).await, ["1", "2", "3"]);
}

/// Checks that a repeat stores nothing, and that a key belongs to one task.
pub async fn a_repeated_key_sends_nothing(scene: Scene) {
    let ada = scene.agent("ada").await;
    for _ in 0..2 {
        let run = ada.start_workflow().await;
        assert!(!ada.run(message(&run, 1)).await.expect("unfinished").duplicate);
        run.complete().await;

        let repeat = message(&run, 1);
        assert!(ada.run(repeat.clone()).await.expect("a repeat").duplicate);
        assert!(!scene.has_blob(&repeat.blobs()[0].name).await);
        assert_eq!(list_unread(&scene, &run).await, ["1"]);
    }
}

/// Checks a message with a trace context, and one without.
pub async fn a_message_keeps_its_senders_trace_context(scene: Scene) {
    let ada = scene.agent("ada").await;
    let run = ada.start_workflow().await;
    let mut traced = message(&run, 1);
    traced.trace_context = Some(r#"{"traceparent":"request"}"#.to_owned());
    ada.run(traced.clone()).await.expect("unfinished");
    ada.run(message(&run, 2)).await.expect("unfinished");

    let unread = scene.store().unread_messages(&run.id).await.expect("readable");
    let contexts = Vec::from_iter(unread.into_iter().map(|message| message.trace_context));
    assert_eq!(contexts, [traced.trace_context, None]);
}

/// Checks both refusals, and that a full mailbox is pruned along with its task.
pub async fn a_finished_or_full_task_refuses_messages(scene: Scene) {
    let ada = scene.agent("ada").await;
    let finished = ada.start_workflow().await;
    finished.complete().await;
    assert_err!(ada.run(message(&finished, 1)).await, Error::WrongState { .. });

    let run = ada.start_workflow().await;
    let messages = Vec::from_iter((1..=limits::TASK_MESSAGES).map(|number| message(&run, number)));
    for request in &messages {
        ada.run(request.clone()).await.expect("not full");
    }
    assert_err!(ada.run(message(&run, 0)).await, Error::WrongState { .. });

    run.complete().await;
    prune(&scene.system().await, PRUNE_ALL).await;
    assert!(list_unread(&scene, &run).await.is_empty());
    assert!(!scene.has_blob(&messages[0].blobs()[0].name).await);
}
