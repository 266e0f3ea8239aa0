//! Messages to a task.

use std::collections::BTreeSet;

use agentcoord_core::op::Verb;
use agentcoord_core::task::{TaskStatus, WaitCause};
use agentcoord_core::workflow::{SendToTask, StepKind, StoredKind, Subject};
use agentcoord_core::{Error, limits};

use super::history::{PRUNE_ALL, prune};
use crate::actor::{Run, Scene, assert_invalid};
use crate::assert_err;

fn message(run: &Run<'_>, number: usize) -> SendToTask {
    SendToTask::new(run.id.clone(), number.to_string(), Some(format!("key {number}")))
}

async fn wait_for_message(run: &Run<'_>) -> TaskStatus {
    run.start_wait(StepKind::Receive { number: 0 }, "turn", Some(5_000))
        .await;
    run.park("turn", WaitCause::Message).await
}

/// Checks an early message, one during the wait, a timeout, and a message during a plain sleep.
pub async fn a_message_ends_only_the_wait_for_it(scene: Scene) {
    let ada = scene.agent("ada").await;
    let first = ada.start_workflow().await;
    let key = first.key();
    ada.run(message(&first, 1)).await.expect("unfinished");
    assert_eq!(wait_for_message(&first).await, TaskStatus::Pending);

    let second = ada.start_run(key).await;
    second.finish_wait(StepKind::Receive { number: 1 }, "first").await;
    assert_eq!(wait_for_message(&second).await, TaskStatus::Scheduled);
    ada.run(message(&first, 2)).await.expect("unfinished");
    assert_eq!(scene.status(key).await, TaskStatus::Pending);

    let third = ada.start_run(key).await;
    third.finish_wait(StepKind::Receive { number: 2 }, "second").await;
    assert_eq!(wait_for_message(&third).await, TaskStatus::Scheduled);
    scene.advance(5_000).await;
    scene.settle().await;

    let last = ada.start_run(key).await;
    last.start_wait(StepKind::Sleep, "pause", Some(5_000)).await;
    last.park("pause", WaitCause::Sleep).await;
    ada.run(message(&first, 3)).await.expect("unfinished");
    assert_eq!(scene.status(key).await, TaskStatus::Scheduled);
    assert_eq!(scene.list_unread(&first).await, ["3"]);

    ada.restart(key).await.expect("waiting");
    assert_eq!(scene.list_unread(&first).await, ["1", "2", "3"]);
}

/// Checks a backlog of other messages, from before and during the wait, and that each topic has its own order.
pub async fn a_message_only_ends_a_wait_on_its_topic(scene: Scene) {
    let ada = scene.agent("ada").await;
    let run = ada.start_workflow().await;
    let send = async |number, topic: Option<&str>| {
        let mut request = message(&run, number);
        request.topic = topic.map(str::to_owned);
        ada.run(request).await
    };
    assert_invalid(send(1, Some("")).await, "topic");
    for number in 1..=20 {
        send(number, Some("page")).await.expect("unfinished");
    }

    let subject = Subject::new(StoredKind::Receive, "pages");
    let mut park = run.park_request("crawl", WaitCause::Message);
    park.suspension.subjects = vec![subject.clone()];
    run.start_wait(StepKind::Receive { number: 0 }, "crawl", None).await;
    ada.run(park).await.expect("claimed");
    send(21, None).await.expect("unfinished");
    send(22, Some("pages/2")).await.expect("unfinished");
    assert_eq!(scene.status(run.key()).await, TaskStatus::Scheduled);

    for number in [23, 24] {
        send(number, Some("pages")).await.expect("unfinished");
    }
    let next = ada.start_run(run.key()).await;
    let subjects = BTreeSet::from([subject]);
    for number in [23, 24] {
        let first = scene.store().first_arrival(&run.id, &subjects).await.expect("readable");
        assert_eq!(first.map(|arrival| arrival.number), Some(number));
        next.finish_wait(StepKind::Receive { number }, &number.to_string())
            .await;
    }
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
        assert_eq!(scene.list_unread(&run).await, ["1"]);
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
    assert!(scene.list_unread(&run).await.is_empty());
    assert!(!scene.has_blob(&messages[0].blobs()[0].name).await);
}
