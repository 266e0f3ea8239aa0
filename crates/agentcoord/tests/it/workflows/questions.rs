//! A question returns what a person has replied.

use std::sync::Arc;

use agentcoord::approval::Ballot;
use agentcoord::core::approval::digest_reply;
use agentcoord::core::audit::AuditLog;
use agentcoord::task::TaskStatus;
use agentcoord::workflow::WorkflowError;
use agentcoord::{Error, Failure, Task};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{ask_model, awaited_request, list_requests, read_result, run_once, step_names, vote};
use crate::support::start_workflow;
use crate::support::test_env::TestEnv;

on_both_backends!(
    the_handler_gets_the_edited_payload_or_else_the_original,
    a_reply_that_does_not_fit_reopens_the_question,
    only_a_question_takes_a_reply_and_one_without_a_payload_needs_it,
);

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Refund {
    amount: u32,
}

async fn review(task: Arc<Task>) -> Result<Refund, Failure> {
    let question = task.ask("review", "Check this refund");
    let refund = question.payload(Refund { amount: 40 }).await?;
    task.receive::<()>("end").await?;
    Ok(refund)
}

async fn the_handler_gets_the_edited_payload_or_else_the_original(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    for (ballot, amount) in [
        (Ballot::reply(Refund { amount: 25 }).unwrap(), 25),
        (Ballot::approve(), 40),
    ] {
        let id = agent.create_task("job").await.unwrap().key;
        vote(&agent, &run_once(&agent, &id, review).await, ballot).await;
        run_once(&agent, &id, review).await;

        agent.send_to_task(&id, ()).await.unwrap();
        run_once(&agent, &id, review).await;
        assert_eq!(read_result::<Refund>(&agent, &id).await, Refund { amount });
    }

    let audit = agent.store().await.unwrap().read(0, 1_000).await.unwrap().items;
    let digest = digest_reply(r#"{"amount":25}"#);
    assert_eq!(audit.iter().filter(|item| item.entry.contains(&digest)).count(), 1);
}

async fn a_reply_that_does_not_fit_reopens_the_question(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("job").await.unwrap().key;
    let mut task = run_once(&agent, &id, review).await;

    for (reply, problem) in [
        (json!({"amount": "lots"}), "lots"),
        (json!({}), "missing field `amount`"),
    ] {
        let previous = awaited_request(&task);
        vote(&agent, &task, Ballot::reply(reply).unwrap()).await;
        task = run_once(&agent, &id, review).await;

        let request = agent.approval(awaited_request(&task)).look().await.unwrap();
        let question = request.question.clone().unwrap();
        assert_eq!(question.previous, Some(previous));
        assert!(question.problem.unwrap().contains(problem), "{request:?}");
    }

    vote(&agent, &task, Ballot::reply(Refund { amount: 25 }).unwrap()).await;
    agent.send_to_task(&id, ()).await.unwrap();
    let task = run_once(&agent, &id, review).await;
    assert_eq!(read_result::<Refund>(&agent, &id).await, Refund { amount: 25 });
    assert_eq!(
        step_names(&agent, &task).await,
        ["review", "review#2", "review#3", "end"]
    );
}

async fn only_a_question_takes_a_reply_and_one_without_a_payload_needs_it(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("job").await.unwrap().key;
    run_once(&agent, &id, async |task: Arc<Task>| {
        let amount = task.ask::<u32>("amount", "How much?").into_future();
        Ok(tokio::try_join!(amount, task.approval("go", "Go on").into_future())?.0)
    })
    .await;

    for (name, ballot) in [("amount", Ballot::approve()), ("go", Ballot::reply(7).unwrap())] {
        let request = list_requests(&agent, name).await.remove(0);
        let refusal = agent.connection().vote("ada", &request, ballot).await.unwrap_err();
        assert!(matches!(refusal, Error::Invalid { field: "reply", .. }), "{refusal:?}");
    }
}

#[tokio::test]
async fn a_rejection_is_a_denial() {
    let ask = async |task: Arc<Task>| match task.ask::<u32>("amount", "How much?").await {
        Err(WorkflowError::Denied { outcome, .. }) => Ok(outcome.note().map(str::to_owned)),
        other => Err(Failure::fatal(format!("{other:?}"))),
    };
    let mut test = start_workflow("Ask", ask).await;
    test.reply("lots").await.unwrap();
    test.reject("ask Bob").await.unwrap();
    assert_eq!(test.result::<String>().await.unwrap(), "ask Bob");
}

#[tokio::test]
async fn a_reply_is_never_used_for_another_draft() {
    let ask = async |task: Arc<Task>| {
        let question = task.ask::<String>("review", "Check this reply");
        Ok::<_, Failure>(question.payload(ask_model().await?).await?)
    };
    let mut test = start_workflow("Ask", ask).await;
    test.reply("Thank you").await.unwrap();

    let task = test.task().await.unwrap().task;
    assert_eq!(task.status, TaskStatus::Failed);
    assert!(task.error.as_ref().unwrap().contains("its payload differs"), "{task:?}");
}
