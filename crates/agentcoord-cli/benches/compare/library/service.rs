//! What workers like those in `examples/service` cost on a rented server.

use std::sync::Arc;
use std::time::Duration;

use agentcoord::backend::{BackendChoice, Config, Connection, ProcessLifetime};
use agentcoord::core::history::PruneHistory;
use agentcoord::task::Definition;
use agentcoord::worker::Routes;
use agentcoord::{CoordinationClient, Failure, Task};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::traffic::{Traffic, count_connections};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use crate::memory::used_memory;
use crate::place::{Place, read_statistic, start_redis};
use crate::process::Process;
use crate::tasks::text;
use crate::{Outcome, Rounds, peers};

const SLOTS: usize = 4;
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(10);
const MAX_MEMORY_BYTES: f64 = 30e6;
const FLEET_SIZES: [usize; 2] = [100, 10];

const PUBLISH: Definition<String, String> = Definition::new("publish");

/// Returns each idle worker's commands an hour, and its connections.
pub(crate) async fn idle(place: &Place, count: usize) -> Outcome<[Rounds; 2]> {
    let servers = [start_redis(), start_redis()];
    let _peers = peers::start_node("bullmq-idle.mjs", &[&servers[1].url(), &count.to_string()])?;

    let mut workers = JoinSet::new();
    for host in 0..count {
        let client = place.on_host(&servers[0], &format!("host-{host}"), "worker").await?;
        workers.spawn(async move { client.worker([]).concurrency(SLOTS).run_routes(routes()).await });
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

/// Counts the commands, including those that scripts run, that one process's start and exit add to an idle fleet's.
///
/// These hosts share a kernel, so each of their leaders can watch the process. That's the worst case, because a leader on
/// another machine doesn't even hear of it.
pub(crate) async fn start_and_exit(place: &Place) -> Outcome<Rounds> {
    let servers = FLEET_SIZES.map(|_| start_redis());
    let mut hosts = Vec::new();
    for (server, size) in servers.iter().zip(FLEET_SIZES) {
        for host in 0..size {
            hosts.push(place.on_host(server, &format!("{size}-{host}"), "worker").await?);
        }
    }
    sleep(HEARTBEAT_INTERVAL / 2).await;

    // Any period of this length has the same heartbeats and checks.
    let count_commands = async |has_process: bool| {
        let read_total = |side: usize| read_statistic(&servers[side], "total_commands_processed");
        let end = Instant::now() + HEARTBEAT_INTERVAL;
        let before = [read_total(0)?, read_total(1)?];

        if has_process {
            for (server, size) in servers.iter().zip(FLEET_SIZES) {
                let dir = place.workspace(&format!("{size}-script"))?;
                Process::of(["work".as_ref(), dir.as_os_str(), server.url().as_ref()])?.finish()?;
            }
        }
        sleep_until(end).await;
        Outcome::Ok([read_total(0)? - before[0], read_total(1)? - before[1]])
    };

    let mut rounds = Vec::new();
    for _ in 0..place.rounds(3) {
        let idle = count_commands(false).await?;
        let busy = count_commands(true).await?;
        rounds.push([busy[0] - idle[0], busy[1] - idle[1]]);
    }

    for host in hosts {
        host.close().await?;
    }
    Ok(rounds)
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
            api.create_task(PUBLISH.task(text())?).await?;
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
            .run_routes(routes())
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

fn routes() -> Routes {
    Routes::new().route(PUBLISH, publish)
}

async fn publish(task: Arc<Task>, _page: String) -> Result<String, Failure> {
    let draft = task.step("draft", || async { anyhow::Ok(text()) }).await?;
    let lock = task.lock_file(format!("pages/{}", task.id())).await?;
    let result = task.step("upload", || async { anyhow::Ok(draft) }).await?;
    lock.release().await?;
    Ok(result)
}
