//! Cancelling more tasks than fit in one transaction, while workers keep asking for them.

use agentcoord_core::task::{CancelTasks, Claim, CreateTasks, NewTask, PauseTasks, TaskScope, TaskStatus};
use agentcoord_core::workflow::StepKind;
use agentcoord_core::{Error, limits};

use crate::actor::{Scene, TestClient, assert_invalid, expect_claimed, expect_waiting, numbered_tasks};
use crate::assert_err;

/// Enough to keep several transactions busy.
const MANY: usize = 5 * limits::WORK_PER_STEP;

fn email() -> NewTask {
    NewTask::titled("Send").group("acme").group_limit(4)
}

/// Keeps claiming until the cancellations are done, and checks that they cover all of `keys` and that none has run.
async fn assert_none_starts(scene: &Scene, worker: &TestClient, keys: &[String]) {
    assert!(scene.store().has_overdue_work().await.expect("readable"));
    while scene.store().has_overdue_work().await.expect("readable") {
        assert!(matches!(worker.try_claim(&[]).await, Claim::Nothing { .. }));
    }

    for task in scene.store().task_records(keys).await.expect("readable") {
        let task = task.expect("not pruned");
        assert_eq!((task.status, task.attempt, task.name), (TaskStatus::Cancelled, 0, None));
    }
}

/// Checks a group, whose places pass down its line, and tasks that are all ready.
pub async fn tasks_that_are_being_cancelled_never_start(scene: Scene) {
    let ada = scene.agent("ada").await;
    for task in [email(), "Send".into()] {
        let keys = ada.create_copies(task, MANY).await;
        let running = ada.claim().await;

        let request = CancelTasks::new(keys.clone(), Some("unsubscribed".to_owned()));
        ada.run(request).await.expect("valid");
        assert_err!(ada.claim_id(&keys[MANY - 1]).await, Error::WrongState { .. });
        assert_none_starts(&scene, &ada, &keys[1..]).await;

        assert_err!(ada.complete(&running).await, Error::Stale { .. });
        let error = scene.task(&keys[MANY - 1]).await.record.error;
        assert_eq!(error.as_deref(), Some("cancelled by agent:ada: unsubscribed"));
    }
}

/// Checks idle workers. One is offered a task that's cancelled at once, and another a task at the end of the list.
pub async fn an_offer_of_a_task_that_is_being_cancelled_lapses(scene: Scene) {
    let ada = scene.agent("ada").await;
    let mut keys = ada.create_copies(email(), MANY).await;
    let mut tickets = Vec::new();
    for _ in 0..4 {
        ada.claim().await;
    }
    for _ in 0..2 {
        tickets.push(expect_waiting(ada.wait_claim(&[]).await));
    }

    let first_in_line = keys.remove(4);
    keys.push(first_in_line);
    ada.run(CancelTasks::new(keys.clone(), None)).await.expect("valid");

    assert!(matches!(ada.confirm_task(&tickets[0]).await, Claim::Lapsed { .. }));
    assert!(!matches!(ada.confirm_task(&tickets[1]).await, Claim::Claimed(_)));
    assert_none_starts(&scene, &ada, &keys[4..]).await;
}

/// Checks a finished task on the list, one in the same group that isn't on it, and a pause of that group.
pub async fn cancelling_many_tasks_leaves_other_tasks_and_pauses_alone(scene: Scene) {
    let ada = scene.agent("ada").await;
    let keys = ada.create_copies(email(), MANY).await;
    ada.complete(&ada.claim().await).await.expect("claimed");
    let other = ada.create_titled("Unrelated").await;
    let later = ada.create(email()).await;
    let pause = PauseTasks::new(&TaskScope::group("acme"), None).expect("valid");
    ada.run(pause).await.expect("valid");

    ada.run(CancelTasks::new(keys.clone(), None)).await.expect("valid");
    assert_eq!(expect_claimed(ada.try_claim(&[]).await).key, other);
    assert_none_starts(&scene, &ada, &keys[1..]).await;

    assert_eq!(scene.status(&keys[0]).await, TaskStatus::Completed);
    assert_eq!(scene.status(&later).await, TaskStatus::Blocked);
    assert_eq!(scene.store().pauses().await.expect("readable").len(), 1);
    assert_invalid(ada.run(CancelTasks::new(Vec::new(), None)).await, "keys");
}

/// Checks subtasks in a group, and the subtasks of one that's at the end of the list.
pub async fn subtasks_of_a_cancelled_task_never_start(scene: Scene) {
    let ada = scene.agent("ada").await;
    let parent = ada.start_workflow().await;
    parent.start_wait(StepKind::Subtasks { count: 0 }, "emails", None).await;

    let mut keys = Vec::new();
    for batch in CreateTasks::split((0..MANY).map(|_| email().with_new_id()).collect()) {
        let spawn = parent
            .spawn_request("emails", keys.last(), Vec::new())
            .with_tasks(batch);
        let created = ada.run(spawn).await.expect("claimed");
        keys.extend(created.items.into_iter().map(|task| task.key));
    }
    let last = parent.spawn("report", numbered_tasks(1)).await;
    keys.extend(ada.start_run(&last[0]).await.spawn("parts", numbered_tasks(1)).await);

    ada.cancel(parent.key(), None).await.expect("claimed");
    assert_none_starts(&scene, &ada, &keys).await;
}
