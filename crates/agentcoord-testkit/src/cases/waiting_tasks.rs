//! A task that waits holds nothing, and returns to the queue exactly when its wait is over.

use agentcoord_core::approval::{CancelApproval, RequestApproval};
use agentcoord_core::lock::AcquireLock;
use agentcoord_core::owner::Lane;
use agentcoord_core::task::{Claim, TaskStatus, WaitCause};
use agentcoord_core::workflow::{AskApproval, StepKind};
use agentcoord_core::{Error, limits};

use crate::actor::{Scene, expect_claimed, expect_granted, expect_waiting, lock_request, numbered_tasks};
use crate::assert_err;

/// Checks that a wait ends the claim and its locks, uses no attempt, and outlives the worker.
pub async fn a_waiting_task_holds_nothing(scene: Scene) {
    let ada = scene.agent("ada").await;
    let run = ada.start_workflow().await;
    let lock = AcquireLock {
        lane: Lane::of_claim(run.key(), run.claim.token),
        ..lock_request(&["a"])
    };
    expect_granted(ada.run(lock).await.expect("free"));

    let approval = run.wait_for_approval("publish").await;
    assert!(scene.holders("a").await.is_empty());
    assert_err!(ada.complete(&run.claim).await, Error::Stale { .. });
    assert!(matches!(ada.try_claim(&[]).await, Claim::Nothing { .. }));

    scene.expire_sessions().await;
    let task = scene.task(run.key()).await;
    assert_eq!((task.attempt, task.crashes, task.token), (0, 0, None));
    assert_eq!(
        task.facts().wait().expect("waiting").cause,
        WaitCause::Approval(approval)
    );
}

/// Checks approval, rejection, cancellation and expiry. Each hands the task to an idle worker in the same transaction.
pub async fn any_decision_wakes_the_waiting_task(scene: Scene) {
    let ada = scene.agent("ada").await;
    let eve = scene.human("eve").await;
    let trent = scene.human("trent").await;

    for decision in ["approve", "reject", "cancel", "expire"] {
        let run = ada.start_workflow().await;
        let request = RequestApproval {
            quorum: 2,
            expires_in: 1_000,
            ..RequestApproval::new("publish", "a report")
        };
        let ask = AskApproval {
            approval: request.seal(),
            ..run.ask_request("publish")
        };
        let approval = ada.run(ask).await.expect("claimed").key;
        run.park("publish", WaitCause::Approval(approval.clone())).await;
        let ticket = expect_waiting(ada.wait_claim(&[]).await);

        trent.approve(&approval).await.expect("pending");
        assert_eq!(scene.status(run.key()).await, TaskStatus::Scheduled);

        let before = scene.csn().await;
        match decision {
            "approve" => drop(eve.approve(&approval).await.expect("pending")),
            "reject" => drop(eve.reject(&approval).await.expect("pending")),
            "cancel" => drop(ada.run(CancelApproval { approval }).await.expect("pending")),
            _ => {
                scene.advance(1_000).await;
                scene.settle().await;
            }
        }

        assert!(
            scene.wakeups(before).await.iter().any(|topic| topic == ticket.as_str()),
            "{decision}"
        );
        let claim = expect_claimed(ada.confirm_task(&ticket).await);
        assert_eq!((claim.key.as_str(), claim.attempt), (run.key(), 1));
        assert_eq!(scene.task(run.key()).await.note, None);
    }
}

/// Checks that no wake is lost between the handler's last look and the end of its claim.
pub async fn a_wait_that_is_already_over_requeues_the_task(scene: Scene) {
    let ada = scene.agent("ada").await;
    let run = ada.start_workflow().await;
    let approval = run.ask("publish").await;
    let parts = run.spawn("parts", numbered_tasks(1)).await;
    run.start_wait(StepKind::Sleep, "nap", Some(100)).await;

    scene.human("eve").await.approve(&approval).await.expect("pending");
    ada.start_run(&parts[0]).await.complete().await;
    scene.advance(100).await;
    assert_eq!(
        run.park("publish", WaitCause::Approval(approval)).await,
        TaskStatus::Pending
    );

    for (name, awaited) in [
        ("parts", WaitCause::Subtasks(1)),
        ("nap", WaitCause::Sleep),
        ("lost", WaitCause::Sleep),
    ] {
        let next = ada.start_run(run.key()).await;
        assert_eq!(next.claim.attempt, 1);
        assert_eq!(next.park(name, awaited).await, TaskStatus::Pending, "{name}");
    }
}

/// Checks the pauses between rechecks, with more tasks due at once than one transaction can process.
pub async fn rechecks_back_off_and_leave_the_task_waiting(scene: Scene) {
    let ada = scene.agent("ada").await;
    let mut tasks = Vec::new();
    let mut parts = Vec::new();
    for _ in 0..=limits::WORK_PER_STEP {
        let run = ada.start_workflow().await;
        parts.extend(run.wait_for_subtasks("parts", numbered_tasks(1)).await);
        tasks.push(run.claim.key);
    }

    for seconds in [30, 30, 60, 120, 240, 480, 960, 1_920, 3_600, 3_600] {
        let (_, clock) = scene.store().now().await.expect("readable");
        assert_eq!(
            scene.next_check(&tasks[0], "parts").await,
            Some(clock.now + seconds * 1_000)
        );

        scene.advance(seconds * 1_000).await;
        scene.settle().await;
        assert_eq!(
            scene.count_with_status(&tasks, TaskStatus::Scheduled).await,
            tasks.len()
        );
    }

    scene.human("eve").await.cancel(&parts[0], None).await.expect("pending");
    assert_eq!(scene.status(&tasks[0]).await, TaskStatus::Pending);
}

/// Checks that another run doesn't extend a sleep or a timeout, and that subtasks carry on after a timeout.
pub async fn a_sleep_counts_from_its_first_call(scene: Scene) {
    let ada = scene.agent("ada").await;
    for (kind, awaited) in [
        (StepKind::Sleep, WaitCause::Sleep),
        (StepKind::Subtasks { count: 0 }, WaitCause::Subtasks(2)),
    ] {
        let run = ada.start_workflow().await;
        let parts = run.spawn("wait", numbered_tasks(2)).await;
        run.start_wait(kind, "wait", Some(1_000)).await;
        ada.release_task(&run.claim).await.expect("claimed");

        scene.advance(600).await;
        ada.start_run(run.key()).await.park("wait", awaited).await;
        scene.advance(399).await;
        ada.start_run(&parts[0]).await.complete().await;
        assert_eq!(scene.status(run.key()).await, TaskStatus::Scheduled);

        scene.advance(1).await;
        ada.start_run(run.key()).await.complete().await;
        assert_eq!(scene.status(&parts[1]).await, TaskStatus::Pending);
    }
}
