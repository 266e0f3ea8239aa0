//! Queued reruns, which merge into a task that hasn't started or wait behind one that has, and reruns of stuck tasks.

use std::time::{Duration, SystemTime};

use agentcoord_core::op::Verb;
use agentcoord_core::task::{Claim, CreateTasks, EditTask, NewTask, TaskStatus};

use super::history::{PRUNE_ALL, prune};
use crate::actor::{Scene, TestClient, assert_invalid, expect_claimed};

const TAG: &str = "index.cleanup";

fn index(version: u32) -> NewTask {
    let task = NewTask::titled(format!("Index {version}")).description(format!("Version {version}"));
    task.payload(version)
        .and_then(|task| task.arguments(std::collections::BTreeMap::from([("version", version)])))
        .expect("JSON")
        .max_attempts(1)
        .key("file")
        .queue_rerun()
}

async fn complete_cleanup(agent: &TestClient) {
    let cleanup = expect_claimed(agent.try_claim(&[TAG]).await);
    agent.complete(&cleanup).await.expect("claimed");
}

/// Checks what a merge changes, that a release doesn't allow another, and that no text is left behind.
pub async fn queued_reruns_merge_until_the_first_claim(scene: Scene) {
    let ada = scene.agent("ada").await;
    let repeated = index(3).cleanup(TAG);
    let mut blobs = Vec::new();
    let mut created = Vec::new();
    for batch in [
        vec![index(1).cleanup(TAG), index(2)],
        vec![repeated.clone()],
        vec![repeated],
    ] {
        let batch = CreateTasks::new(batch);
        blobs.extend(batch.blobs());
        created.extend(ada.run(batch).await.expect("accepted").items);
    }
    let key = created[0].key.clone();
    assert!(created[1..].iter().all(|task| task.key == key && task.duplicate));

    let detail = scene.detail(&key).await;
    assert_eq!(detail.task.title, "Index 3");
    assert_eq!(detail.description.as_deref(), Some("Version 3"));
    assert_eq!(detail.payload.as_deref(), Some("3"));
    assert_eq!(detail.arguments.as_deref(), Some(r#"{"version":3}"#));

    let edit = EditTask::new(detail.task.id.clone()).description(Some("Edited".to_owned()));
    blobs.extend(edit.blobs());
    ada.run(edit).await.expect("accepted");
    assert_eq!(scene.detail(&key).await.description.as_deref(), Some("Edited"));
    let batch = CreateTasks::new(vec![index(4)]);
    blobs.extend(batch.blobs());
    ada.run(batch).await.expect("accepted");
    assert_eq!(scene.detail(&key).await.description.as_deref(), Some("Version 4"));

    ada.release_task(&ada.claim().await).await.expect("claimed");
    let next = ada.create(index(5)).await;
    assert_ne!(next, key);
    assert_eq!(ada.create(index(6)).await, next);

    ada.cancel(&key, None).await.expect("pending");
    let cleanup = expect_claimed(ada.try_claim(&[TAG]).await);
    let inherited = scene.detail(&cleanup.key).await;
    assert_eq!(inherited.payload.as_deref(), Some("4"));
    assert_eq!(inherited.arguments.as_deref(), Some(r#"{"version":4}"#));
    ada.complete(&cleanup).await.expect("claimed");
    assert_eq!(scene.detail(&next).await.payload.as_deref(), Some("6"));
    assert_eq!(ada.drain().await, [next]);

    let system = scene.system().await;
    while prune(&system, PRUNE_ALL).await.tasks > 0 {}
    for blob in blobs {
        assert!(!scene.has_blob(&blob.name).await, "{}", blob.name);
    }

    let without_key = CreateTasks::new(vec![NewTask::titled("Index").queue_rerun()]);
    assert_invalid(ada.run(without_key).await, "rerun");
}

/// Checks that steady requests can't put a task off, and that one without a delay starts it.
pub async fn a_merge_keeps_the_earliest_start_time(scene: Scene) {
    let ada = scene.agent("ada").await;
    let far_future = 1 << 42;
    let starting = |after| index(1).not_before(SystemTime::UNIX_EPOCH + Duration::from_millis(far_future + after));

    let key = ada.create(starting(5)).await;
    for (after, expected) in [(9, 5), (2, 2)] {
        assert_eq!(ada.create(starting(after)).await, key);
        assert_eq!(scene.task(&key).await.not_before, Some(far_future + expected));
    }

    for task in [index(2), starting(1)] {
        assert_eq!(ada.create(task).await, key);
        assert_eq!(scene.status(&key).await, TaskStatus::Pending);
    }
}

/// Checks other tags, which need both runs, and another dependency, which the task mustn't run without.
pub async fn a_request_for_other_work_is_not_merged(scene: Scene) {
    let ada = scene.agent("ada").await;
    let keys = [ada.create(index(1)).await, ada.create(index(2).tag("thumbnail")).await];
    assert_eq!(scene.status(&keys[1]).await, TaskStatus::Blocked);
    assert_eq!(ada.drain().await, keys);

    let fetches = ada.create_copies("Fetch", 2).await;
    let old = ada.create(index(3).depends_on(&fetches[0])).await;
    assert_eq!(ada.create(index(4).depends_on(&fetches[0])).await, old);
    let new = ada.create(index(5).depends_on(&fetches[1])).await;

    assert_eq!(scene.status(&old).await, TaskStatus::Cancelled);
    ada.cancel(&fetches[0], None).await.expect("pending");
    assert_eq!(ada.drain().await, [fetches[1].clone(), new]);
}

/// Checks each ending, with and without a group.
pub async fn a_successor_waits_for_any_ending_and_its_cleanup(scene: Scene) {
    let ada = scene.agent("ada").await;

    for task in [index(1).cleanup(TAG), index(1).cleanup(TAG).group("acme")] {
        for ending in ["completed", "failed", "dead", "cancelled"] {
            let first = ada.create(task.with_new_id()).await;
            let claim = ada.claim().await;
            let next = ada.create(task.with_new_id()).await;
            assert_eq!(scene.status(&next).await, TaskStatus::Blocked);

            match ending {
                "completed" => ada.complete(&claim).await,
                "failed" | "dead" => ada.fail(&claim, "no luck", ending == "dead").await,
                _ => {
                    ada.release_task(&claim).await.expect("claimed");
                    ada.cancel(&first, None).await
                }
            }
            .expect("unfinished");

            if ending != "completed" {
                assert_eq!(scene.status(&first).await, TaskStatus::Cancelled, "{ending}");
                assert_eq!(scene.status(&next).await, TaskStatus::Blocked, "{ending}");
                let cleanup = expect_claimed(ada.try_claim(&[TAG]).await);
                let seen = scene.task(&cleanup.key).await.record.ending;
                assert_eq!(seen.expect("a cleanup").status.word(), ending);
                ada.complete(&cleanup).await.expect("claimed");
            }
            assert_eq!(scene.detail(&next).await.depends_on, [], "{ending}");
            assert_eq!(ada.drain().await, [next], "{ending}");
        }
    }
}

/// Checks both kinds of rerun, after a prune, and a predecessor that fails while it has no successor.
pub async fn a_cancelled_successor_does_not_free_its_key(scene: Scene) {
    let ada = scene.agent("ada").await;
    let system = scene.system().await;

    for later in [index(3), NewTask::titled("Index").key("file").rerun()] {
        for fails_first in [false, true] {
            let first = ada.create(index(1).cleanup(TAG)).await;
            let claim = ada.claim().await;
            for _ in 0..2 {
                ada.cancel(&ada.create(index(2)).await, None).await.expect("blocked");
                prune(&system, PRUNE_ALL).await;
            }

            if fails_first {
                ada.fail(&claim, "no luck", false).await.expect("claimed");
                assert_eq!(
                    scene.status(&first).await,
                    TaskStatus::Failed,
                    "nothing has superseded it"
                );
            }
            let last = ada.create(later.with_new_id()).await;
            if !fails_first {
                assert_eq!(scene.status(&last).await, TaskStatus::Blocked);
                ada.fail(&claim, "no luck", false).await.expect("claimed");
            }

            assert_eq!(scene.status(&first).await, TaskStatus::Cancelled);
            assert_eq!(scene.status(&last).await, TaskStatus::Blocked);
            complete_cleanup(&ada).await;
            assert_eq!(ada.drain().await, [last]);
        }
    }
}

/// Checks a pipeline of three tasks that's submitted while it's healthy, and again after its first has failed.
pub async fn a_rerun_replaces_a_task_whose_dependency_is_lost(scene: Scene) {
    let ada = scene.agent("ada").await;
    let submit = async || {
        let mut keys: Vec<String> = Vec::new();
        for name in ["fetch", "parse", "index"] {
            let mut task = NewTask::titled(name).key(name);
            task.depends_on.extend(keys.last().cloned());
            keys.push(ada.create(task.rerun()).await);
        }
        keys
    };

    let old = submit().await;
    assert_eq!(submit().await, old);
    ada.fail(&ada.claim().await, "no luck", false).await.expect("claimed");

    let new = submit().await;
    assert_eq!(scene.count_with_status(&old, TaskStatus::Cancelled).await, 3);
    assert_eq!(ada.drain().await, new);
}

/// Checks each ending of the predecessor, while that still needs its turn in the group.
pub async fn a_cancelled_successors_cleanup_waits_for_the_predecessor(scene: Scene) {
    let ada = scene.agent("ada").await;
    for completes in [true, false] {
        let in_group = |version| {
            index(version)
                .key(format!("file-{completes}"))
                .group("files")
                .cleanup(TAG)
        };
        let first = ada.create(in_group(1)).await;
        ada.release_task(&ada.claim().await).await.expect("claimed");
        let second = ada.create(in_group(2)).await;
        ada.cancel(&second, None).await.expect("blocked");
        let other = ada.create(NewTask::titled("Other").group("files")).await;

        let run = ada.start_run(&first).await;
        assert!(matches!(ada.try_claim(&[TAG]).await, Claim::Nothing { .. }));
        if completes {
            run.complete().await;
        } else {
            run.fail().await;
            complete_cleanup(&ada).await;
        }

        assert_eq!(scene.status(&other).await, TaskStatus::Blocked);
        complete_cleanup(&ada).await;
        assert_eq!(ada.drain().await, [other]);
    }
}

/// Checks that a waiting cleanup doesn't keep its predecessor from getting a place.
pub async fn a_waiting_cleanup_does_not_hold_its_group(scene: Scene) {
    let ada = scene.agent("ada").await;
    let front = ada.create(NewTask::titled("Front").group("files")).await;
    let first = ada.create(index(1).group("files")).await;
    // Other tags keep it from being merged.
    let second = ada.create(index(2).group("files").tag("large").cleanup(TAG)).await;
    ada.cancel(&second, None).await.expect("blocked");

    assert_eq!(ada.drain().await, [front, first]);
    complete_cleanup(&ada).await;
}

/// Checks that waiting for a predecessor doesn't count as a dependency that was asked for.
pub async fn a_request_with_other_dependencies_replaces_a_rerun(scene: Scene) {
    let ada = scene.agent("ada").await;
    let download = ada.create(NewTask::titled("Download").tag("download")).await;
    let after = |version, key: &String| {
        let mut task = index(version);
        task.depends_on.push(key.clone());
        task
    };
    let running = ada.create(index(1)).await;
    ada.start_run(&running).await;

    let mut last = ada.create(after(2, &download)).await;
    assert_eq!(ada.create(after(3, &download)).await, last);
    for request in [index(4), after(5, &running), index(6)] {
        let next = ada.create(request).await;
        assert_eq!(scene.status(&last).await, TaskStatus::Cancelled);
        last = next;
    }
    assert_eq!(ada.create(index(7)).await, last);
}
