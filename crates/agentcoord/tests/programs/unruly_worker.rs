//! A worker that reads its repository, forks and cancels its own requests.
//!
//! `python/tests/test_mixed_workers.py` runs it as `unruly_worker NAME SEED LOG`, and describes the log.
#![allow(clippy::unwrap_used, reason = "the test notices when a worker fails")]

#[cfg(unix)]
#[tokio::main]
async fn main() -> agentcoord::Result<()> {
    use std::io::Write;
    use std::sync::Arc;
    use std::time::Duration;

    use agentcoord::{CoordinationClient, Task};
    use agentcoord_testkit::disturbance;
    use agentcoord_testkit::random::Random;
    use serde_json::Value;

    let [_, name, seed, log] = std::env::args().collect::<Vec<_>>().try_into().unwrap();
    let seed: u64 = seed.parse().unwrap();
    let log = std::fs::File::options().append(true).open(log).unwrap();
    let record = Arc::new(move |line: String| (&log).write_all(format!("{line}\n").as_bytes()).unwrap());

    let session = CoordinationClient::session(&name).await?;
    disturbance::start(&std::env::current_dir().unwrap(), seed);

    let worker = session.worker("work").concurrency(2);
    let handle = move |task: Arc<Task>| {
        let session = session.clone();
        let name = name.clone();
        let record = Arc::clone(&record);
        async move {
            if task.title() == "endless" {
                std::future::pending::<()>().await;
            }
            let payload: Value = task.payload()?;
            let path = payload["path"].as_str().unwrap();
            let mut random = Random::new(seed ^ payload["number"].as_u64().unwrap());

            let abandoned = task.lock_file(path).wait(Duration::MAX).into_future();
            drop(tokio::time::timeout(Duration::from_micros(random.below(5_000) as u64), abandoned).await);

            let lock = task.lock_file(path).wait(Duration::MAX).await?;
            record(format!("enter {name} {path} {}", lock.token()));
            if random.one_in(4) {
                record(format!("created {}", session.create_task("follow-up").await?.key));
            }
            tokio::time::sleep(Duration::from_millis(random.below(20) as u64)).await;
            record(format!("exit {name} {path} {}", lock.token()));
            lock.release().await?;
            Ok(payload)
        }
    };
    worker.run(handle).await.map(drop)
}

#[cfg(not(unix))]
fn main() {}
