//! Waiting for messages, as a workflow's own unit tests would.

use std::sync::Arc;
use std::time::Duration;

use agentcoord::task::TaskStatus;
use agentcoord::workflow::WorkflowError;
use agentcoord::{Failure, Task};

use crate::support::start_workflow;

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
