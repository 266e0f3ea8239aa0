//! Task dependencies: a task is unblocked exactly once, when all its dependencies have completed.

use agentcoord_core::Error;
use agentcoord_core::ids::Csn;
use agentcoord_core::limits;
use agentcoord_core::task::{
    Claim, CreateTasks, Dependency, DependencyState, NewTask, SettleTask, SnoozeTask, TaskReason, TaskStatus, WakeTask,
};
use agentcoord_core::time::Clock;

use crate::actor::{Scene, TestClient, expect_claimed, expect_waiting};
use crate::assert_err;

fn dependent_task(title: &str, depends_on: &[&str]) -> NewTask {
    let mut task = NewTask::titled(title);
    task.depends_on = depends_on.iter().map(|id| (*id).to_owned()).collect();
    task
}

async fn claim_and_complete(client: &TestClient, key: &str) {
    let claim = expect_claimed(client.claim_id(key).await.expect("pending"));
    client.complete(&claim).await.expect("claimed");
}

/// Creates several copies of the given task, processes any deferred work, and returns their keys.
async fn create_copies(scene: &Scene, client: &TestClient, count: usize, template: &NewTask) -> Vec<String> {
    let mut keys = Vec::new();
    while keys.len() < count {
        let chunk_size = (count - keys.len()).min(limits::CREATE_CHUNK);
        let tasks = (0..chunk_size)
            .map(|_| {
                let mut task = template.clone();
                task.id = NewTask::titled("").id;
                task
            })
            .collect();
        let created = client.run(CreateTasks::new(tasks)).await.expect("accepted");
        keys.extend(created.items.into_iter().map(|item| item.key));
    }

    scene.settle().await;
    keys
}

/// Asserts that no transaction since the given commit changed more records than its limit allows.
async fn assert_bounded(scene: &Scene, since: Csn) {
    // An operation still changes a few records of its own when its transaction is already full.
    let max_images = limits::WORK_PER_STEP + 16;
    for event in scene.events(since).await {
        assert!(
            event.images.len() <= max_images,
            "{} touched {} records",
            event.verb,
            event.images.len()
        );
    }
}

/// Checks that a task is blocked until all its dependencies are completed, and is then handed out once.
pub async fn task_waits_for_its_dependencies(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let one = ada.create_titled("one").await;
    let two = ada.create_titled("two").await;
    let new_task = dependent_task("last", &[&one, &two]).priority(5);
    let last = ada.create(new_task).await;

    let task = scene.task(&last).await;
    assert_eq!(
        (task.status, task.waits_for, task.lost),
        (TaskStatus::Blocked, Some(2), None)
    );
    assert_err!(bob.claim_id(&last).await, Error::WrongState { actual, .. } if actual == "blocked");

    claim_and_complete(&ada, &two).await;
    assert_eq!(scene.task(&last).await.waits_for, Some(1));

    let claim = ada.claim().await;
    assert_eq!(claim.key, one);
    let ticket = expect_waiting(bob.wait_claim(&[]).await);

    let before = scene.csn().await;
    ada.complete(&claim).await.expect("claimed");
    assert_eq!(
        scene.wakeups(before).await,
        [ticket.as_str()],
        "unblocked in the same transaction"
    );

    assert_eq!(expect_claimed(bob.confirm_task(&ticket).await).key, last);

    let listed = scene.detail(&last).await.depends_on;
    let done = |d: &Dependency| d.state == DependencyState::Done && d.status == Some(TaskStatus::Completed);
    assert_eq!(listed.len(), 2);
    assert!(listed.iter().all(done), "{listed:?}");
}

/// Checks that a dependency listed twice counts once, however its ID is written.
pub async fn duplicate_dependency_counts_once(scene: Scene) {
    let ada = scene.agent("ada").await;
    let key = ada.create_titled("one").await;
    let full_id = scene.task(&key).await.record.id;

    let uppercase = full_id.as_str().to_uppercase();
    let last = ada
        .create(dependent_task("last", &[&key, full_id.as_str(), &uppercase, &key]))
        .await;

    assert_eq!(scene.task(&last).await.waits_for, Some(1));
    claim_and_complete(&ada, &key).await;
    assert_eq!(scene.task(&last).await.status, TaskStatus::Pending);
}

/// Checks that a dependency that is already completed does not block a task.
pub async fn completed_dependency_does_not_block(scene: Scene) {
    let ada = scene.agent("ada").await;
    let one = ada.create_titled("one").await;
    let two = ada.create_titled("two").await;
    claim_and_complete(&ada, &one).await;

    let free = ada.create(dependent_task("free", &[&one])).await;
    let bound = ada.create(dependent_task("bound", &[&one, &two])).await;
    assert_eq!(scene.task(&free).await.status, TaskStatus::Pending);
    assert_eq!(scene.task(&bound).await.waits_for, Some(1));
}

/// Checks that a task can only depend on existing tasks, which rules out cycles. A refused request writes nothing.
pub async fn dependencies_must_exist(scene: Scene) {
    let ada = scene.agent("ada").await;
    let before = scene.csn().await;

    assert_err!(
        ada.run(CreateTasks::new(vec![dependent_task("x", &["0123456789"])]))
            .await,
        Error::NotFound { .. }
    );

    let first = NewTask::titled("first");
    let second = NewTask::titled("second");
    let mut itself = first.clone();
    itself.depends_on = vec![first.id.to_string()];
    assert_err!(ada.run(CreateTasks::new(vec![itself])).await, Error::NotFound { .. });

    let mut early = first.clone();
    early.depends_on = vec![second.id.to_string()];
    assert_err!(
        ada.run(CreateTasks::new(vec![early, second.clone()])).await,
        Error::NotFound { .. }
    );
    assert_eq!(scene.csn().await, before);

    let mut late = second;
    late.depends_on = vec![first.id.to_string()];
    let created = ada.run(CreateTasks::new(vec![first, late])).await.expect("accepted");
    assert_eq!(scene.task(&created.items[1].key).await.status, TaskStatus::Blocked);

    claim_and_complete(&ada, &created.items[0].key).await;
    assert_eq!(scene.task(&created.items[1].key).await.status, TaskStatus::Pending);
}

/// Checks that a task stays blocked if a dependency is failed, cancelled or dead, and counts that dependency as lost.
/// Retrying the dependency can unblock it later.
pub async fn dependents_of_a_lost_task_stay_blocked(scene: Scene) {
    let ada = scene.agent("ada").await;
    let fragile = || NewTask::titled("fragile").max_attempts(1);
    let failed = ada.create(fragile()).await;
    let dead = ada.create(fragile()).await;
    let cancelled = ada.create_titled("cancelled").await;
    let last = ada.create(dependent_task("last", &[&failed, &dead, &cancelled])).await;

    ada.fail(&ada.claim().await, "never", false).await.expect("claimed");
    ada.fail(&ada.claim().await, "no luck", true).await.expect("claimed");
    ada.cancel(&cancelled, None).await.expect("pending");

    let task = scene.task(&last).await;
    assert_eq!(
        (task.status, task.waits_for, task.lost),
        (TaskStatus::Blocked, Some(3), Some(3))
    );
    let dependencies = scene.detail(&last).await.depends_on;
    assert!(dependencies.iter().all(|d| d.state == DependencyState::Lost));

    let late = ada.create(dependent_task("late", &[&dead])).await;
    assert_eq!(
        (scene.task(&late).await.status, scene.task(&late).await.lost),
        (TaskStatus::Blocked, Some(1))
    );

    for (index, key) in [&failed, &dead, &cancelled].into_iter().enumerate() {
        ada.redrive(key).await.expect("ended");
        assert_eq!(scene.task(&last).await.lost.unwrap_or(0) as usize, 2 - index);
    }

    for key in [&failed, &dead, &cancelled] {
        assert_eq!(scene.task(&last).await.status, TaskStatus::Blocked);
        claim_and_complete(&ada, key).await;
    }
    for key in [&last, &late] {
        assert_eq!(scene.task(key).await.status, TaskStatus::Pending);
    }
}

/// Checks that a task whose work was done elsewhere can be completed without a claim, even while it's blocked, and that
/// this unblocks its dependents. A claimed task still belongs to its agent.
pub async fn settled_task_unblocks_its_dependents(scene: Scene) {
    let ada = scene.agent("ada").await;
    let grace = scene.human("grace").await;
    let first = ada.create_titled("first").await;
    let second = ada.create(dependent_task("second", &[&first])).await;
    let last = ada.create(dependent_task("last", &[&second])).await;

    let settle = |key: &str| SettleTask {
        key: key.to_owned(),
        note: Some("on paper".to_owned()),
    };

    assert_eq!(
        grace.run(settle(&second)).await.expect("blocked").status,
        TaskStatus::Completed
    );
    let task = scene.task(&second).await;
    assert_eq!((task.note.as_deref(), task.name.as_deref()), (Some("on paper"), None));
    assert!(task.completed_at.is_some());
    assert_eq!(scene.task(&last).await.status, TaskStatus::Pending);

    claim_and_complete(&ada, &first).await;
    assert_eq!(scene.task(&second).await.status, TaskStatus::Completed);
    assert_err!(ada.run(settle(&second)).await, Error::WrongState { .. });

    expect_claimed(ada.claim_id(&last).await.expect("pending"));
    assert_err!(grace.run(settle(&last)).await, Error::WrongState { actual, .. } if actual == "claimed");
}

/// Checks that waking ends a snooze, and does nothing to a task in any other state.
pub async fn a_woken_task_can_be_claimed_at_once(scene: Scene) {
    let ada = scene.agent("ada").await;
    let key = ada.create_titled("first").await;
    let wake = || WakeTask { key: key.clone() };
    assert_err!(ada.run(wake()).await, Error::WrongState { .. });

    expect_claimed(ada.claim_id(&key).await.expect("pending"));
    let snooze = SnoozeTask {
        key: key.clone(),
        token: scene.task(&key).await.token.expect("claimed"),
        delay: 3_600_000,
        reason: None,
        task_reason: TaskReason::Plain,
    };
    ada.run(snooze).await.expect("claimed");

    assert_eq!(ada.run(wake()).await.expect("scheduled").status, TaskStatus::Pending);
    expect_claimed(ada.claim_id(&key).await.expect("pending"));
}

/// Checks that a cancelled dependent stays cancelled until it's retried, even after its dependencies complete.
pub async fn a_cancelled_dependent_stays_cancelled(scene: Scene) {
    let ada = scene.agent("ada").await;
    let one = ada.create_titled("one").await;
    let two = ada.create_titled("two").await;
    let last = ada.create(dependent_task("last", &[&one, &two])).await;

    ada.cancel(&last, None).await.expect("blocked");
    claim_and_complete(&ada, &one).await;
    assert_eq!(ada.redrive(&last).await.expect("cancelled").status, TaskStatus::Blocked);

    ada.cancel(&last, None).await.expect("blocked");
    claim_and_complete(&ada, &two).await;
    assert_eq!(scene.task(&last).await.status, TaskStatus::Cancelled);
    assert_eq!(ada.redrive(&last).await.expect("cancelled").status, TaskStatus::Pending);
}

/// Checks that a task that's unblocked before its start time stays scheduled until then.
pub async fn unblocked_task_waits_for_its_start_time(scene: Scene) {
    let ada = scene.agent("ada").await;
    let one = ada.create_titled("one").await;
    let index = scene.clock().read().wall + 10_000;
    let mut new_task = dependent_task("last", &[&one]);
    new_task.not_before = Some(index);
    let last = ada.create(new_task).await;

    assert_eq!(scene.task(&last).await.status, TaskStatus::Blocked);

    claim_and_complete(&ada, &one).await;
    assert_eq!(scene.task(&last).await.status, TaskStatus::Scheduled);

    scene.advance(10_000).await;
    assert_eq!(ada.claim().await.key, last);
}

/// Checks that a task's many dependents are unblocked in bounded transactions, each exactly once.
pub async fn dependents_are_unblocked_in_bounded_transactions(scene: Scene) {
    let ada = scene.agent("ada").await;
    let hub = ada.create_titled("hub").await;
    let keys = create_copies(&scene, &ada, 300, &dependent_task("spoke", &[&hub])).await;
    let claim = ada.claim().await;

    let before = scene.csn().await;
    ada.complete(&claim).await.expect("claimed");
    let unblocked = scene.store().now().await.expect("readable").0.pending;
    assert!(
        (1..300).contains(&unblocked),
        "{unblocked} were unblocked in the same transaction"
    );

    scene.settle().await;
    assert_bounded(&scene, before).await;
    let counts = scene.store().now().await.expect("readable").0;
    assert_eq!((counts.pending, counts.blocked, counts.dependencies), (300, 0, 0));

    let mut order = Vec::new();
    while let Claim::Claimed(claim) = ada.try_claim(&[]).await {
        order.push(claim.key);
    }
    assert_eq!(order, keys, "oldest first");
}

/// Checks that a task can have as many dependencies as a single request allows.
pub async fn task_waits_for_many_dependencies(scene: Scene) {
    let ada = scene.agent("ada").await;
    let parts = create_copies(&scene, &ada, limits::DEPENDENCIES, &NewTask::titled("part")).await;
    let mut new_task = NewTask::titled("whole");
    new_task.depends_on = parts.clone();
    let whole = ada.create(new_task).await;

    for part in &parts {
        assert_eq!(scene.task(&whole).await.status, TaskStatus::Blocked);
        claim_and_complete(&ada, part).await;
    }

    assert_eq!(scene.task(&whole).await.status, TaskStatus::Pending);
    assert_eq!(scene.detail(&whole).await.depends_on.len(), limits::DEPENDENCIES);
}

/// Checks that dependents end up consistent when a task changes state faster than they can all be updated.
pub async fn dependents_follow_a_task_that_changes_quickly(scene: Scene) {
    let ada = scene.agent("ada").await;
    let hub = ada.create_titled("hub").await;
    let keys = create_copies(&scene, &ada, 200, &dependent_task("spoke", &[&hub])).await;
    let lost = async || {
        let mut lost = 0;
        for key in &keys {
            lost += scene.task(key).await.lost.unwrap_or(0);
        }
        lost
    };

    ada.cancel(&hub, None).await.expect("pending");
    assert!((1..200).contains(&lost().await), "the others are updated later");

    ada.redrive(&hub).await.expect("cancelled");
    ada.cancel(&hub, None).await.expect("pending");
    scene.settle().await;
    assert_eq!(lost().await, 200);

    ada.redrive(&hub).await.expect("cancelled");
    claim_and_complete(&ada, &hub).await;
    scene.settle().await;
    assert_eq!(lost().await, 0);
    assert_eq!(scene.store().now().await.expect("readable").0.pending, 200);
}

/// Checks that dependencies aren't sorted by ID or by age, and that a merged request replaces their order.
pub async fn dependencies_keep_the_order_they_were_named_in(scene: Scene) {
    let ada = scene.agent("ada").await;
    let keys = ada.create_copies(NewTask::titled("a part"), 6).await;
    let join = |key: &str, order: &[usize]| {
        let task = NewTask::titled("join").key(key);
        order
            .iter()
            .fold(task, |task, place| task.depends_on(keys[*place].as_str()))
    };
    let read_order = async |key: &str| {
        let dependencies = scene.detail(key).await.depends_on.into_iter();
        Vec::from_iter(dependencies.filter_map(|dependency| keys.iter().position(|key| *key == dependency.key)))
    };

    let key = ada.create(join("once", &[4, 0, 5, 0, 2, 1, 3])).await;
    assert_eq!(read_order(&key).await, [4, 0, 5, 2, 1, 3]);
    assert_eq!(ada.create(join("once", &[0, 1, 2, 3, 4, 5])).await, key);
    assert_eq!(read_order(&key).await, [4, 0, 5, 2, 1, 3]);

    let key = ada.create(join("again", &[0, 1, 2]).queue_rerun()).await;
    assert_eq!(ada.create(join("again", &[2, 0, 1]).queue_rerun()).await, key);
    assert_eq!(read_order(&key).await, [2, 0, 1]);
}
