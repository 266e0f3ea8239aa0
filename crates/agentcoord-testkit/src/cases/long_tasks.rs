//! Keys and pruning, for tasks that live for longer than a day.

use agentcoord_core::history::{EraseRecord, PruneHistory};
use agentcoord_core::limits;
use agentcoord_core::table::Range;
use agentcoord_core::task::facts::import::Fingerprint;
use agentcoord_core::task::{CreateTasks, NewTask, SettleTask, TaskStatus};
use agentcoord_core::time::Clock;

use super::history::{PRUNE_ALL, prune};
use crate::actor::{Scene, assert_refused, numbered_tasks};

const DAY: u64 = limits::KEY_TTL;

/// Creates a task with a key, and checks that a read could predict whether it's a duplicate. Returns its short ID.
async fn create_keyed(scene: &Scene, title: &str, not_before: Option<u64>) -> String {
    let mut task = NewTask::titled(title).key("report");
    task.not_before = not_before;
    let request = CreateTasks::new(vec![task]);
    let held = scene
        .store()
        .held_task_keys(&["report"])
        .await
        .expect("readable")
        .remove(0);
    let is_duplicate = held.is_some_and(|held| held.digest == request.tasks[0].digest);

    let created = scene
        .system()
        .await
        .run(request)
        .await
        .expect("accepted")
        .items
        .remove(0);
    assert_eq!(created.duplicate, is_duplicate);
    created.key
}

/// Checks an old key through a retry, a change of content, the end of its task and pruning.
pub async fn a_key_lasts_while_its_task_is_unfinished(scene: Scene) {
    let grace = scene.human("grace").await;
    let first = create_keyed(&scene, "energy", None).await;
    grace.cancel(&first, None).await.expect("pending");
    scene.advance(30 * DAY).await;
    grace.redrive(&first).await.expect("cancelled");
    assert_eq!(create_keyed(&scene, "energy", None).await, first);

    let second = create_keyed(&scene, "water", None).await;
    assert_ne!(second, first);
    scene.advance(30 * DAY).await;
    assert_eq!(create_keyed(&scene, "water", None).await, second);

    scene.agent("ada").await.start_run(&second).await.complete().await;
    let third = create_keyed(&scene, "water", None).await;
    assert_ne!(third, second);

    scene.advance(DAY).await;
    scene.settle().await;
    grace.cancel(&third, None).await.expect("pending");
    prune(&grace, PRUNE_ALL).await;
    let stored = scene.store().engine().scan(&Range::under(&["idle"]), 100).await;
    assert!(
        stored
            .expect("readable")
            .iter()
            .all(|entry| !entry.key().ends_with("/report"))
    );
}

/// Checks that the refusal leaves the key with its task, and that a key that has run out is free all the same.
pub async fn a_guarded_old_key_refuses_different_content(scene: Scene) {
    let grace = scene.human("grace").await;
    let guarded = |title: &str| {
        let mut batch = CreateTasks::new(vec![NewTask::titled(title).key("report")]);
        batch.guards_old_keys = true;
        batch
    };
    let first = create_keyed(&scene, "energy", None).await;
    scene.advance(2 * DAY).await;

    assert_refused(grace.run(guarded("water")).await, "key_reused");
    let repeated = grace.run(guarded("energy")).await.expect("the same content");
    assert_eq!(repeated.items[0].key, first);

    scene.agent("ada").await.start_run(&first).await.complete().await;
    let other = grace.run(guarded("water")).await.expect("a free key");
    assert!(!other.items[0].duplicate);
}

/// Checks that a job that was scheduled ahead isn't created again after it has run, even if it has been pruned.
pub async fn a_key_lasts_for_a_day_after_the_start_time(scene: Scene) {
    for (ahead, is_pruned) in [(3 * DAY, false), (3 * DAY, true), (DAY / 2, true)] {
        let start = Some(scene.clock().read().wall + ahead);
        let key = create_keyed(&scene, "weekly", start).await;
        scene.advance(ahead).await;
        scene.settle().await;
        scene.agent("ada").await.start_run(&key).await.complete().await;
        if is_pruned {
            prune(&scene.system().await, PRUNE_ALL).await;
        }

        scene.advance(DAY - 1).await;
        assert_eq!(create_keyed(&scene, "weekly", start).await, key);
        // The next round needs a new task.
        scene.advance(1).await;
    }
}

/// Checks that failed tasks outlast newer completed ones, but not their age, and that they leave room for results.
pub async fn pruning_by_count_takes_completed_tasks_first(scene: Scene) {
    let ada = scene.agent("ada").await;
    let system = scene.system().await;
    let mut keys = Vec::new();
    for number in 0..20 {
        let run = ada.start_workflow().await;
        if number < 10 {
            run.fail().await;
        } else {
            run.complete().await;
        }
        keys.push(run.claim.key);
        scene.advance(1).await;
    }

    for (keep, failed, completed) in [(14, 10, 4), (10, 9, 1), (2, 2, 0)] {
        prune(
            &system,
            PruneHistory {
                keep,
                ..PruneHistory::default()
            },
        )
        .await;
        assert_eq!(scene.count_with_status(&keys, TaskStatus::Failed).await, failed);
        assert_eq!(scene.count_with_status(&keys, TaskStatus::Completed).await, completed);
    }
    assert_eq!(prune(&system, PRUNE_ALL).await.tasks, 2);
}

/// Checks the limits while pruning skips ahead, and that a task that's no longer needed is found when it starts over.
pub async fn pruning_skips_the_failures_that_it_has_spared(scene: Scene) {
    let ada = scene.agent("ada").await;
    let system = scene.system().await;
    let finish = async |has_failed| {
        let run = ada.start_workflow().await;
        if has_failed {
            run.fail().await;
        } else {
            run.complete().await;
        }
        scene.advance(1).await;
        run.claim.key
    };
    let prune_to = async |older_than, keep| prune(&system, PruneHistory { older_than, keep }).await.tasks;

    // A subtask that its parent still needs lies between two failures.
    let mut failures = vec![finish(true).await];
    let parent = ada.start_workflow().await;
    let subtask = parent.spawn("parts", numbered_tasks(1)).await;
    ada.start_run(&subtask[0]).await.complete().await;
    scene.advance(1).await;
    failures.push(finish(true).await);

    for expected in [0, 1, 1] {
        finish(false).await;
        assert_eq!(prune_to(DAY, 3).await, expected);
    }
    assert_eq!(scene.count_with_status(&failures, TaskStatus::Failed).await, 2);

    parent.complete().await;
    assert_eq!(prune_to(DAY, 3).await, 1);
    assert_eq!(scene.count_with_status(&subtask, TaskStatus::Completed).await, 1);

    scene.advance(limits::SPARED_TTL).await;
    assert_eq!(prune_to(DAY, 3).await, 1);
    assert_eq!(scene.count_with_status(&subtask, TaskStatus::Completed).await, 0);

    // What has been skipped still goes first once there are too many failures.
    let bob = scene.agent("bob").await;
    for _ in 0..2 {
        bob.start_workflow().await.fail().await;
    }
    prune_to(DAY, 3).await;
    assert_eq!(scene.count_with_status(&failures, TaskStatus::Failed).await, 1);
}

/// Checks that a task's subtask and approval can only be erased once the task itself has been.
pub async fn erasing_leaves_what_is_unfinished_or_needed(scene: Scene) {
    let ada = scene.agent("ada").await;
    let grace = scene.human("grace").await;
    let run = ada.start_workflow().await;
    let draft = run.save("draft", "1").await;
    let requests = [
        EraseRecord::task(run.spawn("parts", numbered_tasks(1)).await.remove(0)),
        EraseRecord::approval(run.ask("publish").await),
        EraseRecord::task(run.key().to_owned()),
    ];
    let erase_all = async || {
        let mut gone = Vec::new();
        for request in &requests {
            gone.push(grace.run(request.clone()).await.expect("accepted").total());
        }
        gone
    };

    assert_eq!(erase_all().await, [0, 0, 0]);
    grace.cancel(run.key(), None).await.expect("claimed");
    assert_refused(ada.run(requests[2].clone()).await, "humans_only");
    assert_eq!(erase_all().await, [0, 0, 1]);
    assert_eq!(erase_all().await, [1, 1, 1]);
    assert!(!scene.has_blob(&draft).await);
}

/// Checks that nothing is left of a task that was cancelled or erased, or that no import has created.
pub async fn pruning_remembers_the_imported_tasks_that_were_completed(scene: Scene) {
    let grace = scene.human("grace").await;
    let mut tasks = ["Say \"done\"", "cancelled", "erased", "added"].map(NewTask::titled);
    for task in &mut tasks[..3] {
        task.options_mut().fingerprint = Some(Box::new(Fingerprint {
            text_hash: task.title.clone(),
            ..Fingerprint::default()
        }));
    }
    let ids = Vec::from_iter(tasks.iter().map(|task| task.id.clone()));
    let created = grace.run(CreateTasks::new(tasks.into())).await.expect("accepted").items;

    grace.cancel(&created[1].key, None).await.expect("pending");
    for index in [0, 2, 3] {
        let key = created[index].key.clone();
        grace.run(SettleTask { key, note: None }).await.expect("pending");
    }
    grace
        .run(EraseRecord::task(created[2].key.clone()))
        .await
        .expect("accepted");
    let before = scene
        .store()
        .tasks_of(&ids)
        .await
        .expect("readable")
        .remove(0)
        .expect("a task");
    grace.run(PRUNE_ALL).await.expect("accepted");

    let pruned = scene.store().pruned_imports(&ids).await.expect("readable");
    let [Some(left), None, None, None] = &pruned[..] else {
        panic!("{pruned:?}");
    };
    assert_eq!((&left.key, &left.title), (&before.key, &before.title));
    assert_eq!((&left.fingerprint, left.seq), (&before.fingerprint, before.seq));
    assert_eq!(left.completed_at, before.completed_at);
}

/// Checks that tasks that began to wait at about the same time are rechecked together.
pub async fn rechecks_are_batched(scene: Scene) {
    let ada = scene.agent("ada").await;
    for _ in 0..3 {
        scene.advance(limits::RECHECK_BATCH / 4).await;
        let run = ada.start_workflow().await;
        run.wait_for_subtasks("parts", numbered_tasks(1)).await;
        assert_eq!(scene.next_check(run.key(), "parts").await, Some(limits::RECHECK_FIRST));
    }
}
