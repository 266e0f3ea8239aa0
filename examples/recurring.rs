//! Creates a task every minute. Run as many copies as you like: each minute still gets exactly one task.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use agentcoord::{CoordinationClient, NewTask, Result};

#[tokio::main]
async fn main() -> Result<()> {
    let coord = CoordinationClient::session("scheduler").use_settings().await?;
    schedule(&coord, "triage", Duration::from_secs(60)).await
}

pub(crate) async fn schedule(coord: &CoordinationClient, name: &str, period: Duration) -> Result<()> {
    loop {
        // Every process computes the same start time, so they all use the same key.
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let run = now.as_millis() / period.as_millis() + 1;
        let start = Duration::from_millis((run * period.as_millis()) as u64);

        let task = NewTask::titled(name).tag(name).not_before(UNIX_EPOCH + start);
        coord
            .create_task(task.key(format!("{name}/{}", start.as_millis())))
            .await?;
        tokio::time::sleep(start - now).await;
    }
}
