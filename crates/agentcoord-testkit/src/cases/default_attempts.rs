//! The attempts of a task that sets no limit of its own.

use agentcoord_core::limits;
use agentcoord_core::task::{ClaimTask, CreateTasks, NewTask, NextTasks, TaskStatus, TurnTasks};

use crate::actor::{Scene, expect_claimed, expect_waiting};

fn claim_with(default_attempts: u32) -> ClaimTask {
    ClaimTask {
        default_attempts,
        ..ClaimTask::new(Vec::new())
    }
}

/// Checks a claim that waits, one that doesn't, one by ID and a turn, and that none of them changes a task's own limit.
pub async fn a_task_without_a_limit_gets_its_claims_attempts(scene: Scene) {
    let ada = scene.agent("ada").await;

    for own in [None, Some(limits::MAX_ATTEMPTS)] {
        let ticket = expect_waiting(ada.run(claim_with(10)).await.expect("valid"));
        let mut task = NewTask::titled("Summarize");
        task.max_attempts = own;
        let key = ada.create(task).await;
        let check = async |claim, default| {
            assert_eq!(scene.task(&key).await.max_attempts, own.unwrap_or(default));
            ada.release_task(&claim).await.expect("claimed");
        };

        check(expect_claimed(ada.confirm_task(&ticket).await), 10).await;
        check(expect_claimed(ada.run(claim_with(7)).await.expect("valid")), 7).await;
        check(expect_claimed(ada.claim_id(&key).await.expect("pending")), 3).await;

        let mut next = NextTasks::new(Vec::new(), 1);
        next.default_attempts = 5;
        let turn = TurnTasks::new(Vec::new(), Some(next));
        check(ada.run(turn).await.expect("valid").claims.remove(0), 5).await;
        ada.drain().await;
    }
}

/// Checks a task and its cleanup.
pub async fn a_claims_attempts_decide_when_a_task_is_dead(scene: Scene) {
    let ada = scene.agent("ada").await;
    ada.create(NewTask::titled("Review").tag("review").cleanup("review.cleanup"))
        .await;

    for tag in ["review", "review.cleanup"] {
        let mut request = claim_with(5);
        request.tags.push(tag.to_owned());
        for attempt in 1..=5 {
            let claim = expect_claimed(ada.run(request.clone()).await.expect("valid"));
            let status = ada.fail(&claim, "an outage", true).await.expect("claimed").status;
            assert_eq!(status == TaskStatus::Dead, attempt == 5);
            scene.advance(10_000).await;
            ada.heartbeat().await;
        }
    }
}

/// Checks a repeat of a request from a release that always sent three attempts.
pub async fn no_limit_repeats_a_task_with_three_attempts(scene: Scene) {
    let ada = scene.agent("ada").await;
    let task = NewTask::titled("Report").key("report");
    ada.create(task.with_new_id().max_attempts(3)).await;

    let repeated = ada.run(CreateTasks::new(vec![task])).await.expect("a repeat");
    assert!(repeated.items[0].duplicate);
}
