//! A task with several open waits: what wakes it, the order in which they end, and how they're withdrawn.

use std::collections::BTreeSet;

use agentcoord_core::approval::{ApprovalStatus, RequestApproval};
use agentcoord_core::table::{Range, Table};
use agentcoord_core::task::{TaskStatus, WaitCause};
use agentcoord_core::workflow::{
    AskApproval, ParkTask, SendToTask, StepKind, StoredKind, Subject, Suspension, Wait, WithdrawWaits, Withdrawal,
};
use agentcoord_core::{Error, limits};

use super::history::{PRUNE_ALL, prune};
use crate::actor::{Run, Scene, numbered_tasks};
use crate::assert_err;

const RECEIVE: StepKind = StepKind::Receive { number: 0 };

/// The subjects of the waits that `open_waits` begins.
fn subjects() -> [Subject; 3] {
    [
        Subject::new(StoredKind::Approval, "publish"),
        Subject::new(StoredKind::Subtasks, "parts"),
        Subject::new(StoredKind::Receive, ""),
    ]
}

/// Begins a wait of each kind, and returns the approval and the subtask.
async fn open_waits(run: &Run<'_>) -> (String, String) {
    run.start_wait(StepKind::Sleep, "nap", Some(1_000)).await;
    run.start_wait(RECEIVE, "turn", None).await;
    let part = run.spawn("parts", numbered_tasks(1)).await.remove(0);
    (run.ask("publish").await, part)
}

fn park_request(run: &Run<'_>, approval: &str) -> ParkTask {
    let mut wait = Wait::new("publish", WaitCause::Approval(approval.to_owned()));
    wait.others = 3;
    let steps = [(StoredKind::Sleep, "nap"), (StoredKind::Approval, "publish")];
    let suspension = Suspension {
        wait,
        subjects: subjects().to_vec(),
        steps: steps.map(|(kind, name)| (kind, name.to_owned())).to_vec(),
    };
    ParkTask::new(run.claim.key.clone(), run.claim.token, suspension)
}

fn withdrawal(run: &Run<'_>, waits: &[(StoredKind, &str)]) -> WithdrawWaits {
    let waits = waits.iter().map(|&(kind, name)| Withdrawal {
        kind,
        name: name.to_owned(),
        after: 0,
    });
    WithdrawWaits {
        id: run.id.clone(),
        token: run.claim.token,
        waits: waits.collect(),
    }
}

fn message(run: &Run<'_>) -> SendToTask {
    SendToTask::new(run.id.clone(), "1".to_owned(), None)
}

async fn list_arrivals(scene: &Scene, run: &Run<'_>) -> Vec<Subject> {
    let mut remaining = BTreeSet::from(subjects());
    let mut arrived = Vec::new();
    while let Some(first) = scene
        .store()
        .first_arrival(&run.id, &remaining)
        .await
        .expect("readable")
    {
        remaining.remove(&first.subject);
        arrived.push(first.subject);
    }
    arrived
}

/// Checks each kind of wait, and that it makes no difference whether it ends before the task is put aside.
pub async fn any_of_several_waits_wakes_the_task(scene: Scene) {
    let ada = scene.agent("ada").await;
    let eve = scene.human("eve").await;

    for ending in ["vote", "subtask", "message", "timer"] {
        let run = ada.start_workflow().await;
        let (approval, part) = open_waits(&run).await;
        ada.run(park_request(&run, &approval)).await.expect("claimed");
        let task = scene.task(run.key()).await;
        assert_eq!(task.facts().wait().expect("waiting").others, 3);

        match ending {
            "vote" => drop(eve.reject(&approval).await.expect("pending")),
            "subtask" => ada.start_run(&part).await.complete().await,
            "message" => drop(eve.run(message(&run)).await.expect("unfinished")),
            _ => {
                scene.advance(1_000).await;
                scene.settle().await;
            }
        }
        let task = scene.task(run.key()).await;
        assert_eq!(
            (task.status, task.facts().wait()),
            (TaskStatus::Pending, None),
            "{ending}"
        );

        let next = ada.start_run(run.key()).await;
        let parked = ada.run(park_request(&next, &approval)).await.expect("claimed");
        assert_eq!(parked.status, TaskStatus::Pending, "{ending}");
    }
}

/// Checks several orders, that each arrival wakes a running handler, and that taking an arrival removes it.
pub async fn waits_are_listed_in_the_order_in_which_they_ended(scene: Scene) {
    let ada = scene.agent("ada").await;
    let eve = scene.human("eve").await;

    for order in [[0, 1, 2], [2, 1, 0], [1, 2, 0]] {
        let run = ada.start_workflow().await;
        let (approval, part) = open_waits(&run).await;
        let ticket = scene.task(run.key()).await.record.ticket.expect("claimed");
        assert_eq!(list_arrivals(&scene, &run).await, []);

        for wait in order {
            let before = scene.csn().await;
            match wait {
                0 => drop(eve.approve(&approval).await.expect("pending")),
                1 => ada.start_run(&part).await.fail().await,
                _ => drop(eve.run(message(&run)).await.expect("unfinished")),
            }
            assert!(scene.wakeups(before).await.iter().any(|topic| topic == ticket.as_str()));
        }
        assert_eq!(
            list_arrivals(&scene, &run).await,
            order.map(|wait| subjects()[wait].clone())
        );

        run.finish_wait(StepKind::Approval, "publish").await;
        run.finish_wait(StepKind::Subtasks { count: 1 }, "parts").await;
        run.finish_wait(StepKind::Receive { number: 1 }, "turn").await;
        assert_eq!(list_arrivals(&scene, &run).await, []);
    }
}

/// Checks that a later timer can't overtake an expiry that nothing was there to notice.
pub async fn an_expired_request_has_ended_at_its_deadline(scene: Scene) {
    let ada = scene.agent("ada").await;
    let run = ada.start_workflow().await;
    let request = RequestApproval {
        expires_in: 1_000,
        ..RequestApproval::new("publish", "a report")
    };
    let ask = AskApproval {
        approval: request.seal(),
        ..run.ask_request("publish")
    };
    ada.run(ask).await.expect("claimed");
    let (_, asked) = scene.store().now().await.expect("readable");

    scene.advance(3_000).await;
    scene.settle().await;
    let arrival = scene.store().first_arrival(&run.id, &subjects().into()).await;
    let arrival = arrival.expect("readable").expect("it has expired");
    assert_eq!((arrival.lease, arrival.wall), (asked.now + 1_000, asked.wall + 1_000));
}

/// Checks each kind of wait, and one that was dropped before it had been saved.
pub async fn a_withdrawn_wait_cancels_its_targets_and_leaves_its_message_unread(scene: Scene) {
    let ada = scene.agent("ada").await;
    let run = ada.start_workflow().await;
    let (approval, part) = open_waits(&run).await;
    let other = run.ask("other").await;
    ada.run(message(&run)).await.expect("unfinished");
    let value = run.finish_wait(StepKind::Receive { number: 1 }, "turn").await;

    let waits = [
        (StoredKind::Sleep, "nap"),
        (StoredKind::Receive, "turn"),
        (StoredKind::Subtasks, "parts"),
        (StoredKind::Approval, "publish"),
        (StoredKind::Approval, "unsaved"),
    ];
    ada.run(withdrawal(&run, &waits)).await.expect("claimed");

    assert_eq!(scene.approval_status(&approval).await, ApprovalStatus::Cancelled);
    assert_eq!(scene.approval_status(&other).await, ApprovalStatus::Pending);
    assert_eq!(scene.status(&part).await, TaskStatus::Cancelled);
    assert_eq!(list_arrivals(&scene, &run).await, subjects()[2..]);
    assert!(!scene.has_blob(&value).await);

    let (open, withdrawn): (Vec<_>, Vec<_>) = run.steps().await.into_iter().partition(|step| step.is_open());
    assert_eq!((open.len(), withdrawn.len()), (1, waits.len()));
    assert!(withdrawn.iter().all(|step| step.withdrawn_after == Some(0)));

    run.complete().await;
    assert_err!(ada.run(withdrawal(&run, &waits)).await, Error::Stale { .. });
}

/// Checks a restart and a prune, with one wait that has ended and one that's due to be rechecked.
pub async fn open_waits_are_deleted_with_their_steps(scene: Scene) {
    let ada = scene.agent("ada").await;
    for is_pruned in [true, false] {
        let run = ada.start_workflow().await;
        let (approval, _) = open_waits(&run).await;
        scene.human("eve").await.approve(&approval).await.expect("pending");
        ada.run(message(&run)).await.expect("unfinished");
        run.finish_wait(StepKind::Receive { number: 1 }, "turn").await;
        run.fail().await;

        if is_pruned {
            prune(&scene.system().await, PRUNE_ALL).await;
            assert_eq!(list_arrivals(&scene, &run).await, []);
        } else {
            ada.restart(run.key()).await.expect("failed");
            assert_eq!(list_arrivals(&scene, &run).await, subjects()[2..]);
        }

        let engine = scene.store().engine();
        let keys = ["approval/publish", "subtasks/parts"].map(|wait| format!("{}/{wait}", run.key()));
        assert_eq!(engine.fetch(Table::Wait, &keys).await.expect("readable"), [None, None]);
        let due = engine.scan(&Range::under(&["due"]), limits::WORK_PER_STEP).await;
        assert!(due.expect("readable").iter().all(|entry| entry.parts()[2] != "wait"));
    }
}
