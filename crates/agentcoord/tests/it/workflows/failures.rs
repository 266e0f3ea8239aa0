//! Saved failures, as Rust handlers meet them. The oracles and the replay's own tests cover the rules.

use std::sync::Arc;
use std::time::Duration;

use agentcoord::approval::Ballot;
use agentcoord::core::limits;
use agentcoord::task::TaskStatus;
use agentcoord::workflow::WorkflowError;
use agentcoord::{CoordinationClient, Failure, NewTask, Task};
use agentcoord_testkit::wait;
use anyhow::Context;
use tokio::time::timeout;

use super::{ask_model, run_once, step_names, vote};
use crate::support::find_task;
use crate::support::test_env::TestEnv;

on_both_backends!(
    an_escaped_failure_is_retried_and_refunded,
    a_worker_keeps_a_failure_that_was_undone,
    a_retry_reopens_the_subtasks_whose_failure_escaped,
    approvals_take_turns,
);

async fn fail_if(task: &Task, name: &str, is_down: bool) -> Result<(), WorkflowError> {
    task.step(name, async || if is_down { Err("down") } else { Ok(()) })
        .await
}

async fn create_job(agent: &CoordinationClient) -> String {
    let task = NewTask::titled("job").max_attempts(2).backoff(Duration::from_millis(1));
    agent.create_task(task).await.unwrap().key
}

async fn claim(agent: &CoordinationClient) -> Task {
    agent.claim_task([]).await.unwrap().unwrap()
}

async fn an_escaped_failure_is_retried_and_refunded(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let id = create_job(&agent).await;

    let worker = agent.worker([]).until_empty().run(async |task| {
        // In a handler without concurrent calls, the steps after the errors would be taken for undos.
        tokio::try_join!(task.step("left", ask_model), task.step("right", ask_model))?;

        let wrapped = fail_if(&task, "wrapped", task.attempt() == 1).await;
        task.step("log-1", ask_model).await?;
        wrapped.context("in a tool")?;

        let replaced = fail_if(&task, "replaced", task.attempt() == 2).await;
        task.step("log-2", ask_model).await?;
        replaced.map_err(|error| Failure::retry("no luck").caused_by(error))?;

        fail_if(&task, "panics", task.attempt() == 3).await.unwrap();
        Ok(())
    });
    let summary = wait::for_future("the worker", worker).await.unwrap();

    assert_eq!((summary.retried, summary.completed), (3, 1));
    assert_eq!(find_task(&agent, &id).await.attempt, 4);
}

async fn a_worker_keeps_a_failure_that_was_undone(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let id = create_job(&agent).await;
    let book = async |is_down| {
        let worker = agent.worker([]).limit(1).run(move |task| async move {
            task.step("hotel", ask_model).await?;
            let flight = fail_if(&task, "flight", is_down).await;
            if flight.is_err() {
                task.step("cancel-hotel", ask_model).await?;
            }
            Ok(flight?)
        });
        worker.await.unwrap();
        find_task(&agent, &id).await
    };

    assert_eq!(book(true).await.status, TaskStatus::Failed);
    assert!(agent.retry_task(&id).await.unwrap_err().is_unsafe_retry());
    agent.restart_task_from(&id, "hotel").await.unwrap();
    assert_eq!(step_names(&agent, &book(false).await).await, ["hotel", "flight"]);
}

async fn a_retry_reopens_the_subtasks_whose_failure_escaped(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let id = create_job(&agent).await;
    let handle = async |task: Arc<Task>| {
        if task.title() == "part" {
            return Ok(fail_if(&task, "work", task.detail().failed_attempts.is_empty()).await?);
        }
        let parts = task
            .subtasks("parts", [NewTask::titled("part").max_attempts(1)])
            .await?;
        task.step("log", ask_model).await?;
        Ok(parts[0].result::<()>()?)
    };

    agent.worker([]).until_empty().run(handle).await.unwrap();
    agent.retry_task(&id).await.unwrap();
    assert_eq!(agent.worker([]).until_empty().run(handle).await.unwrap().completed, 2);
}

async fn approvals_take_turns(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let id = create_job(&agent).await;
    let handle = async |task: Arc<Task>| {
        tokio::try_join!(
            task.approval("a", "Refund A").into_future(),
            task.approval("b", "Refund B").into_future()
        )?;
        Ok(())
    };

    for name in ["a", "b"] {
        let task = run_once(&agent, &id, handle).await;
        assert_eq!(task.facts().wait().unwrap().step, name);
        vote(&agent, &task, Ballot::approve()).await;
    }
    assert_eq!(run_once(&agent, &id, handle).await.status, TaskStatus::Completed);
}

#[tokio::test]
async fn a_dropped_step_never_runs_again_after_its_fallback() {
    let env = TestEnv::sqlite();
    let agent = env.session("worker").await.unwrap();
    create_job(&agent).await;

    for is_replay in [false, true] {
        let task = claim(&agent).await;
        let slow = task.step("slow", || {
            assert!(!is_replay);
            std::future::pending::<Result<String, Failure>>()
        });
        timeout(Duration::from_millis(100), slow).await.unwrap_err();
        task.step("fallback", ask_model).await.unwrap();
        task.release().await.unwrap();
    }

    let task = claim(&agent).await;
    let replayed = wait::for_future("the step", task.step("slow", ask_model)).await;
    assert!(replayed.unwrap_err().to_string().contains("can't be rebuilt"));
}

#[tokio::test]
async fn repeated_failures_take_no_room() {
    let env = TestEnv::sqlite();
    let agent = env.session("worker").await.unwrap();
    create_job(&agent).await;

    for is_down in [true, false] {
        let task = claim(&agent).await;
        for _ in 0..=limits::STEPS_AT_ONCE {
            let tried = fail_if(&task, "poll", is_down).await;
            assert!(matches!(tried, Err(WorkflowError::Failed { .. })));
        }
        fail_if(&task, "poll", false).await.unwrap();
        task.release().await.unwrap();

        let store = agent.store().await.unwrap();
        let (_, entries) = store.call_log_with_entries(&task.detail().task.id).await.unwrap();
        assert!(entries.unwrap().len() < 1_000);
    }
}

#[tokio::test]
async fn an_error_says_what_kind_it_is_and_prints_its_cause() {
    let env = TestEnv::sqlite();
    let agent = env.session("worker").await.unwrap();
    create_job(&agent).await;
    let task = claim(&agent).await;

    let passing = fail_if(&task, "pay", true).await.unwrap_err();
    let sold_out = async || Err::<(), _>(Failure::fatal("sold out"));
    let fatal = task.step("ship", sold_out).await.unwrap_err();
    let silence = task.receive::<()>("reply").timeout(Duration::ZERO).await.unwrap_err();
    let misuse = task.step("reply", ask_model).await.unwrap_err();

    let errors = [&passing, &fatal, &silence, &misuse];
    assert_eq!(errors.map(WorkflowError::is_fatal), [false, true, true, true]);
    assert_eq!(format!("{fatal}"), "step `ship` failed");
    assert_eq!(format!("{fatal:#}"), "step `ship` failed: sold out");

    // Whichever way it becomes a failure, it keeps its cause.
    assert_eq!(Failure::retry(&passing).reason(), "step `pay` failed: down");
    assert_eq!(Failure::from(passing).reason(), "step `pay` failed: down");
    assert_eq!(
        Failure::retry(anyhow::Error::new(fatal)).reason(),
        "step `ship` failed: sold out"
    );
}

#[tokio::test]
async fn a_fatal_error_may_escape_after_an_undo() {
    let env = TestEnv::sqlite();
    let agent = env.session("worker").await.unwrap();
    let id = create_job(&agent).await;

    let worker = agent.worker([]).until_empty().run(async |task| {
        let shipped = task
            .step("ship", async || Err::<(), _>(Failure::fatal("sold out")))
            .await;
        task.step("refund", ask_model).await?;
        Ok(shipped?)
    });
    wait::for_future("the worker", worker).await.unwrap();
    let task = find_task(&agent, &id).await;
    assert_eq!(task.error.as_deref(), Some("step `ship` failed: sold out"));
}
