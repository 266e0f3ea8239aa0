//! Tasks that wait for a person after a replay's refusal, so that no cleanup runs.

use agentcoord_core::limits;
use agentcoord_core::task::{Claim, NewTask, TaskStatus};
use agentcoord_core::workflow::StepKind;

use crate::actor::{Scene, TestClient, expect_claimed};

const TAG: &str = "order.cleanup";

fn order() -> NewTask {
    NewTask::titled("Order").cleanup(TAG)
}

async fn has_no_cleanup(agent: &TestClient) -> bool {
    matches!(agent.try_claim(&[TAG]).await, Claim::Nothing { .. })
}

async fn list_parked(scene: &Scene) -> Vec<String> {
    let parked = scene.store().parked_tasks().await.expect("readable");
    parked.into_iter().map(|task| task.id).collect()
}

/// Checks each way out, and that a task without a cleanup simply fails.
pub async fn a_refusal_parks_the_task_instead_of_cleaning_up(scene: Scene) {
    let ada = scene.agent("ada").await;
    assert_eq!(ada.start_workflow().await.refuse("pay").await, TaskStatus::Failed);

    let key = ada.create(order()).await;
    let run = ada.start_run(&key).await;
    run.save("charge", "1").await;
    assert_eq!(run.refuse("pay").await, TaskStatus::Blocked);

    scene.advance(limits::KEY_TTL).await;
    let bob = scene.agent("bob").await;
    assert!(has_no_cleanup(&bob).await && bob.drain().await.is_empty());
    assert_eq!(list_parked(&scene).await, [key.as_str()]);

    for (resumes, accepted) in [(true, Some("pay")), (false, None)] {
        let retried = if resumes {
            bob.resume(&key).await
        } else {
            bob.redrive(&key).await
        };
        assert_eq!(retried.expect("parked").status, TaskStatus::Pending);
        assert!(list_parked(&scene).await.is_empty());
        let log = scene.store().call_log(&run.id).await.expect("readable");
        assert_eq!(log.accepted_call(), accepted);
        assert_eq!(run.steps().await.len(), 1);
        bob.start_run(&key).await.refuse("pay").await;
    }

    bob.restart(&key).await.expect("parked");
    assert!(run.steps().await.is_empty());
    bob.start_run(&key).await.refuse("pay").await;

    bob.cancel(&key, None).await.expect("parked");
    expect_claimed(bob.try_claim(&[TAG]).await);
    assert!(list_parked(&scene).await.is_empty());
}

/// Checks that the other waits stand, or a message would be dropped and a timeout would start again.
pub async fn continuing_a_parked_task_only_reopens_the_refused_wait(scene: Scene) {
    let ada = scene.agent("ada").await;
    let key = ada.create(order()).await;
    let run = ada.start_run(&key).await;
    run.ask("pay").await;
    run.start_wait(StepKind::Receive { number: 0 }, "address", None).await;
    run.save("last", "1").await;
    run.refuse("pay").await;

    ada.redrive(&key).await.expect("parked");
    let steps = run.steps().await;
    let reopened = steps.iter().filter(|step| step.retried_at.is_some());
    assert_eq!(Vec::from_iter(reopened.map(|step| step.name.as_str())), ["pay"]);
}

/// Checks a subtask that has no cleanup of its own, two levels down.
pub async fn a_refused_subtask_is_parked_to_spare_its_parent(scene: Scene) {
    let ada = scene.agent("ada").await;
    let top = ada.create(order()).await;
    let mut keys = vec![top];
    for level in 0..2 {
        let run = ada.start_run(&keys[level]).await;
        keys.extend(run.wait_for_subtasks("parts", vec![NewTask::titled("Part")]).await);
    }

    assert_eq!(ada.start_run(&keys[2]).await.refuse("pay").await, TaskStatus::Blocked);
    assert_eq!(scene.count_with_status(&keys, TaskStatus::Scheduled).await, 2);
    let parked = scene.store().parked_tasks().await.expect("readable");
    assert_eq!(parked[0].parent.as_ref(), Some(&keys[1]));

    ada.redrive(&keys[2]).await.expect("parked");
    assert_eq!(ada.drain().await, [2, 1, 0].map(|level| keys[level].clone()));
}

/// Checks that only a group that runs in order is held up.
pub async fn a_parked_task_keeps_its_turn_and_its_key(scene: Scene) {
    let ada = scene.agent("ada").await;
    let ordered = || order().group("chat");
    let first = ada.create(ordered().key("turn").queue_rerun()).await;
    ada.start_run(&first).await.refuse("pay").await;
    let successor = ada.create(ordered().key("turn").queue_rerun()).await;
    let next = ada.create(ordered()).await;

    let tenant = ada.create_copies(order().group("acme").group_limit(2), 3).await;
    ada.start_run(&tenant[0]).await.refuse("pay").await;
    assert_eq!(scene.count_with_status(&tenant, TaskStatus::Pending).await, 2);
    assert_eq!(ada.drain().await, tenant[1..]);

    for task in scene.store().parked_tasks().await.expect("readable") {
        let expected = if task.id == first {
            (Some("chat"), Some(successor.as_str()))
        } else {
            (None, None)
        };
        assert_eq!((task.group.as_deref(), task.successor.as_deref()), expected);
    }
    ada.redrive(&first).await.expect("parked");
    assert_eq!(ada.drain().await, [first, successor, next]);
}
