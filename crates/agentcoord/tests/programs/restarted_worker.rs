//! A batch that is killed and started again. `python/tests/test_mixed_workers.py` describes its argument.

use agentcoord::CoordinationClient;

#[tokio::main]
async fn main() -> agentcoord::Result<()> {
    let mode = std::env::args().nth(1).unwrap_or_default();
    let session = CoordinationClient::session("batch").await?;
    if mode == "lock" {
        session.lock_file("a.py").await?.release().await?;
    }

    let hangs = mode == "hang";
    let worker = session.worker("work").until_empty().run(move |task| async move {
        let _lock = task.lock_file("a.py").await?;
        if hangs {
            std::fs::write("running", "")?;
            std::future::pending::<()>().await;
        }
        Ok(())
    });
    worker.await?;
    session.close().await
}
