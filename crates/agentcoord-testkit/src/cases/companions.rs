//! Companion groups, in which a task's subtasks and cleanups count against its tenant.

use agentcoord_core::limits;
use agentcoord_core::task::{CreateTasks, NewTask, PauseTasks, TaskScope, TaskStatus};

use crate::actor::{Scene, assert_invalid, expect_claimed};

fn upload(group: &str, limit: u32) -> NewTask {
    NewTask::titled("Upload").group(group).group_limit(limit)
}

fn pages(count: usize) -> Vec<NewTask> {
    (0..count).map(|_| NewTask::titled("Index a page")).collect()
}

async fn read_group(scene: &Scene, key: &str) -> Option<String> {
    scene.task(key).await.facts().group().map(str::to_owned)
}

/// Checks that they don't wait behind the tenant's backlog, and that a limit of 1 or a named group changes nothing.
pub async fn subtasks_count_against_their_tenant(scene: Scene) {
    let ada = scene.agent("ada").await;
    let uploads = ada.create_copies(upload("acme", 2), 5).await;
    let parent = ada.start_run(&uploads[0]).await;

    let keys = parent.spawn("pages", pages(5)).await;
    assert_eq!(scene.count_with_status(&keys, TaskStatus::Pending).await, 2);
    assert_eq!(read_group(&scene, &keys[4]).await.as_deref(), Some("acme~sub1"));
    let named = parent.spawn("named", vec![upload("shared", 8)]).await;
    assert_eq!(read_group(&scene, &named[0]).await.as_deref(), Some("shared"));

    ada.drain().await;
    assert_eq!(scene.count_with_status(&keys, TaskStatus::Completed).await, 5);

    let ordered = ada.start_run(&ada.create(upload("chat", 1)).await).await;
    let keys = ordered.spawn("pages", pages(1)).await;
    assert_eq!(read_group(&scene, &keys[0]).await, None);
}

/// Checks that subtasks that keep their places can't starve their own subtasks.
pub async fn each_level_of_subtasks_has_its_own_companion(scene: Scene) {
    let ada = scene.agent("ada").await;
    let mut key = ada.create(upload("acme", 2)).await;

    for level in 1..=3 {
        key = ada.start_run(&key).await.spawn("pages", pages(3)).await.remove(0);
        assert_eq!(read_group(&scene, &key).await, Some(format!("acme~sub{level}")));
        assert_eq!(scene.task(&key).await.status, TaskStatus::Pending);
    }
}

/// Checks that another tenant's cleanup only waits for as many as the limit.
pub async fn cleanups_count_against_their_tenant(scene: Scene) {
    let ada = scene.agent("ada").await;
    let mut keys = ada.create_copies(upload("acme", 2).cleanup("upload.cleanup"), 5).await;
    keys.push(ada.create(upload("zenith", 2).cleanup("upload.cleanup")).await);
    for key in &keys {
        ada.cancel(key, None).await.expect("unfinished");
    }

    for position in [0, 1, 5, 2, 3, 4] {
        let claim = expect_claimed(ada.try_claim(&["upload.cleanup"]).await);
        let cleanup = scene.task(&claim.key).await;
        assert_eq!(cleanup.facts().cleanup_of(), Some(keys[position].as_str()));
        ada.complete(&claim).await.expect("claimed");
    }
}

/// Checks the longest name, with a subtask that has as many tags as it may.
pub async fn a_companions_name_always_fits_and_is_reserved(scene: Scene) {
    let ada = scene.agent("ada").await;
    let key = ada.create(upload(&"x".repeat(limits::GROUP_NAME_BYTES), 2)).await;
    let mut page = NewTask::titled("Index a page");
    page.tags = (0..limits::TAGS).map(|number| format!("tag-{number}")).collect();
    let keys = ada.start_run(&key).await.spawn("pages", vec![page]).await;
    let name = read_group(&scene, &keys[0]).await.expect("a companion");

    let pause = PauseTasks::new(&TaskScope::group(&name), None).expect("a valid name");
    scene.human("grace").await.run(pause).await.expect("valid");
    assert_eq!(scene.task(&keys[0]).await.status, TaskStatus::Blocked);

    for name in [name.as_str(), "acme~sub1"] {
        assert_invalid(ada.run(CreateTasks::new(vec![upload(name, 2)])).await, "group");
    }
    ada.create(upload("acme~subway", 2)).await;
}
