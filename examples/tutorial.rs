//! The service from the Rust tutorial. `python/tests/test_tutorial.py` follows that page with this program.
#![allow(clippy::print_stdout)]

use std::sync::Arc;
use std::{fs, io};

use agentcoord::prelude::*;

const REPLY: Definition<String, String> = Definition::new("reply");

async fn ask_model(question: &str) -> io::Result<String> {
    println!("Calling the model"); // A real call would cost money.
    Ok(format!("Thanks for asking: {question}"))
}

async fn send(task_id: &str, text: &str) -> io::Result<()> {
    fs::write(format!("outbox/{task_id}.txt"), format!("{text}\n"))
}

async fn reply(task: Arc<Task>, question: String) -> Result<String, Failure> {
    let draft = task.step("draft", || ask_model(&question)).await?;
    task.approval("review", "Send this reply").payload(&draft).await?;
    task.step("send", || send(task.id(), &draft)).await?;
    Ok(draft)
}

#[tokio::main]
async fn main() -> agentcoord::Result<()> {
    let coord = CoordinationClient::session("support").await?;
    let routes = Routes::new().route(REPLY, reply);
    coord.worker([]).run_routes(routes).await?;
    coord.close().await
}

#[tokio::test]
async fn a_rejected_reply_fails_its_task() -> agentcoord::Result<()> {
    let workspace = agentcoord::testing::TempWorkspace::new()?;
    let task = REPLY.task("Can I pay later?".to_owned())?;
    let routes = Routes::new().route(REPLY, reply);

    let mut test = workspace.run_routes(task, routes).await?;
    test.reject("Too vague").await?;
    assert_eq!(test.task().await?.task.status, TaskStatus::Failed);
    Ok(())
}
