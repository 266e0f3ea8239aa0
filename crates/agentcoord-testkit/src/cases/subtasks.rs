//! Subtasks: how they're created and retried, when they wake their parent, and how they're cancelled with it.

use agentcoord_core::approval::ApprovalStatus;
use agentcoord_core::task::{CompleteTask, EndTask, NewTask, SettleTask, TaskStatus, TurnTasks};
use agentcoord_core::workflow::SpawnSubtasks;
use agentcoord_core::{Error, limits};

use crate::actor::{Scene, assert_invalid, numbered_tasks};
use crate::assert_err;

/// Checks that a step lists its subtasks across batches, and refuses a batch that doesn't follow the last one.
pub async fn subtasks_are_added_to_their_step_in_order(scene: Scene) {
    let ada = scene.agent("ada").await;
    let run = ada.start_workflow().await;
    let parts = run.spawn("parts", numbered_tasks(limits::CREATE_CHUNK + 1)).await;

    for (name, after) in [("parts", None), ("parts", parts.first()), ("unsaved", None)] {
        let batch = run.spawn_request(name, after, numbered_tasks(1));
        assert_err!(ada.run(batch).await, Error::WrongState { .. });
    }
    let keyed = NewTask::titled("keyed").key("mine");
    assert_invalid(
        ada.run(run.spawn_request("parts", parts.last(), vec![keyed])).await,
        "key",
    );

    assert_eq!(run.steps().await[0].targets, parts);
    let last = scene.task(&parts[limits::CREATE_CHUNK]).await.record;
    assert_eq!(last.title, format!("part {}", limits::CREATE_CHUNK));
    let origin = last.facts().origin().expect("a subtask");
    assert_eq!((origin.task, origin.step), (run.key(), "parts"));
}

/// Checks that a retry skips completed and running subtasks, and any that belong to other steps and tasks.
pub async fn a_task_only_retries_its_own_failed_subtasks(scene: Scene) {
    let ada = scene.agent("ada").await;
    let run = ada.start_workflow().await;
    let parts = run.spawn("parts", numbered_tasks(4)).await;
    ada.start_run(&parts[0]).await.fail().await;
    ada.cancel(&parts[1], None).await.expect("pending");
    ada.start_run(&parts[2]).await.complete().await;
    ada.start_run(&parts[3]).await;

    let mut others = run.spawn("other parts", numbered_tasks(1)).await;
    others.extend(ada.start_workflow().await.spawn("parts", numbered_tasks(1)).await);
    for key in &others {
        ada.start_run(key).await.fail().await;
    }

    let request = SpawnSubtasks {
        retry: [parts.clone(), others.clone()].concat(),
        ..run.spawn_request("parts", parts.last(), Vec::new())
    };
    ada.run(request).await.expect("claimed");

    assert_eq!(scene.count_with_status(&parts[..2], TaskStatus::Pending).await, 2);
    assert_eq!(scene.status(&parts[2]).await, TaskStatus::Completed);
    assert_eq!(scene.status(&parts[3]).await, TaskStatus::Claimed);
    assert_eq!(scene.count_with_status(&others, TaskStatus::Failed).await, 2);
}

/// Checks each way in which a subtask can finish. An attempt that will be retried isn't one.
pub async fn the_last_subtask_wakes_its_parent(scene: Scene) {
    let ada = scene.agent("ada").await;
    for ending in ["complete", "turn", "fail", "cancel"] {
        let run = ada.start_workflow().await;
        let parts = run.wait_for_subtasks("parts", numbered_tasks(3)).await;
        ada.start_run(&parts[2]).await.complete().await;
        ada.start_run(&parts[0]).await.fail().await;
        let attempt = ada.start_run(&parts[1]).await;
        ada.fail(&attempt.claim, "try again", true).await.expect("claimed");

        scene.advance(2 * limits::BACKOFF_FIRST).await;
        let last = ada.start_run(&parts[1]).await;
        assert_eq!(scene.status(run.key()).await, TaskStatus::Scheduled);

        match ending {
            "complete" => last.complete().await,
            "fail" => last.fail().await,
            "cancel" => drop(ada.cancel(last.key(), None).await.expect("claimed")),
            _ => {
                let end = CompleteTask::new(last.claim.key, last.id, last.claim.token, None);
                let ends = vec![EndTask::Complete(end)];
                ada.run(TurnTasks::new(ends, None)).await.expect("claimed");
            }
        }
        assert_eq!(scene.status(run.key()).await, TaskStatus::Pending, "{ending}");
    }
}

/// Checks a chain of subtasks behind a task that fails. If other tasks lie in between, it takes a recheck to notice.
pub async fn subtasks_that_can_never_run_end_the_wait(scene: Scene) {
    let ada = scene.agent("ada").await;
    let outside = ada.create_titled("outside").await;
    let between = ada
        .create(NewTask::titled("between").depends_on(outside.as_str()))
        .await;

    let first = NewTask::titled("first").depends_on(outside.as_str());
    let second = NewTask::titled("second").depends_on(first.id.as_str());
    let third = NewTask::titled("third").depends_on(second.id.as_str());
    let near = ada.start_workflow().await;
    near.wait_for_subtasks("parts", vec![first, second, third]).await;
    let far = ada.start_workflow().await;
    far.wait_for_subtasks("parts", vec![NewTask::titled("far").depends_on(between.as_str())])
        .await;

    ada.start_run(&outside).await.fail().await;
    assert_eq!(scene.status(near.key()).await, TaskStatus::Pending);

    scene.advance(limits::RECHECK_FIRST).await;
    scene.settle().await;
    assert_eq!(scene.status(far.key()).await, TaskStatus::Pending);
}

/// Checks a fan-out whose first subtask finishes last, which leaves more to examine than one transaction can read.
pub async fn a_large_fan_out_wakes_its_parent_without_a_recheck(scene: Scene) {
    let ada = scene.agent("ada").await;
    let run = ada.start_workflow().await;
    let parts = run
        .wait_for_subtasks("parts", numbered_tasks(limits::WAIT_READS + 10))
        .await;
    for key in &parts[1..] {
        ada.cancel(key, None).await.expect("pending");
    }
    assert_eq!(scene.status(run.key()).await, TaskStatus::Scheduled);

    ada.start_run(&parts[0]).await.complete().await;
    scene.advance(1).await;
    scene.settle().await;
    assert_eq!(scene.status(run.key()).await, TaskStatus::Pending);
}

/// Checks that a failed subtask counts as unfinished again once someone has retried it.
pub async fn a_parent_waits_for_a_subtask_that_is_retried_by_hand(scene: Scene) {
    let ada = scene.agent("ada").await;
    let run = ada.start_workflow().await;
    let parts = run.wait_for_subtasks("parts", numbered_tasks(2)).await;

    ada.start_run(&parts[0]).await.fail().await;
    ada.redrive(&parts[0]).await.expect("failed");
    ada.start_run(&parts[1]).await.complete().await;
    assert_eq!(scene.status(run.key()).await, TaskStatus::Scheduled);

    ada.start_run(&parts[0]).await.complete().await;
    assert_eq!(scene.status(run.key()).await, TaskStatus::Pending);
}

/// Checks that a blocked subtask counts as unfinished again once its failed dependency has been retried.
pub async fn a_parent_waits_for_a_subtask_whose_dependency_is_retried(scene: Scene) {
    let ada = scene.agent("ada").await;
    let outside = ada.create_titled("outside").await;
    let run = ada.start_workflow().await;
    let tasks = vec![
        NewTask::titled("blocked").depends_on(outside.as_str()),
        NewTask::titled("free"),
    ];
    let parts = run.wait_for_subtasks("parts", tasks).await;

    ada.start_run(&outside).await.fail().await;
    ada.redrive(&outside).await.expect("failed");
    ada.start_run(&parts[1]).await.complete().await;
    ada.start_run(&outside).await.complete().await;
    assert_eq!(scene.status(run.key()).await, TaskStatus::Scheduled);

    ada.start_run(&parts[0]).await.complete().await;
    assert_eq!(scene.status(run.key()).await, TaskStatus::Pending);
}

/// Checks that nested waits end one level at a time.
pub async fn a_nested_subtask_only_wakes_its_own_parent(scene: Scene) {
    let ada = scene.agent("ada").await;
    let run = ada.start_workflow().await;
    let children = run.wait_for_subtasks("parts", numbered_tasks(1)).await;
    let child = ada.start_run(&children[0]).await;
    let grandchildren = child.wait_for_subtasks("parts", numbered_tasks(1)).await;

    ada.start_run(&grandchildren[0]).await.complete().await;
    assert_eq!(scene.status(run.key()).await, TaskStatus::Scheduled);

    ada.start_run(child.key()).await.complete().await;
    assert_eq!(scene.status(run.key()).await, TaskStatus::Pending);
}

/// Checks two levels of subtasks, each with more than one transaction can cancel. Finished ones keep their outcomes.
pub async fn cancelling_a_task_cancels_its_request_and_subtasks(scene: Scene) {
    let count = crate::size::pick(2 * limits::WORK_PER_STEP, 2 * limits::WAIT_READS);
    let ada = scene.agent("ada").await;
    let run = ada.start_workflow().await;
    let parts = run.spawn("parts", numbered_tasks(count)).await;
    let approval = run.wait_for_approval("publish").await;

    ada.start_run(&parts[0]).await.complete().await;
    ada.start_run(&parts[1]).await.fail().await;
    let running = ada.start_run(&parts[2]).await;
    let nested = ada
        .start_run(&parts[3])
        .await
        .wait_for_subtasks("parts", numbered_tasks(count))
        .await;
    let nested_approval = ada
        .start_run(&nested[count - 1])
        .await
        .wait_for_approval("publish")
        .await;

    ada.cancel(run.key(), None).await.expect("waiting");
    assert_eq!(scene.approval_status(&approval).await, ApprovalStatus::Cancelled);
    assert!(scene.count_with_status(&parts, TaskStatus::Cancelled).await <= limits::WORK_PER_STEP);
    assert!(scene.store().has_overdue_work().await.expect("readable"));

    scene.settle().await;
    assert!(!scene.store().has_overdue_work().await.expect("readable"));
    assert_eq!(scene.count_with_status(&parts[..2], TaskStatus::Cancelled).await, 0);
    assert_eq!(scene.count_with_status(&parts, TaskStatus::Cancelled).await, count - 2);
    assert_eq!(scene.count_with_status(&nested, TaskStatus::Cancelled).await, count);
    assert_eq!(scene.approval_status(&nested_approval).await, ApprovalStatus::Cancelled);
    assert_err!(ada.complete(&running.claim).await, Error::Stale { .. });

    let parent = scene.task(run.key()).await.record;
    assert_eq!((parent.status, parent.note), (TaskStatus::Cancelled, None));
}

/// Checks that a task that's retried in the middle of its cancellation keeps the subtasks that are left.
pub async fn retrying_a_task_stops_the_cancellation_of_its_subtasks(scene: Scene) {
    let ada = scene.agent("ada").await;
    let run = ada.start_workflow().await;
    let parts = run
        .wait_for_subtasks("parts", numbered_tasks(3 * limits::WORK_PER_STEP))
        .await;

    ada.cancel(run.key(), None).await.expect("waiting");
    ada.redrive(run.key()).await.expect("cancelled");
    let left = scene.count_with_status(&parts, TaskStatus::Pending).await;
    assert!(left > 0);

    scene.settle().await;
    assert_eq!(scene.count_with_status(&parts, TaskStatus::Pending).await, left);
}

/// Checks that a task that's completed by hand leaves no work or request behind.
pub async fn settling_a_waiting_task_cancels_what_it_has_started(scene: Scene) {
    let ada = scene.agent("ada").await;
    let run = ada.start_workflow().await;
    let parts = run.spawn("parts", numbered_tasks(1)).await;
    let approval = run.wait_for_approval("publish").await;

    let key = run.key().to_owned();
    ada.run(SettleTask { key, note: None }).await.expect("waiting");

    assert_eq!(scene.status(run.key()).await, TaskStatus::Completed);
    assert_eq!(scene.status(&parts[0]).await, TaskStatus::Cancelled);
    assert_eq!(scene.approval_status(&approval).await, ApprovalStatus::Cancelled);
}

/// Checks a task, a subtask and a merged rerun, on a backend whose clock has nothing to do with this process's.
pub async fn a_delay_counts_on_the_backends_clock(scene: Scene) {
    let ada = scene.agent("ada").await;
    let parent = ada.start_workflow().await;
    let delayed = |seconds| NewTask::titled("Send").delay(std::time::Duration::from_secs(seconds));
    ada.create(delayed(900).key("send").queue_rerun()).await;

    let mut keys = parent.spawn("sends", vec![delayed(300)]).await;
    keys.push(ada.create(delayed(300)).await);
    keys.push(ada.create(delayed(300).key("send").queue_rerun()).await);
    for key in keys {
        let task = scene.task(&key).await;
        assert_eq!(task.status, TaskStatus::Scheduled);
        assert_eq!(task.not_before, Some(task.created_at + 300_000));
    }
}
