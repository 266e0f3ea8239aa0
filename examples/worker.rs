//! Creates a task and runs a worker until the queue is empty.
#![allow(clippy::print_stdout)]

use agentcoord::{CoordinationClient, NewTask};

#[tokio::main]
async fn main() -> agentcoord::Result<()> {
    let session = CoordinationClient::session("resizer").await?;
    session
        .create_task(NewTask::titled("resize logo.png").tag("images"))
        .await?;

    let summary = session
        .worker("images")
        .concurrency(4)
        .until_empty()
        .run(|task| async move {
            task.progress("decoded", Some(10)).await?;
            Ok(task.title().len())
        })
        .await?;

    println!("{} done, {} failed", summary.completed, summary.failed);
    session.close().await
}
