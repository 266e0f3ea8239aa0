//! Chats: tasks that are sent messages by their key, and what happens to the messages that they haven't read.

use agentcoord_core::history::PruneHistory;
use agentcoord_core::limits;
use agentcoord_core::op::Verb;
use agentcoord_core::task::{NewTask, TaskStatus};
use agentcoord_core::workflow::{SendToTask, StepKind};

use super::history::{PRUNE_ALL, prune};
use crate::actor::{Run, Scene, TestClient, assert_invalid, assert_refused};

fn chat(key: &str) -> NewTask {
    let task = NewTask::titled("Chat").key(key).tag("chat").description("With Ada");
    task.payload([42]).expect("it's JSON")
}

fn message(chat: NewTask, number: u32) -> SendToTask {
    SendToTask::to_key(chat, number.to_string(), Some(format!("message {number}")))
}

/// Sends messages that are numbered from 1, and claims their recipient.
async fn start_chat<'a>(agent: &'a TestClient, chat: NewTask, count: u32) -> Run<'a> {
    let mut key = String::new();
    for number in 1..=count {
        key = agent.run(message(chat.with_new_id(), number)).await.expect("valid").key;
    }
    agent.start_run(&key).await
}

async fn read(run: &Run<'_>, number: u32) {
    run.finish_wait(StepKind::Receive { number }, &format!("turn {number}"))
        .await;
}

/// Returns the chats that have left unread messages, and how many.
async fn list_chats(scene: &Scene) -> Vec<(String, Option<u32>)> {
    let chats = scene.store().unread_chats(0).await.expect("readable");
    Vec::from_iter(chats.into_iter().map(|chat| (chat.key, chat.record.unread)))
}

/// Checks a new task, an unfinished one of any age and a finished one, and that a message's key spans all of them.
pub async fn sending_to_a_key_finds_or_starts_its_task(scene: Scene) {
    let eve = scene.human("eve").await;
    let first = eve.run(message(chat("a"), 1)).await.expect("valid");
    assert_eq!(scene.detail(&first.key).await.payload.as_deref(), Some("[42]"));

    scene.advance(2 * limits::KEY_TTL).await;
    let second = message(chat("a").title("Another title"), 2);
    let sent = eve.run(second.clone()).await.expect("valid");
    assert_eq!((&sent.key, sent.duplicate), (&first.key, false));
    for (position, blob) in second.blobs().iter().enumerate() {
        assert_eq!(scene.has_blob(&blob.name).await, position == 0, "{}", blob.name);
    }

    let mut other = chat("a");
    other.options_mut().definition = Some("chat".to_owned());
    assert_refused(eve.run(message(other, 3)).await, "key_reused");
    assert_invalid(eve.run(message(NewTask::titled("Chat"), 3)).await, "key");

    let ada = scene.agent("ada").await;
    let run = ada.start_run(&first.key).await;
    assert_eq!(scene.list_unread(&run).await, ["1", "2"]);
    read(&run, 1).await;
    read(&run, 2).await;
    run.complete().await;

    let repeat = message(chat("a"), 2);
    let sent = eve.run(repeat.clone()).await.expect("valid");
    assert_eq!((&sent.key, sent.duplicate), (&first.key, true));
    for blob in repeat.blobs() {
        assert!(!scene.has_blob(&blob.name).await, "{}", blob.name);
    }

    let next = eve.run(message(chat("a"), 3)).await.expect("valid");
    assert_eq!(scene.list_unread(&ada.start_run(&next.key).await).await, ["3"]);
    assert_eq!(list_chats(&scene).await, []);
}

/// Checks what the successor inherits, that it outlives the first task, and that it takes its messages with it.
pub async fn a_chat_passes_its_unread_messages_on(scene: Scene) {
    let ada = scene.agent("ada").await;
    let first = start_chat(&ada, chat("a").group("acme").priority(5), 3).await;
    let mut on_topic = message(chat("a"), 4);
    on_topic.topic = Some("files".to_owned());
    ada.run(on_topic.clone()).await.expect("valid");
    read(&first, 2).await;
    first.complete().await;

    assert!(scene.list_unread(&first).await.is_empty());
    assert_eq!(list_chats(&scene).await, []);
    let repeat = ada.run(message(chat("a"), 3)).await.expect("valid");
    assert!(repeat.duplicate);
    assert_eq!(ada.run(message(chat("a"), 5)).await.expect("valid").key, repeat.key);

    assert_eq!(prune(&scene.system().await, PRUNE_ALL).await.tasks, 1);
    let next = ada.start_run(&repeat.key).await;
    let detail = scene.detail(next.key()).await;
    let texts = (detail.payload.as_deref(), detail.description.as_deref());
    assert_eq!(texts, (Some("[42]"), Some("With Ada")));
    assert_eq!((detail.task.priority, detail.task.facts().group()), (5, Some("acme")));
    assert_eq!(scene.list_unread(&next).await, ["1", "3", "4", "5"]);
    let third = scene.store().task_message(&next.id, 3).await.expect("readable");
    assert_eq!(third.expect("it has been passed on").topic, on_topic.topic);

    for number in 1..=4 {
        read(&next, number).await;
    }
    next.complete().await;
    assert_eq!(prune(&scene.system().await, PRUNE_ALL).await.tasks, 1);
    assert!(!scene.has_blob(&on_topic.blobs()[0].name).await);
}

/// Checks that no second task is started if a rerun is already queued behind the chat.
pub async fn a_queued_rerun_takes_over_a_chats_unread_messages(scene: Scene) {
    let ada = scene.agent("ada").await;
    let first = start_chat(&ada, chat("a"), 2).await;
    let rerun = ada.create(chat("a").queue_rerun()).await;
    assert_eq!(ada.run(message(chat("a"), 3)).await.expect("valid").key, rerun);

    read(&first, 1).await;
    first.complete().await;
    assert_eq!(scene.list_unread(&ada.start_run(&rerun).await).await, ["2", "3"]);
}

/// Checks one that has read nothing, one that has failed and one that's cancelled, and that a retry takes them back.
pub async fn a_chat_that_cannot_pass_its_messages_on_is_listed(scene: Scene) {
    let ada = scene.agent("ada").await;
    let mut expected = Vec::new();
    for ending in ["complete", "fail", "cancel"] {
        let run = start_chat(&ada, chat(ending), 3).await;
        if ending != "complete" {
            read(&run, 1).await;
        }
        match ending {
            "complete" => run.complete().await,
            "fail" => run.fail().await,
            _ => drop(ada.cancel(run.key(), None).await.expect("claimed")),
        }
        expected.push((run.claim.key, Some(if ending == "complete" { 3 } else { 2 })));
        assert_eq!(list_chats(&scene).await, expected);
        scene.advance(1).await;
    }

    let (retried, _) = expected.remove(2);
    ada.redrive(&retried).await.expect("cancelled");
    assert_eq!(list_chats(&scene).await, expected);

    // A new message gives up on the one that has failed.
    let next = ada.run(message(chat("fail"), 4)).await.expect("valid");
    assert_eq!(scene.status(&next.key).await, TaskStatus::Pending);
    assert_eq!(scene.status(&expected[1].0).await, TaskStatus::Cancelled);
    assert_eq!(list_chats(&scene).await, expected);
}

/// Checks that such a chat only goes once it's old, and doesn't push out a younger task.
pub async fn pruning_by_count_keeps_a_chats_unread_messages(scene: Scene) {
    let ada = scene.agent("ada").await;
    let run = start_chat(&ada, chat("a"), 1).await;
    run.complete().await;
    for _ in 0..2 {
        scene.advance(1).await;
        ada.start_workflow().await.complete().await;
    }

    let by_count = PruneHistory {
        keep: 1,
        ..PruneHistory::default()
    };
    assert_eq!(prune(&scene.system().await, by_count).await.tasks, 1);
    assert_eq!(scene.list_unread(&run).await, ["1"]);

    prune(&scene.system().await, PRUNE_ALL).await;
    assert_eq!(list_chats(&scene).await, []);
    assert!(scene.list_unread(&run).await.is_empty());
}
