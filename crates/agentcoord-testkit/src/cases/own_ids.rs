//! Addressing tasks by a program's own IDs: finding a key's task, running it again, and replacing a group's tasks.

use std::time::{Duration, SystemTime};

use agentcoord_core::task::{CreateTasks, NewTask, PauseTasks, TaskScope, TaskStatus};
use agentcoord_core::workflow::StepKind;
use agentcoord_core::{Error, limits};

use crate::actor::{Scene, assert_invalid, assert_refused};
use crate::assert_err;

fn sync_file(version: u32) -> NewTask {
    NewTask::titled("Sync").payload(version).expect("JSON").key("file")
}

fn review() -> NewTask {
    NewTask::titled("Review").group("pr/7")
}

async fn find(scene: &Scene, key: &str) -> String {
    scene.store().find_task_by_key(key).await.expect("it exists").key
}

/// Checks that a deploy can change a definition's defaults without invalidating keys.
pub async fn a_definitions_key_only_covers_its_name_and_payload(scene: Scene) {
    let ada = scene.agent("ada").await;
    let defined = |name: &str, task: NewTask| {
        let mut spec = task;
        spec.options_mut().definition = Some(name.to_owned());
        spec
    };

    let key = ada.create(defined("sync", sync_file(1))).await;
    assert_eq!(
        ada.create(defined("sync", sync_file(1).max_attempts(9).priority(5)))
            .await,
        key
    );
    for other in [defined("sync", sync_file(2)), defined("index", sync_file(1))] {
        assert_refused(ada.run(CreateTasks::new(vec![other])).await, "key_reused");
    }
}

/// Checks a key in its first day and after it, and that it finds the newest task throughout.
pub async fn a_rerun_frees_the_key_of_a_finished_task(scene: Scene) {
    assert_err!(scene.store().find_task_by_key("file").await, Error::NotFound { .. });

    for (version, age) in [(1, 0), (2, limits::KEY_TTL), (3, 0)] {
        let key = scene.agent("ada").await.create(sync_file(version).rerun()).await;
        scene.advance(age).await;
        scene.settle().await;

        let bob = scene.agent("bob").await;
        assert_eq!(bob.create(sync_file(version).rerun()).await, key, "it's unfinished");
        assert_eq!(bob.drain().await, [key.as_str()]);
        assert_eq!(find(&scene, "file").await, key);
    }

    let ada = scene.agent("ada").await;
    assert_eq!(ada.create(sync_file(3)).await, find(&scene, "file").await);
    let without_key = CreateTasks::new(vec![NewTask::titled("Sync").rerun()]);
    assert_invalid(ada.run(without_key).await, "rerun");
}

/// Checks every state that a group's task can be in, and that other tasks are left alone.
pub async fn a_replacement_cancels_every_unfinished_task_of_its_group(scene: Scene) {
    let ada = scene.agent("ada").await;
    let other = ada
        .create(NewTask::titled("Other").group("pr/7/notes").priority(1))
        .await;
    let far_future = SystemTime::UNIX_EPOCH + Duration::from_secs(1 << 32);
    let mut kept = Vec::new();

    for limit in [1, 2] {
        let review = || review().group_limit(limit);
        let mut keys = kept.clone();
        keys.extend(ada.create_copies(review(), 4).await);
        ada.fail(&ada.claim().await, "backs off", true).await.expect("claimed");
        keys.push(ada.create(review().not_before(far_future)).await);
        keys.push(ada.create(review().depends_on(&other)).await);

        let newest = || review().key(format!("push {limit}")).replace();
        let key = ada.create(newest()).await;
        assert_eq!(scene.count_with_status(&keys, TaskStatus::Cancelled).await, keys.len());
        let reason = format!("cancelled by agent:ada: replaced by task {key}");
        assert_eq!(scene.task(&keys[1]).await.error, Some(reason));

        kept = vec![key.clone(), ada.create(review()).await];
        assert_eq!(ada.create(newest()).await, key);
        assert_eq!(
            scene.count_with_status(&kept, TaskStatus::Cancelled).await,
            0,
            "a repeat"
        );
    }

    let pause = PauseTasks::new(&TaskScope::group("pr/7"), None).expect("a valid name");
    ada.run(pause).await.expect("accepted");
    kept.push(ada.create(review().group_limit(3)).await);
    ada.create(review().replace()).await;
    assert_eq!(scene.count_with_status(&kept, TaskStatus::Cancelled).await, 3);
    assert_eq!(ada.drain().await, [other]);
}

/// Checks the limit, and the places where `replace` isn't allowed.
pub async fn too_many_tasks_are_not_replaced(scene: Scene) {
    let ada = scene.agent("ada").await;
    let parent = ada.start_workflow().await;
    let replacement = || CreateTasks::new(vec![review().replace()]);
    let keys = ada.create_copies(review(), limits::REPLACED_TASKS + 1).await;

    assert_err!(ada.run(replacement()).await, Error::WrongState { .. });
    assert_eq!(scene.count_with_status(&keys, TaskStatus::Cancelled).await, 0);
    ada.cancel(&keys[7], None).await.expect("in line");
    ada.run(replacement()).await.expect("few enough");
    assert_eq!(scene.count_with_status(&keys, TaskStatus::Cancelled).await, keys.len());

    let ungrouped = CreateTasks::new(vec![NewTask::from("Review").replace()]);
    assert_invalid(ada.run(ungrouped).await, "replace");
    parent.start_wait(StepKind::Subtasks { count: 0 }, "parts", None).await;
    let spawn = parent
        .spawn_request("parts", None, Vec::new())
        .with_tasks(replacement());
    assert_invalid(ada.run(spawn).await, "replace");
}

/// Checks a rerun and a replacement. An ordinary task of the group isn't superseded.
pub async fn a_failed_task_is_cancelled_once_it_is_superseded(scene: Scene) {
    let ada = scene.agent("ada").await;
    let rows = [
        (sync_file(1).rerun(), TaskStatus::Cancelled),
        (review().replace(), TaskStatus::Cancelled),
        (review(), TaskStatus::Failed),
    ];

    for (task, expected) in rows {
        let old = ada.create(task.with_new_id()).await;
        ada.fail(&ada.claim().await, "an outage", false).await.expect("claimed");
        let new = ada.create(task).await;

        assert_eq!(scene.status(&old).await, expected);
        assert_eq!(ada.drain().await, [new]);
    }
}
