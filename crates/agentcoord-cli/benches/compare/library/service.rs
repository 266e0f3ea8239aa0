//! What workers like those in `examples/service` cost on a rented server.

use std::sync::Arc;
use std::time::Duration;

use agentcoord::backend::{BackendChoice, Config, Connection, ProcessLifetime};
use agentcoord::core::history::PruneHistory;
use agentcoord::{CoordinationClient, Failure, NewTask, Task};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::traffic::{Traffic, count_connections};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::memory::used_memory;
use crate::place::{Place, start_redis};
use crate::{Outcome, Rounds, peers};

const SLOTS: usize = 4;
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(10);
const MAX_MEMORY_BYTES: f64 = 30e6;

/// Returns each idle worker's commands an hour, and its connections.
pub(crate) async fn idle(place: &Place, count: usize) -> Outcome<[Rounds; 2]> {
    let servers = [start_redis(), start_redis()];
    let _peers = peers::start_node("bullmq-idle.mjs", &[&servers[1].url(), &count.to_string()])?;

    let mut workers = JoinSet::new();
    for host in 0..count {
        let client = place.on_host(&servers[0], &format!("host-{host}"), "worker").await?;
        workers.spawn(async move { client.worker([]).concurrency(SLOTS).run(publish).await });
        // Real workers don't send their heartbeats in unison.
        sleep(HEARTBEAT_INTERVAL / count as u32).await;
    }
    sleep(HEARTBEAT_INTERVAL).await;

    let period = Duration::from_secs(place.times(300) as u64);
    let traffic = servers.each_ref().map(Traffic::record);
    sleep(period).await;

    let worker_hours = count as f64 * period.as_secs_f64() / 3600.0;
    let commands = traffic.map(|mut traffic| traffic.take().len() as f64 / worker_hours);
    let connections = servers
        .each_ref()
        .map(|server| count_connections(server) as f64 / count as f64);
    Ok([vec![commands], vec![connections]])
}

/// Runs 50 tasks a second on a small server. Fails if any of them is refused or doesn't complete.
pub(crate) async fn peak_memory(place: &Place) -> Outcome<Rounds> {
    let server = start_redis();
    server.command(&["CONFIG", "SET", "maxmemory", &MAX_MEMORY_BYTES.to_string()]);
    let api = open_session(place, &server, "api").await?;
    let publisher = open_session(place, &server, "publisher").await?;
    let count = place.times(20_000) as u64;

    let create_tasks = async {
        let mut peak = 0.0;
        let mut arrivals = tokio::time::interval(Duration::from_millis(20));
        for number in 0..count {
            arrivals.tick().await;
            api.create_task(NewTask::titled(format!("page-{number}")).payload(text())?)
                .await?;
            if number % 10 == 0 {
                peak = used_memory(&server)?.max(peak);
            }
        }
        Outcome::Ok(peak)
    };
    let work = async {
        Ok(publisher
            .worker([])
            .concurrency(SLOTS)
            .limit(count)
            .run(publish)
            .await?)
    };

    let (peak, summary) = tokio::try_join!(create_tasks, work)?;
    if summary.completed != count {
        return Err(format!("only {} of {count} tasks completed", summary.completed).into());
    }
    Ok(vec![[peak, MAX_MEMORY_BYTES]])
}

async fn open_session(place: &Place, server: &RedisServer, name: &str) -> Outcome<CoordinationClient> {
    let dir = place.workspace(name)?;
    let config = Config {
        redis_url: Some(server.url()),
        backend: BackendChoice::Redis,
        namespace: Some("bench".to_owned()),
        retention: PruneHistory {
            keep: 5_000,
            ..PruneHistory::default()
        },
        ..Config::new(&dir, dir.join("state"))
    };
    let connection = Connection::open(config, ProcessLifetime::LongRunning).await?;
    Ok(CoordinationClient::session(name).dir(dir).on(connection).await?)
}

async fn publish(task: Arc<Task>) -> Result<String, Failure> {
    let draft = task.step("draft", || async { anyhow::Ok(text()) }).await?;
    let lock = task.lock_file(format!("pages/{}", task.title())).await?;
    let result = task.step("upload", || async { anyhow::Ok(draft) }).await?;
    lock.release().await?;
    Ok(result)
}

fn text() -> String {
    "x".repeat(200)
}
