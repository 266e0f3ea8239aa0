//! Groups: only so many of their tasks are ready or running at once.

use agentcoord_core::task::{CreateTasks, EditTask, Hold, NewTask, SettleTask, TaskFilter, TaskStatus, WaitCause};
use agentcoord_core::workflow::StepKind;
use agentcoord_core::{Error, limits};

use crate::actor::{Scene, assert_invalid, assert_refused, expect_claimed, expect_waiting, strings};
use crate::assert_err;

fn message() -> NewTask {
    NewTask::titled("Reply").group("chat")
}

fn page(priority: u8, limit: u32) -> NewTask {
    NewTask::titled("Index")
        .priority(priority)
        .group("acme")
        .group_limit(limit)
}

/// Checks that nothing overtakes the first task of a group with a limit of 1.
pub async fn a_group_runs_in_order_through_retries_waits_and_crashes(scene: Scene) {
    let ada = scene.agent("ada").await;
    let mut keys = ada.create_copies(message(), 2).await;
    keys.push(ada.create(NewTask::titled("Urgent").priority(5).group("chat")).await);
    let nested = ada.create_copies(NewTask::titled("Reply").group("chat/1"), 2).await;
    assert_err!(ada.claim_id(&keys[1]).await, Error::WrongState { actual, .. } if actual == Hold::Group.note());

    ada.fail(&ada.claim().await, "timed out", true).await.expect("claimed");
    assert_eq!(ada.drain().await, nested);

    scene.advance(2 * limits::BACKOFF_FIRST).await;
    let request = ada.start_run(&keys[0]).await.wait_for_approval("send").await;
    assert!(ada.drain().await.is_empty());
    scene.human("eve").await.approve(&request).await.expect("pending");

    assert_eq!(ada.claim().await.key, keys[0]);
    scene.expire_sessions().await;
    assert_eq!(scene.agent("bob").await.drain().await, keys);
    assert_eq!(scene.store().group("chat").await.expect("readable"), None);
}

/// Checks that failing, cancelling and settling all make way, and that a retried task returns to its old position.
pub async fn a_group_continues_however_a_task_ends(scene: Scene) {
    let ada = scene.agent("ada").await;
    let keys = ada.create_copies(message(), 7).await;
    let first = ada.claim().await;
    let ticket = expect_waiting(ada.wait_claim(&[]).await);

    ada.fail(&first, "no luck", false).await.expect("claimed");
    assert_eq!(expect_claimed(ada.confirm_task(&ticket).await).key, keys[1]);

    ada.cancel(&keys[2], None).await.expect("in line");
    ada.cancel(&keys[1], None).await.expect("claimed");
    for key in [&keys[4], &keys[3]] {
        ada.run(SettleTask {
            key: key.clone(),
            note: None,
        })
        .await
        .expect("unclaimed");
        assert_eq!(scene.task(key).await.note, None);
    }

    assert_eq!(ada.redrive(&keys[0]).await.expect("failed").status, TaskStatus::Blocked);
    assert_eq!(ada.drain().await, [5, 0, 6].map(|n| keys[n].clone()));
}

/// Checks that a newcomer only waits for the tasks that a backlog has in the queue.
pub async fn groups_take_turns(scene: Scene) {
    let ada = scene.agent("ada").await;
    let large = ada.create_copies(page(3, 2), 5).await;
    let small = ada.create_copies(message(), 2).await;

    let expected = [
        &large[0], &large[1], &small[0], &large[2], &large[3], &small[1], &large[4],
    ];
    assert_eq!(ada.drain().await, expected.map(String::clone));
    assert!(
        scene.task(&large[4]).await.seq < scene.task(&small[0]).await.seq,
        "finished tasks are in creation order"
    );
}

/// Checks that a task that backs off makes way, and later returns ahead of younger tasks.
pub async fn a_waiting_task_frees_its_place_in_a_larger_group(scene: Scene) {
    let ada = scene.agent("ada").await;
    let mut keys = ada.create_copies(page(3, 2), 3).await;
    keys.push(ada.create(page(5, 2)).await);

    ada.fail(&ada.claim().await, "timed out", true).await.expect("claimed");
    assert_eq!(scene.status(&keys[3]).await, TaskStatus::Pending);

    scene.advance(2 * limits::BACKOFF_FIRST).await;
    scene.settle().await;
    assert_eq!(scene.task(&keys[0]).await.facts().hold(), Some(Hold::Group));
    assert_eq!(ada.drain().await, [3, 1, 0, 2].map(|n| keys[n].clone()));
}

/// Checks that a higher limit admits more tasks than fit in a transaction, and that a lower one stops admitting.
pub async fn the_newest_tasks_limit_applies(scene: Scene) {
    let ada = scene.agent("ada").await;
    let keys = ada.create_copies(page(3, 2), 100).await;

    ada.create(page(3, 90)).await;
    assert!(scene.count_with_status(&keys, TaskStatus::Pending).await < 90);
    scene.settle().await;
    assert_eq!(scene.count_with_status(&keys[..90], TaskStatus::Pending).await, 90);

    ada.create(page(3, 2)).await;
    ada.complete(&ada.claim().await).await.expect("claimed");
    assert_eq!(scene.count_with_status(&keys, TaskStatus::Pending).await, 89);
}

/// Checks that a task doesn't hold up its group while it waits for a dependency.
pub async fn a_task_joins_its_group_once_it_could_run(scene: Scene) {
    let ada = scene.agent("ada").await;
    let dependency = ada.start_workflow().await;
    let dependent = ada
        .create(NewTask::titled("Reply").depends_on(dependency.key()).group("chat"))
        .await;
    let later = ada.create_copies(message(), 2).await;

    dependency.complete().await;
    assert_eq!(ada.drain().await, [&later[0], &dependent, &later[1]].map(String::clone));
}

/// Checks that new tags don't replace the group, and that a new priority moves the task in its line.
pub async fn an_edit_keeps_a_task_in_its_group(scene: Scene) {
    let ada = scene.agent("ada").await;
    let keys = ada.create_copies(page(3, 2), 4).await;

    let edit = EditTask::new(scene.task(&keys[3]).await.record.id);
    ada.run(edit.priority(5).tags(strings(&["web"])))
        .await
        .expect("it exists");

    let edited = scene.task(&keys[3]).await;
    assert_eq!(
        (edited.facts().group(), edited.tags.clone()),
        (Some("acme"), strings(&["web"]))
    );
    assert_eq!(ada.drain().await, [0, 3, 1, 2].map(|n| keys[n].clone()));
}

/// Checks that a deploy can change a limit without invalidating keys.
pub async fn an_idempotency_key_covers_the_group_but_not_its_limit(scene: Scene) {
    let ada = scene.agent("ada").await;
    let task = |group: &str| NewTask::titled("Index").key("page 1").group(group);

    assert_eq!(
        ada.create(task("acme")).await,
        ada.create(task("acme").group_limit(8)).await
    );
    assert_refused(ada.run(CreateTasks::new(vec![task("other")])).await, "key_reused");
}

/// Checks the name and the limit.
pub async fn a_bad_group_is_refused(scene: Scene) {
    let ada = scene.agent("ada").await;
    let longest = "x".repeat(limits::GROUP_NAME_BYTES);
    ada.create(NewTask::titled("Index").group(&longest)).await;

    for (task, field) in [
        (NewTask::titled("Index").group(""), "group"),
        (NewTask::titled("Index").group(" acme"), "group"),
        (NewTask::titled("Index").group(longest + "x"), "group"),
        (page(3, 0), "group_limit"),
        (page(3, limits::GROUP_LIMIT + 1), "group_limit"),
        (NewTask::from("Index").group_limit(8), "group_limit"),
    ] {
        assert_invalid(ada.run(CreateTasks::new(vec![task])).await, field);
    }
}

/// Checks that a subtask in line isn't mistaken for one that can never run.
pub async fn a_parent_waits_for_subtasks_that_wait_their_turn(scene: Scene) {
    let ada = scene.agent("ada").await;
    let parent = ada.start_workflow().await;
    let mut expected = vec![ada.create(message()).await];

    parent.start_wait(StepKind::Subtasks { count: 0 }, "parts", None).await;
    let tasks = CreateTasks::new(vec![message(), message()]);
    let spawn = parent.spawn_request("parts", None, Vec::new()).with_tasks(tasks);
    expected.extend(
        ada.run(spawn)
            .await
            .expect("claimed")
            .items
            .into_iter()
            .map(|task| task.key),
    );
    assert_eq!(scene.count_with_status(&expected, TaskStatus::Blocked).await, 2);
    assert_eq!(
        parent.park("parts", WaitCause::Subtasks(2)).await,
        TaskStatus::Scheduled
    );

    expected.push(parent.key().to_owned());
    assert_eq!(ada.drain().await, expected);
}

/// Checks that a group's listing has the same tasks and the same order as any other, page by page.
pub async fn a_groups_listing_has_its_tasks_wherever_they_are(scene: Scene) {
    let ada = scene.agent("ada").await;
    let keys = ada.create_copies(page(3, 2), 8).await;
    ada.create(page(5, 2)).await;
    ada.create(
        NewTask::titled("Later")
            .depends_on(&keys[7])
            .group("acme")
            .group_limit(2),
    )
    .await;
    ada.complete(&ada.claim().await).await.expect("claimed");
    ada.fail(&ada.claim().await, "for good", false).await.expect("claimed");
    ada.fail(&ada.claim().await, "for now", true).await.expect("claimed");
    ada.cancel(&keys[6], None).await.expect("in line");
    ada.claim().await;
    ada.create_copies(NewTask::titled("Index").group("acme/2"), 3).await;

    let list = async |tags: &[&str], statuses: &[TaskStatus]| {
        let mut filter = TaskFilter {
            tags: strings(tags),
            statuses: statuses.to_vec(),
            limit: 3,
            ..TaskFilter::default()
        };
        let mut listed = Vec::new();
        loop {
            let page = scene.store().tasks().list(&filter).await.expect("readable");
            assert_eq!(
                page.cursor.is_some(),
                page.items.len() == filter.limit,
                "a full page has a cursor"
            );
            listed.extend(page.items.into_iter().map(|task| task.key));
            filter.cursor = page.cursor;
            if filter.cursor.is_none() {
                return listed;
            }
        }
    };

    assert_eq!(list(&["in-group:acme"], &[]).await.len(), 10);
    for statuses in [
        &[][..],
        &[TaskStatus::Completed, TaskStatus::Failed, TaskStatus::Cancelled],
        &[TaskStatus::Blocked],
        &[TaskStatus::Failed, TaskStatus::Pending],
    ] {
        // With a second tag, the listing goes through every task.
        let expected = list(&["in-group:acme", "unused"], statuses).await;
        assert_eq!(list(&["in-group:acme"], statuses).await, expected);
    }
}

/// Checks that a task with a limit of 1 shares its group with no other, whichever came first.
pub async fn a_task_with_a_limit_of_one_runs_alone(scene: Scene) {
    let ada = scene.agent("ada").await;
    let payment = || NewTask::titled("Pay").group("acme");
    let mut keys = ada.create_copies(page(3, 8), 2).await;
    keys.extend(ada.create_copies(payment(), 2).await);
    keys.extend(ada.create_copies(page(3, 8), 2).await);

    for turn in [&keys[..2], &keys[2..3], &keys[3..4], &keys[4..]] {
        assert_eq!(scene.count_with_status(&keys, TaskStatus::Pending).await, turn.len());
        for (finished, key) in turn.iter().enumerate() {
            assert_eq!(
                scene.count_with_status(&keys, TaskStatus::Pending).await,
                turn.len() - finished
            );
            let claim = ada.claim().await;
            assert_eq!(claim.key, *key);
            ada.complete(&claim).await.expect("claimed");
        }
    }
}
