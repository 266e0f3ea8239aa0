//! Cleanup tasks: one follows each ending without completion, and whatever comes next waits for it.

use agentcoord_core::history::EraseRecord;
use agentcoord_core::task::{Claim, ClaimRef, CreateTasks, NewTask, SettleTask, TaskStatus};
use agentcoord_core::workflow::StepKind;
use agentcoord_core::{Error, limits};

use super::history::{PRUNE_ALL, prune};
use crate::actor::{Scene, TestClient, assert_invalid, assert_refused, expect_claimed, expect_waiting, id_prefix};
use crate::assert_err;

const TAG: &str = "review.cleanup";

fn review() -> NewTask {
    let task = NewTask::titled("Review").max_attempts(1).priority(4);
    task.payload("push").expect("JSON").cleanup(TAG)
}

async fn claim_cleanup(agent: &TestClient) -> ClaimRef {
    expect_claimed(agent.try_claim(&[TAG]).await)
}

async fn has_no_cleanup(agent: &TestClient) -> bool {
    matches!(agent.try_claim(&[TAG]).await, Claim::Nothing { .. })
}

/// Completes the only cleanup that's ready, and returns the ending that it was for.
async fn run_cleanup(scene: &Scene, key: &str) -> (TaskStatus, String) {
    let cleaner = scene.agent("cleaner").await;
    let claim = claim_cleanup(&cleaner).await;
    assert!(has_no_cleanup(&cleaner).await);

    let detail = scene.detail(&claim.key).await;
    assert_eq!(detail.task.facts().cleanup_of(), Some(key));
    assert_eq!(
        (detail.payload.as_deref(), detail.task.priority),
        (Some(r#""push""#), 4)
    );

    cleaner.complete(&claim).await.expect("claimed");
    cleaner.deregister().await;
    let ending = detail.task.ending.clone();
    ending.map(|ending| (ending.status, ending.reason)).expect("a cleanup")
}

/// Checks every way to end, and the events that aren't endings.
pub async fn each_ending_without_completion_creates_one_cleanup(scene: Scene) {
    let ada = scene.agent("ada").await;
    let key = ada.create(review()).await;

    for (retry, status) in [(false, TaskStatus::Failed), (true, TaskStatus::Dead)] {
        ada.fail(&ada.claim().await, "no \"luck\"", retry)
            .await
            .expect("claimed");
        assert_eq!(run_cleanup(&scene, &key).await, (status, "no \"luck\"".to_owned()));
        ada.redrive(&key).await.expect("finished");
    }

    ada.cancel(&key, None).await.expect("pending");
    assert_eq!(run_cleanup(&scene, &key).await.0, TaskStatus::Cancelled);

    ada.redrive(&key).await.expect("cancelled");
    for _ in 0..limits::MAX_CRASHES {
        let bob = scene.agent("bob").await;
        bob.claim().await;
        assert!(has_no_cleanup(&bob).await);
        bob.deregister().await;
    }
    assert_eq!(run_cleanup(&scene, &key).await.1, "lost 3 workers");

    // Giving up on a dead task isn't another ending.
    ada.cancel(&key, None).await.expect("dead");
    ada.redrive(&key).await.expect("cancelled");
    assert_eq!(ada.drain().await, [key]);
    assert!(has_no_cleanup(&ada).await);
}

/// Checks the default too, which doesn't depend on the task's own attempts.
pub async fn a_cleanup_has_the_attempts_that_its_task_asked_for(scene: Scene) {
    let ada = scene.agent("ada").await;
    let with_attempts = |attempts| {
        let mut task = review();
        task.options_mut().cleanup_attempts = attempts;
        task
    };

    for (attempts, expected) in [(None, limits::MAX_ATTEMPTS), (Some(12), 12)] {
        let key = ada.create(with_attempts(attempts)).await;
        ada.cancel(&key, None).await.expect("pending");
        assert_eq!(scene.task(&claim_cleanup(&ada).await.key).await.max_attempts, expected);
    }

    let without_any = CreateTasks::new(vec![with_attempts(Some(0))]);
    assert_invalid(ada.run(without_any).await, "cleanup_attempts");
}

/// Checks claims that are made later, claims that are already waiting, and claims by ID.
pub async fn only_a_claim_that_names_its_tag_gets_a_cleanup(scene: Scene) {
    let ada = scene.capable_agent("ada", &["a", "z"]).await;
    let keys = ada.create_copies(review(), 2).await;
    let claims = [ada.claim().await, ada.claim().await];

    expect_waiting(ada.wait_claim(&[]).await);
    expect_waiting(ada.wait_claim(&["other.cleanup"]).await);
    let ticket = expect_waiting(ada.wait_claim(&["chat", TAG]).await);
    for claim in &claims {
        ada.fail(claim, "no luck", false).await.expect("claimed");
    }

    let offered = expect_claimed(ada.confirm_task(&ticket).await);
    assert_eq!(scene.task(&offered.key).await.facts().cleanup_of(), Some(&*keys[0]));
    ada.release_task(&offered).await.expect("claimed");

    assert!(ada.drain().await.is_empty());
    assert!(!scene.task(&offered.key).await.stranded);
    assert_refused(ada.claim_id(&offered.key).await, "not_capable");
    assert_eq!(claim_cleanup(&ada).await.key, offered.key);

    let misnamed = CreateTasks::new(vec![review().cleanup("undo")]);
    assert_invalid(ada.run(misnamed).await, "cleanup");
}

/// Checks the delay for a claim that isn't a worker's.
pub async fn a_cleanup_gives_a_cancelled_run_time_to_stop(scene: Scene) {
    let ada = scene.agent("ada").await;
    let key = ada.create(review()).await;
    ada.claim().await;
    ada.cancel(&key, None).await.expect("claimed");

    scene.advance(limits::STOP_TIMEOUT - 1).await;
    assert!(has_no_cleanup(&ada).await);
    scene.advance(1).await;
    assert_eq!(run_cleanup(&scene, &key).await.0, TaskStatus::Cancelled);
}

/// Checks everything that can happen between the start of a step and its save.
pub async fn a_cancelled_run_saves_a_late_step_for_its_cleanup(scene: Scene) {
    let ada = scene.agent("ada").await;
    let rows = [
        (&["cancel"][..], true),
        (&["cancel", "wait"], true),
        (&[], false),
        (&["fail"], false),
        (&["run again", "cancel"], false),
        (&["cancel", "wait", "claim and release the cleanup"], false),
        (&["cancel", "retry"], false),
        (&["cancel", "retry", "cancel"], false),
    ];

    for (row, (events, is_saved)) in rows.into_iter().enumerate() {
        let tag = format!("{row}.cleanup");
        let key = ada.create(review().cleanup(&tag)).await;
        let run = ada.start_run(&key).await;
        for event in events {
            match *event {
                "cancel" => drop(ada.cancel(&key, None).await.expect("unfinished")),
                "retry" => drop(ada.redrive(&key).await.expect("cancelled")),
                "fail" => run.fail().await,
                "wait" => {
                    scene.advance(limits::STOP_TIMEOUT).await;
                    ada.heartbeat().await;
                }
                "run again" => {
                    ada.release_task(&run.claim).await.expect("claimed");
                    ada.start_run(&key).await;
                }
                _ => {
                    let cleanup = expect_claimed(ada.try_claim(&[&tag]).await);
                    ada.release_task(&cleanup).await.expect("claimed");
                }
            }
        }

        let before = scene.task(&key).await.record;
        let step = run
            .save_request(StepKind::Step { order: 0 }, "charge")
            .with_value("1".to_owned());
        let mut late = step.clone();
        late.is_late = true;
        if is_saved {
            assert_err!(ada.run(step).await, Error::Stale { .. });
            ada.run(late).await.expect("in time");
        } else {
            assert_err!(ada.run(late).await, Error::Stale { .. });
        }

        assert_eq!(run.steps().await.len(), usize::from(is_saved), "{events:?}");
        let mut after = scene.task(&key).await.record;
        assert!(after.has_history.is_some() || !is_saved, "{events:?}");
        after.has_history = before.has_history;
        assert_eq!(after, before, "{events:?}");
    }
}

/// Checks each kind of successor with each way for a cleanup to end.
pub async fn whatever_comes_next_waits_for_a_cleanup(scene: Scene) {
    let ada = scene.agent("ada").await;
    let successors = [
        "retry",
        "rerun",
        "next in line",
        "replacement",
        "replacement among many",
    ];

    for (successor, end) in successors
        .iter()
        .flat_map(|one| ["completed", "failed", "cancelled"].map(|end| (*one, end)))
    {
        let name = format!("{successor} {end}").replace(' ', "-");
        let task = || match successor {
            "retry" | "rerun" => review().key(&name).rerun(),
            "replacement among many" => review().group(&name).group_limit(3),
            _ => review().group(&name),
        };

        let first = ada.create(task()).await;
        if !successor.starts_with("replacement") {
            ada.fail(&ada.claim().await, "no luck", false).await.expect("claimed");
        }
        let next = match successor {
            "retry" => ada.redrive(&first).await.expect("failed").key,
            "rerun" | "next in line" => ada.create(task()).await,
            _ => ada.create(task().replace()).await,
        };

        let cleanup = claim_cleanup(&ada).await;
        assert_eq!(scene.status(&next).await, TaskStatus::Blocked, "{name}");
        match end {
            "completed" => ada.complete(&cleanup).await,
            "failed" => ada.fail(&cleanup, "no luck", false).await,
            _ => ada.cancel(&cleanup.key, None).await,
        }
        .expect("claimed");

        assert_eq!(scene.detail(&next).await.depends_on, [], "{name}");
        assert_eq!(ada.drain().await, [next], "{name}");
        assert!(has_no_cleanup(&ada).await, "a cleanup has none of its own");
        assert_eq!(scene.store().group(&name).await.expect("readable"), None);
    }
}

/// Checks that cancelling a task that's waiting for a cleanup doesn't let the one after it skip that cleanup.
pub async fn a_task_waits_for_every_earlier_cleanup(scene: Scene) {
    let ada = scene.agent("ada").await;

    for task in [review().key("file").rerun(), review().group("chat")] {
        let mut cleanups = Vec::new();
        for _ in 0..2 {
            let key = ada.create(task.with_new_id()).await;
            ada.cancel(&key, None).await.expect("unfinished");
            cleanups.push(claim_cleanup(&ada).await);
        }

        let last = ada.create(task).await;
        for cleanup in cleanups.iter().rev() {
            assert_eq!(scene.status(&last).await, TaskStatus::Blocked);
            ada.complete(cleanup).await.expect("claimed");
        }
        assert_eq!(ada.drain().await, [last]);
    }
}

/// Checks that a failed cleanup can only be retried until its task is.
pub async fn an_outdated_cleanup_is_not_retried(scene: Scene) {
    let ada = scene.agent("ada").await;
    let key = ada.create(review()).await;
    ada.cancel(&key, None).await.expect("pending");

    let cleanup = claim_cleanup(&ada).await;
    ada.fail(&cleanup, "no luck", false).await.expect("claimed");
    ada.redrive(&cleanup.key).await.expect("its task is still cancelled");
    assert_eq!(ada.redrive(&key).await.expect("cancelled").status, TaskStatus::Blocked);
    ada.cancel(&cleanup.key, None).await.expect("pending");

    assert_err!(ada.redrive(&cleanup.key).await, Error::WrongState { actual, .. } if actual == "outdated");
    ada.cancel(&key, None).await.expect("pending");
    assert_err!(ada.restart(&cleanup.key).await, Error::WrongState { .. });
}

/// Checks pruning and erasing.
pub async fn a_task_is_kept_for_its_cleanup(scene: Scene) {
    let ada = scene.agent("ada").await;
    let system = scene.system().await;
    let keys = ada.create_copies(review(), 2).await;
    for key in &keys {
        ada.cancel(key, None).await.expect("pending");
    }

    assert_eq!(prune(&system, PRUNE_ALL).await.tasks, 0);
    assert_eq!(
        system
            .run(EraseRecord::task(keys[0].clone()))
            .await
            .expect("accepted")
            .tasks,
        0
    );
    assert_refused(scene.store().plan_erasure(&[id_prefix(&keys[0])]).await, "still_needed");

    let failed = claim_cleanup(&ada).await;
    ada.fail(&failed, "no luck", false).await.expect("claimed");
    for request in scene
        .store()
        .plan_erasure(&[id_prefix(&keys[0])])
        .await
        .expect("finished")
    {
        assert_eq!(system.run(request).await.expect("accepted").tasks, 1);
    }

    let key = claim_cleanup(&ada).await;
    ada.release_task(&key).await.expect("claimed");
    ada.run(SettleTask {
        key: key.key,
        note: None,
    })
    .await
    .expect("pending");
    assert_eq!(prune(&system, PRUNE_ALL).await.tasks, 2);
}

/// Checks that the context reaches every task that follows, and is deleted with them.
pub async fn subtasks_and_cleanups_inherit_a_trace_context(scene: Scene) {
    let ada = scene.agent("ada").await;
    let traced = |span: &str| {
        review()
            .key("push")
            .trace_context([("traceparent".to_owned(), span.to_owned())])
    };
    let key = ada.create(traced("first")).await;
    assert_eq!(ada.create(traced("second")).await, key);

    let run = ada.start_run(&key).await;
    let subtask = run
        .wait_for_subtasks("parts", vec![NewTask::titled("Part")])
        .await
        .remove(0);
    ada.cancel(&key, None).await.expect("waiting");
    let cleanup = claim_cleanup(&ada).await;

    for key in [&key, &subtask, &cleanup.key] {
        let context = scene.task(key).await.record.trace_context;
        assert_eq!(context.as_deref(), Some(r#"{"traceparent":"first"}"#));
    }
}
