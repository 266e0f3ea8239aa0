//! A cancelled run keeps other tasks waiting until its worker says that it has stopped, or its time is up.

use std::time::Duration;

use agentcoord_core::agent::{Heartbeat, WorkerReport};
use agentcoord_core::task::{Claim, ClaimRef, NewTask, TaskChanged, VacateTask};
use agentcoord_core::workflow::StepKind;
use agentcoord_core::{Error, Result, limits};

use crate::actor::{Scene, TestClient, expect_claimed};
use crate::assert_err;

async fn start_worker(scene: &Scene) -> TestClient {
    let worker = scene.agent("worker").await;
    let mut heartbeat = Heartbeat::default();
    heartbeat.worker = Some(WorkerReport::default());
    worker.run(heartbeat).await.expect("live");
    worker
}

async fn vacate(worker: &TestClient, claim: &ClaimRef) -> Result<TaskChanged> {
    let (key, token) = (claim.key.clone(), claim.token);
    worker.run(VacateTask { key, token }).await
}

async fn assert_nothing_ready(worker: &TestClient, case: &str) {
    let claim = worker.try_claim(&[]).await;
    assert!(matches!(claim, Claim::Nothing { .. }), "{case}");
}

/// Checks each kind of follower, with a run that stops and one that doesn't.
pub async fn nothing_follows_a_cancelled_run_until_it_has_stopped(scene: Scene) {
    let worker = start_worker(&scene).await;
    let followers = [
        "retry",
        "retry-in-line",
        "rerun",
        "delayed-rerun",
        "queued-rerun",
        "second-rerun",
        "next-in-line",
        "replacement",
        "replacement-among-many",
    ];

    for (follower, stops) in followers.into_iter().flat_map(|one| [(one, true), (one, false)]) {
        let name = format!("{follower}-{stops}");
        let task = || match follower {
            "retry" => NewTask::titled("Review"),
            "rerun" | "delayed-rerun" | "second-rerun" | "queued-rerun" => {
                let mut task = NewTask::titled("Review").key(&name);
                task.options_mut().queue_rerun = true;
                task
            }
            "replacement-among-many" => NewTask::titled("Review").group(&name).group_limit(3),
            _ => NewTask::titled("Review").group(&name),
        };
        let cancel = async |key: &str| worker.cancel(key, None).await.expect("unfinished");

        let old = worker.create(task()).await;
        let claim = worker.claim().await;
        let next = match follower {
            "retry" | "retry-in-line" => {
                cancel(&old).await;
                worker.redrive(&old).await.expect("cancelled").key
            }
            "rerun" => {
                cancel(&old).await;
                worker.create(task()).await
            }
            "delayed-rerun" => {
                cancel(&old).await;
                worker.create(task().delay(Duration::from_secs(2))).await
            }
            "second-rerun" => {
                cancel(&old).await;
                cancel(&worker.create(task()).await).await;
                worker.create(task()).await
            }
            "queued-rerun" | "next-in-line" => {
                let next = worker.create(task()).await;
                cancel(&old).await;
                next
            }
            _ => worker.create(task().replace()).await,
        };

        scene.advance(limits::STOP_TIMEOUT - 1).await;
        worker.heartbeat().await;
        assert_nothing_ready(&worker, &name).await;
        if stops {
            vacate(&worker, &claim).await.expect("stopping");
        } else {
            scene.advance(1).await;
        }

        let started = worker.claim().await;
        assert_eq!(started.key, next, "{name}");
        assert_err!(vacate(&worker, &claim).await, Error::Stale { .. });
        worker.complete(&started).await.expect("claimed");
    }
}

/// Checks that the group's other places stay in use, that each run has its own time, and that a claim which isn't a
/// worker's holds nothing up.
pub async fn a_stopping_run_only_holds_its_own_place(scene: Scene) {
    let worker = start_worker(&scene).await;
    let ada = scene.agent("ada").await;
    let task = NewTask::titled("Index").group("acme").group_limit(3);
    let keys = worker.create_copies(task, 7).await;
    let claims = [worker.claim().await, worker.claim().await, ada.claim().await];

    worker.cancel(&claims[0].key, None).await.expect("claimed");
    scene.advance(1_000).await;
    worker.cancel(&claims[1].key, None).await.expect("claimed");
    assert_nothing_ready(&worker, "two are stopping").await;

    worker.cancel(&claims[2].key, None).await.expect("claimed");
    let fourth = worker.claim().await;
    worker.complete(&fourth).await.expect("claimed");
    assert_eq!(worker.claim().await.key, keys[4]);

    for (wait, key) in [(limits::STOP_TIMEOUT - 1_000, &keys[5]), (1_000, &keys[6])] {
        assert_nothing_ready(&worker, "the group is full").await;
        scene.advance(wait).await;
        assert_eq!(&worker.claim().await.key, key);
    }
}

/// Checks a task without a cleanup, and that the worker's word starts the cleanup of one that has one.
pub async fn a_stopping_run_saves_its_step_unless_its_task_has_started_over(scene: Scene) {
    let worker = start_worker(&scene).await;
    let rows = [
        ("nothing", true),
        ("retry", true),
        ("restart", false),
        ("vacate", false),
        ("wait", false),
    ];

    for (event, is_saved) in rows {
        let key = worker.create_titled("Charge").await;
        let run = worker.start_run(&key).await;
        worker.cancel(&key, None).await.expect("claimed");
        match event {
            "retry" => drop(worker.redrive(&key).await.expect("cancelled")),
            "restart" => drop(worker.restart(&key).await.expect("cancelled")),
            "vacate" => drop(vacate(&worker, &run.claim).await.expect("stopping")),
            "wait" => scene.advance(limits::STOP_TIMEOUT).await,
            _ => {}
        }

        let step = run.save_request(StepKind::Step { order: 0 }, "charge");
        let mut late = step.with_value("1".to_owned());
        late.is_late = true;
        assert_eq!(worker.run(late).await.is_ok(), is_saved, "{event}");
        assert_eq!(run.steps().await.len(), usize::from(is_saved), "{event}");
    }

    let key = worker.create(NewTask::titled("Charge").cleanup("charge.cleanup")).await;
    let run = worker.start_run(&key).await;
    worker.cancel(&key, None).await.expect("claimed");
    vacate(&worker, &run.claim).await.expect("stopping");
    expect_claimed(worker.try_claim(&["charge.cleanup"]).await);
}
