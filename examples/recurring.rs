//! Creates a task every minute. Run as many copies as you like: each minute still gets exactly one task.

use agentcoord::{CoordinationClient, NewTask, Result};

#[tokio::main]
async fn main() -> Result<()> {
    let coord = CoordinationClient::session("triager").await?;
    schedule_triage(&coord, "* * * * *").await?;

    // The schedule runs in the background for as long as the client is open.
    coord.worker("triage").run(async |_| Ok("nothing new")).await?;
    coord.close().await
}

pub(crate) async fn schedule_triage(coord: &CoordinationClient, cron: &str) -> Result<()> {
    let task = NewTask::titled("Triage new issues").tag("triage");
    coord.schedule("triage", cron, task).await?;
    Ok(())
}
