//! Waiting for tasks: how soon a waiter wakes, and what a wait costs.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use agentcoord::backend::BackendChoice;
use agentcoord::core::task::SettleTask;
use agentcoord::{CoordinationClient, NewTask};
use futures_util::future::try_join_all;
use tokio::task::JoinSet;

use crate::peers::start_node;
use crate::place::{Place, session};
use crate::process::Process;
use crate::tasks::{new_task, text};
use crate::{Outcome, Rounds};

/// How long each task takes, which gives its waiter time to go idle. `bullmq-wait.mjs` uses the same.
const WORK: Duration = Duration::from_millis(5);
const SAMPLES_PER_ROUND: usize = 500;
const CONCURRENT_WAITS: usize = 10_000;
/// Long enough for every wait to have read its task.
const SETTLE: Duration = Duration::from_secs(3);

/// Measures the 99th percentile on Redis and on SQLite, each against BullMQ in the same round.
pub(crate) async fn measure_wake_up(place: &Place) -> Outcome<[Rounds; 2]> {
    let server = place.redis()?;
    let teams = [
        (
            place.on_redis(&server, "lead").await?,
            place.on_redis(&server, "worker").await?,
        ),
        (
            place.on_sqlite("files", "lead").await?,
            place.on_sqlite("files", "worker").await?,
        ),
    ];
    let mut bullmq = start_node("bullmq-wait.mjs", &[&server.url()])?;

    let samples = place.times(SAMPLES_PER_ROUND);
    let mut rows = [Rounds::new(), Rounds::new()];
    for _ in 0..=place.rounds(5) {
        bullmq.order("wait", samples)?;
        let theirs = p99(serde_json::from_str(&bullmq.answer()?)?);

        for ((lead, worker), row) in teams.iter().zip(&mut rows) {
            let mut seconds = Vec::new();
            for _ in 0..samples {
                seconds.push(time_wake_up(lead, worker).await?.as_secs_f64());
            }
            row.push([p99(seconds), theirs]);
        }
    }

    // The first round warms up.
    Ok(rows.map(|mut row| row.split_off(1)))
}

/// Returns the time from just before the worker completes a task until the waiter has its result.
async fn time_wake_up(lead: &CoordinationClient, worker: &CoordinationClient) -> Outcome<Duration> {
    let id = lead.create_task(new_task()?).await?.key;

    let work = async {
        let task = worker.claim_task([]).await?.ok_or("no task")?;
        tokio::time::sleep(WORK).await;
        let finished = Instant::now();
        task.complete(text()).await?;
        Outcome::Ok(finished)
    };
    let wait = async {
        lead.wait_task(&id).await?.result::<String>()?;
        Outcome::Ok(Instant::now())
    };

    let (finished, woke) = tokio::try_join!(work, wait)?;
    Ok(woke - finished)
}

fn p99(mut samples: Vec<f64>) -> f64 {
    samples.sort_by(f64::total_cmp);
    samples[samples.len() * 99 / 100]
}

/// Compares the memory per wait for two numbers of waits, each in a new process.
pub(crate) async fn measure_memory(place: &Place) -> Outcome<Rounds> {
    let server = place.redis()?;
    let dir = place.workspace("redis")?;
    let url = server.url();

    let bytes_per_wait = |waits: usize| {
        let mut process = Process::of(["wait".as_ref(), dir.as_os_str(), url.as_ref()])?;
        process.order("wait", waits)?;
        Outcome::Ok(process.answer()?.parse::<f64>()? / waits as f64)
    };

    let many = place.times(CONCURRENT_WAITS);
    (0..place.rounds(3))
        .map(|_| Ok([bytes_per_wait(many)?, bytes_per_wait(many / 10)?]))
        .collect()
}

/// Starts as many waits as stdin asks for, and prints how much memory they took once they've all ended.
pub(crate) async fn wait_on_order(dir: PathBuf, redis_url: String) -> Outcome<()> {
    let client = session(dir, "lead")
        .redis_url(redis_url)
        .backend(BackendChoice::Redis)
        .namespace("bench")
        .await?;
    println!("ready");

    let order = std::io::stdin().lines().next().ok_or("no order")??;
    let count = order.trim_start_matches("wait ").parse()?;
    let mut ids = Vec::new();
    for _ in 0..count {
        // One at a time, so that no large, freed buffer is left for the waits to reuse.
        ids.push(client.create_task(NewTask::titled("Summarize")).await?.key);
    }

    let before = resident_bytes()?;
    let waits: JoinSet<_> = ids.iter().map(|id| client.wait_task(id).into_future()).collect();
    tokio::time::sleep(SETTLE).await;
    let used = resident_bytes()?.saturating_sub(before);

    try_join_all(ids.iter().map(|id| {
        client.run(SettleTask {
            key: id.clone(),
            note: None,
        })
    }))
    .await?;
    for outcome in waits.join_all().await {
        outcome?.result::<()>()?;
    }
    println!("{used}");
    Ok(client.close().await?)
}

fn resident_bytes() -> Outcome<usize> {
    let status = std::fs::read_to_string("/proc/self/status").map_err(|_| "this row needs Linux")?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kibibytes: usize = line.ok_or("no VmRSS")?.trim_end_matches("kB").trim().parse()?;
    Ok(kibibytes * 1024)
}
