//! A task asks once, and acts on what people saw.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use agentcoord::approval::Ballot;
use agentcoord::task::TaskStatus;
use agentcoord::workflow::WorkflowError;
use agentcoord::{Failure, Task};

use super::{ask_model, awaited_request, run_once, step_names, vote};
use crate::support::find_task;
use crate::support::test_env::TestEnv;

on_both_backends!(
    another_worker_continues_after_a_deploy,
    approval_never_covers_another_action,
    only_the_dates_and_times_in_a_description_may_change,
    replay_cannot_skip_a_rejected_request,
    retry_only_repeats_the_last_request,
    retry_asks_again_after_an_expiry_or_a_cancellation,
);

async fn another_worker_continues_after_a_deploy(env: &TestEnv) {
    async fn handle(task: Arc<Task>, description: &str) -> Result<(), Failure> {
        // Each map has its own order.
        let payload: HashMap<_, _> = (0..20).map(|number| (number, number)).collect();
        task.approval("publish", description).payload(payload).await?;
        Ok(())
    }

    let old = env.session("old").await.unwrap();
    let id = old.create_task("job").await.unwrap().key;
    let task = run_once(&old, &id, |task| handle(task, "Publish it")).await;
    old.close().await.unwrap();

    let new = env.session("new").await.unwrap();
    vote(&new, &task, Ballot::approve()).await;
    let task = run_once(&new, &id, |task| handle(task, "Publish the page")).await;
    assert_eq!((task.status, task.attempt), (TaskStatus::Completed, 1));
}

async fn replay_cannot_skip_a_rejected_request(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    for has_step in [true, false] {
        let id = agent.create_task("job").await.unwrap().key;
        let ask = async |task: Arc<Task>| Ok(task.approval("review", "Refund it").await?.id);
        let waiting = run_once(&agent, &id, ask).await;
        vote(&agent, &waiting, Ballot::reject("fraud")).await;

        // A worker that has never seen a workflow has to notice too.
        let other = env.session(&format!("other-{has_step}")).await.unwrap();
        let skip = move |task: Arc<Task>| async move {
            if has_step {
                task.step("pay", ask_model).await?;
            }
            Ok(())
        };
        let task = run_once(&other, &id, skip).await;

        let error = task.error.clone().unwrap();
        assert!(error.contains("without reaching the approval `review`"), "{error}");
        assert_eq!(step_names(&agent, &task).await, ["review"]);
    }
}

async fn approval_never_covers_another_action(env: &TestEnv) {
    async fn ask_differently(task: Arc<Task>) -> Result<(), Failure> {
        let request = task.approval("publish", "Publish it");
        match task.title() {
            "payload" => request.payload(ask_model().await?).await?,
            "diff" => request.payload("draft").diff("+ more").await?,
            _ => request.payload("draft").quorum(2).await?,
        };
        Ok(())
    }

    let agent = env.session("worker").await.unwrap();
    for difference in ["payload", "diff", "voting policy"] {
        let id = agent.create_task(difference).await.unwrap().key;
        let ask = async |task: Arc<Task>| Ok(task.approval("publish", "Publish it").payload("draft").await?.id);
        let waiting = run_once(&agent, &id, ask).await;
        vote(&agent, &waiting, Ballot::approve()).await;

        let task = run_once(&agent, &id, ask_differently).await;
        assert_eq!(task.status, TaskStatus::Failed);
        assert!(
            task.error
                .as_ref()
                .unwrap()
                .contains(&format!("its {difference} differs"))
        );

        agent.retry_task(&id).await.unwrap();
        let task = run_once(&agent, &id, ask_differently).await;
        assert_ne!(awaited_request(&task), awaited_request(&waiting));
    }
}

async fn only_the_dates_and_times_in_a_description_may_change(env: &TestEnv) {
    async fn handle(task: Arc<Task>, amount: &str, date: &str, time: u64) -> Result<String, Failure> {
        let description = format!("Refund ${amount}, as asked on {date} ({time})");
        Ok(task.approval("refund", description).payload("order-7").await?.id)
    }

    let agent = env.session("worker").await.unwrap();
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
    for (amount, status) in [("40", TaskStatus::Completed), ("4,000", TaskStatus::Failed)] {
        let id = agent.create_task("job").await.unwrap().key;
        let waiting = run_once(&agent, &id, move |task| handle(task, "40", "2027-01-15 08:00", now)).await;
        vote(&agent, &waiting, Ballot::approve()).await;

        let task = run_once(&agent, &id, move |task| {
            handle(task, amount, "2027-01-16 09:30", now + 90)
        })
        .await;
        assert_eq!(task.status, status, "{task:?}");
        let is_explained = |error: &String| error.contains("the numbers in its description differ");
        assert!(task.error.iter().all(is_explained), "{task:?}");
    }
}

async fn retry_only_repeats_the_last_request(env: &TestEnv) {
    async fn handle(task: Arc<Task>) -> Result<String, Failure> {
        let Err(WorkflowError::Denied { outcome, .. }) = task.approval("editor", "Publish it").await else {
            return Err(Failure::fatal("the editor always objects"));
        };
        task.approval("owner", "Overrule the editor").await?;
        Ok(outcome.note().unwrap().to_owned())
    }

    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("job").await.unwrap().key;
    for note in ["too long", "agreed"] {
        vote(&agent, &run_once(&agent, &id, handle).await, Ballot::reject(note)).await;
    }
    assert_eq!(run_once(&agent, &id, handle).await.status, TaskStatus::Failed);

    agent.retry_task(&id).await.unwrap();
    let task = run_once(&agent, &id, handle).await;
    assert_eq!(task.facts().wait().unwrap().step, "owner");
    vote(&agent, &task, Ballot::approve()).await;

    assert_eq!(run_once(&agent, &id, handle).await.status, TaskStatus::Completed);
    assert_eq!(agent.task(&id).await.unwrap().result.unwrap(), r#""too long""#);
}

async fn retry_asks_again_after_an_expiry_or_a_cancellation(env: &TestEnv) {
    async fn ask(task: Arc<Task>, expiry: Duration) -> Result<String, Failure> {
        Ok(task.approval("publish", "Publish it").expires_in(expiry).await?.id)
    }

    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("job").await.unwrap().key;
    // This takes two runs, unless the request has expired by the time that the first one looks at it.
    let worker = agent.worker([]).until_empty();
    worker.run(|task| ask(task, Duration::from_millis(50))).await.unwrap();
    let task = find_task(&agent, &id).await;
    assert!(task.error.as_ref().unwrap().ends_with("expired"), "{task:?}");

    for requests in [2, 3] {
        agent.retry_task(&id).await.unwrap();
        awaited_request(&run_once(&agent, &id, |task| ask(task, Duration::from_secs(3_600))).await);
        assert_eq!(
            agent.store().await.unwrap().approvals().list(None).await.unwrap().len(),
            requests
        );
        agent.cancel_task(&id, None).await.unwrap();
    }
}
