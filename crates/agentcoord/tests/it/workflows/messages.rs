//! Waiting for messages.

use std::sync::Arc;
use std::time::Duration;

use agentcoord::task::TaskStatus;
use agentcoord::workflow::WorkflowError;
use agentcoord::{Failure, Task};

use super::{read_result, run_once};
use crate::support::start_workflow;
use crate::support::test_env::TestEnv;

on_both_backends!(
    each_topic_has_its_own_order,
    a_message_that_does_not_fit_stops_the_task_until_it_is_discarded,
);

const DAY: Duration = Duration::from_secs(86_400);

/// Collects messages, with `None` for each quiet day.
async fn chat(task: Arc<Task>) -> Result<Vec<Option<String>>, Failure> {
    task.approval("start", "Start the chat").await?;
    let mut heard = Vec::new();
    for turn in 0..5 {
        match task.receive(format!("turn-{turn}")).timeout(DAY).await {
            Err(WorkflowError::NoMessage { .. }) => heard.push(None),
            message => heard.push(Some(message?)),
        }
    }
    Ok(heard)
}

#[tokio::test]
async fn messages_and_timeouts_are_replayed_in_order() {
    let mut test = start_workflow("Chat", chat).await;
    test.send("early").await.unwrap();
    test.send("also early").await.unwrap();
    test.approve().await.unwrap();
    test.skip_time(DAY * 5 / 2).await.unwrap();
    assert_eq!(
        test.task().await.unwrap().task.note.as_deref(),
        Some("waiting for a message (step: turn-4)")
    );
    test.send("late").await.unwrap();

    let heard: serde_json::Value = test.result().await.unwrap();
    assert_eq!(heard, serde_json::json!(["early", "also early", null, null, "late"]));
}

#[tokio::test]
async fn retry_reopens_a_timeout_and_a_restart_gets_its_messages_again() {
    let add = async |task: Arc<Task>| {
        let first: u32 = task.receive("first").await?;
        Ok::<_, Failure>(first + task.receive::<u32>("second").timeout(DAY).await?)
    };
    let mut test = start_workflow("Add", add).await;
    test.skip_wait().await.unwrap_err();
    test.send(1).await.unwrap();
    test.skip_wait().await.unwrap();
    let task = test.task().await.unwrap().task;
    assert_eq!(task.status, TaskStatus::Failed);

    test.client().retry_task(&task.key).await.unwrap();
    test.run().await.unwrap();
    assert_eq!(test.task().await.unwrap().task.status, TaskStatus::Scheduled);
    test.client().restart_task(&task.key).await.unwrap();
    test.send(2).await.unwrap();
    assert_eq!(test.result::<u32>().await.unwrap(), 3);
}

async fn each_topic_has_its_own_order(env: &TestEnv) {
    async fn handle(task: Arc<Task>) -> Result<Vec<u32>, Failure> {
        let mut heard = vec![task.receive("next").topic("votes").await?];
        for _ in 0..2 {
            heard.push(task.receive("next").topic("pages").await?);
        }
        heard.push(task.receive("next").await?);
        Ok(heard)
    }

    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("job").await.unwrap().key;
    run_once(&agent, &id, handle).await;

    agent.send_to_task(&id, 1).topic("pages").await.unwrap();
    agent.send_to_task(&id, 2).await.unwrap();
    agent.send_to_task(&id, 3).topic("pages").await.unwrap();
    assert_eq!(agent.task(&id).await.unwrap().task.status, TaskStatus::Scheduled);

    agent.send_to_task(&id, 4).topic("votes").await.unwrap();
    run_once(&agent, &id, handle).await;
    assert_eq!(read_result::<Vec<u32>>(&agent, &id).await, [4, 1, 3, 2]);
}

async fn a_message_that_does_not_fit_stops_the_task_until_it_is_discarded(env: &TestEnv) {
    async fn handle(task: Arc<Task>) -> Result<u32, Failure> {
        let read = async || anyhow::Ok(task.receive::<u32>("amount").await?);
        Ok(read().await.map_err(|error| error.context("no amount"))?)
    }

    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("job").await.unwrap().key;
    for message in ["forty", "fifty"] {
        agent.send_to_task(&id, message).await.unwrap();
    }

    for message in ["forty", "fifty"] {
        for is_discarded in [false, true] {
            let task = run_once(&agent, &id, handle).await;
            assert_eq!((task.status, task.attempt), (TaskStatus::Failed, 1), "{task:?}");
            let error = task.error.as_ref().unwrap();
            assert!(error.contains(message) && error.contains("--resume"), "{error}");

            if is_discarded {
                agent.resume_task(&id).await.unwrap();
            } else {
                agent.retry_task(&id).await.unwrap();
            }
        }
    }

    assert_eq!(run_once(&agent, &id, handle).await.status, TaskStatus::Scheduled);
    agent.send_to_task(&id, 40).await.unwrap();
    run_once(&agent, &id, handle).await;
    assert_eq!(read_result::<u32>(&agent, &id).await, 40);
}

#[tokio::test]
async fn a_handler_can_skip_a_message_that_does_not_fit() {
    let first_number = async |task: Arc<Task>| loop {
        match task.receive::<u32>("amount").topic("amounts").await {
            Err(WorkflowError::Backend(agentcoord::Error::Invalid { .. })) => {}
            received => return received,
        }
    };
    let mut test = start_workflow("Read", first_number).await;
    test.send_on("amounts", "forty").await.unwrap();
    test.send_on("amounts", 40).await.unwrap();
    assert_eq!(test.result::<u32>().await.unwrap(), 40);
}
