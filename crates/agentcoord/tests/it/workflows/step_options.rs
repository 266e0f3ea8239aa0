//! A step's key, retries and timeout, waits that share a name, and the errors that steps have reacted to.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use agentcoord::approval::Ballot;
use agentcoord::task::TaskStatus;
use agentcoord::workflow::WorkflowError;
use agentcoord::{Failure, NewTask};

use super::{ask_model, run_once, step_names, vote};
use crate::support::cloning;
use crate::support::test_env::TestEnv;

const HOUR: Duration = Duration::from_secs(3_600);

on_both_backends!(
    steps_that_share_a_name_are_matched_by_their_keys,
    step_gets_its_own_tries,
    long_delay_between_tries_frees_the_slot,
    each_wait_with_one_name_has_its_own_outcome,
    error_is_final_after_a_reaction_but_not_after_a_later_round,
);

async fn steps_that_share_a_name_are_matched_by_their_keys(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    agent.create_task("job").await.unwrap();
    let long = "https://example.test/".repeat(20);

    let task = agent.claim_task([]).await.unwrap().unwrap();
    let first = task.step("page", ask_model).key(7).await.unwrap();
    let second = task.step("page", ask_model).key(&long).await.unwrap();
    assert_ne!(first, second);
    task.release().await.unwrap();

    let task = agent.claim_task([]).await.unwrap().unwrap();
    assert_eq!(task.step("page", ask_model).key(&long).await.unwrap(), second);
    assert_eq!(task.step("page", ask_model).key(7).await.unwrap(), first);
    let repeated = task.step("page", ask_model).key(7).await.unwrap_err();
    assert!(repeated.to_string().contains("used twice"), "{repeated}");
}

async fn step_gets_its_own_tries(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    agent.create_task("job").await.unwrap();
    let task = agent.claim_task([]).await.unwrap().unwrap();

    let tries = AtomicU32::new(0);
    let hang_at_first = || async {
        if tries.fetch_add(1, Ordering::Relaxed) == 0 {
            std::future::pending::<()>().await;
        }
        Ok::<_, Failure>("done".to_owned())
    };
    let step = task.step("slow", hang_at_first).timeout(Duration::from_millis(10));
    assert_eq!(step.retries(1).await.unwrap(), "done");

    for (name, failure, expected) in [("down", Failure::retry("down"), 2), ("bad", Failure::fatal("bad"), 1)] {
        tries.store(0, Ordering::Relaxed);
        let fail = || async {
            tries.fetch_add(1, Ordering::Relaxed);
            Err::<(), _>(failure.clone())
        };
        let failed = task.step(name, fail).retries(1).await;
        assert!(matches!(failed, Err(WorkflowError::Failed { .. })));
        assert_eq!(tries.load(Ordering::Relaxed), expected, "{name}");
    }
}

async fn long_delay_between_tries_frees_the_slot(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let busy = || async { Err::<(), _>(Failure::retry("busy").retry_after(HOUR)) };

    for (retries, failed) in [(1, 0), (0, 1)] {
        let id = agent.create_task("job").await.unwrap().key;
        let task = run_once(&agent, &id, move |task| async move {
            Ok(task.step("ask", busy).retries(retries).await?)
        })
        .await;

        assert_eq!(
            (task.status, task.failed_attempts.unwrap_or(0)),
            (TaskStatus::Scheduled, failed)
        );
        assert!(task.next_attempt_at.unwrap() >= task.created_at + 3_600_000, "{task:?}");
    }
}

async fn each_wait_with_one_name_has_its_own_outcome(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("job").await.unwrap().key;
    let handler = |task: Arc<agentcoord::Task>| async move {
        for draft in ["first", "second"] {
            task.approval("publish", "Publish it").payload(draft).await?;
        }
        Ok(())
    };

    for _ in 0..2 {
        let waiting = run_once(&agent, &id, handler).await;
        vote(&agent, &waiting, Ballot::approve()).await;
    }
    let task = run_once(&agent, &id, handler).await;
    assert_eq!(task.status, TaskStatus::Completed);
    assert_eq!(step_names(&agent, &task).await, ["publish", "publish#2"]);
}

async fn error_is_final_after_a_reaction_but_not_after_a_later_round(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();

    for (title, expected) in [("undo", TaskStatus::Failed), ("loop", TaskStatus::Scheduled)] {
        let new = NewTask::titled(title).backoff(HOUR);
        let id = agent.create_task(new).await.unwrap().key;
        let handler = cloning(async |task| {
            let mut outcome = Ok(());
            for leg in ["hotel", "flight", "car"] {
                let book = async || if leg == "flight" { Err("down") } else { Ok(()) };
                outcome = outcome.and(task.step("book", book).key(leg).await);
            }
            if task.title() == "undo" {
                task.step("cancel", ask_model).await?;
            }
            outcome.map_err(Failure::from)
        });
        assert_eq!(run_once(&agent, &id, handler).await.status, expected, "{title}");
    }
}
