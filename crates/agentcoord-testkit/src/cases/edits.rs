//! Edits that change only some of a task's fields.

use agentcoord_core::Error;
use agentcoord_core::ids::Id;
use agentcoord_core::op::Blob;
use agentcoord_core::task::{EditTask, NewTask};

use crate::actor::{Scene, expect_claimed, expect_waiting, strings};
use crate::assert_err;

/// Checks that edits of different fields add up, and that a claimed task stays claimed.
pub async fn an_edit_changes_only_the_fields_it_was_given(scene: Scene) {
    let ada = scene.agent("ada").await;
    let grace = scene.human("grace").await;
    let task = NewTask::titled("Parse").description("one").tag("old");
    let id = task.id.clone();
    let edit = || EditTask::new(id.clone());
    let key = ada.create(task).await;
    let claim = ada.claim().await;

    let mut expected = scene.task(&key).await.record;
    grace.run(edit().title("Print")).await.expect("known");
    grace.run(edit().priority(5)).await.expect("known");
    grace.run(edit().tags(Vec::new())).await.expect("known");
    expected.title = "Print".to_owned();
    expected.priority = 5;
    expected.tags = Vec::new();
    assert_eq!(scene.task(&key).await.record, expected);
    assert_eq!(scene.detail(&key).await.description.as_deref(), Some("one"));

    for description in [Some("two"), Some("two"), None] {
        let body = edit().description(description.map(str::to_owned));
        grace.run(body).await.expect("known");

        let detail = scene.detail(&key).await;
        assert_eq!(detail.description.as_deref(), description);
        assert_eq!(detail.task.record.title, "Print");
    }

    let first_text = [Blob::name("task", &id, "description")];
    assert_eq!(
        scene.store().engine().blobs(&first_text).await.expect("readable"),
        [None]
    );
    ada.complete(&claim).await.expect("still claimed");
}

/// Checks that tasks are claimed by their new priority, and then in the order they were created.
pub async fn an_edited_priority_moves_a_task_in_the_queue(scene: Scene) {
    let ada = scene.agent("ada").await;
    let mut keys = Vec::new();
    for title in ["first", "second", "third"] {
        keys.push(ada.create_titled(title).await);
    }

    for key in [&keys[2], &keys[1]] {
        let id = scene.task(key).await.record.id;
        ada.run(EditTask::new(id).priority(5)).await.expect("known");
    }

    for key in [&keys[1], &keys[2], &keys[0]] {
        assert_eq!(&ada.claim().await.key, key);
    }
}

/// Checks that a pending task is offered right away to an agent that's waiting for one of its new tags.
pub async fn an_edited_tag_hands_the_task_to_a_waiting_agent(scene: Scene) {
    let ada = scene.agent("ada").await;
    let grace = scene.human("grace").await;
    let key = grace.create_titled("Parse").await;
    let ticket = expect_waiting(ada.wait_claim(&["bug"]).await);

    let edit = EditTask::new(scene.task(&key).await.record.id).tags(strings(&["ui", "bug", "ui"]));
    grace.run(edit).await.expect("known");

    assert_eq!(expect_claimed(ada.confirm_task(&ticket).await).key, key);
}

/// Checks that one bad field stops the whole edit.
pub async fn an_invalid_edit_changes_nothing(scene: Scene) {
    let ada = scene.agent("ada").await;
    let key = ada.create_titled("Parse").await;
    let before = scene.task(&key).await.record;
    let edit = || EditTask::new(before.id.clone()).title("Print");

    for bad in [edit().priority(6), edit().title(""), edit().tags(strings(&[""]))] {
        assert_err!(ada.run(bad).await, Error::Invalid { .. });
    }
    assert_err!(ada.run(EditTask::new(Id::random())).await, Error::NotFound { .. });

    assert_eq!(scene.task(&key).await.record, before);
}
