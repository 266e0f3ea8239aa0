//! What a worker costs, beside BullMQ's and Celery's.

use std::path::PathBuf;
use std::time::Instant;

use redis::{Client, InfoDict};

use crate::peers::{install_python, start_node, start_python};
use crate::place::{Place, start_redis};
use crate::process::Process;
use crate::tasks::{create, work_in_slots};
use crate::{Outcome, Rounds};

const TASKS_PER_ROUND: usize = 4_000;

/// Compares the CPU time that the Redis server spends per task, for workers with one slot.
///
/// Under callgrind, the script has no hot spot. Redis commands and MessagePack together take about as many instructions
/// as BullMQ's whole script, and the rest is spread across the rules. Caching decoded records saves under 5%. Even
/// without the event log and the replay slot, a task would only take 9% fewer.
pub(crate) async fn measure_redis_cpu(place: &Place) -> Outcome<Rounds> {
    let server = place.redis()?;
    let client = place.on_redis(&server, "ann").await?;
    let mut bullmq = start_node("bullmq.mjs", &[&server.url(), "1"])?;

    let mut bare = Client::open(server.url())?.get_multiplexed_async_connection().await?;
    let mut cpu_seconds = async || {
        let info: InfoDict = redis::cmd("INFO").arg("cpu").query_async(&mut bare).await?;
        let seconds = |name| info.get::<f64>(name).ok_or("Redis hides its CPU time");
        Outcome::Ok(seconds("used_cpu_user")? + seconds("used_cpu_sys")?)
    };

    let tasks = place.times(TASKS_PER_ROUND);
    let mut rounds = Vec::new();
    for _ in 0..=place.rounds(5) {
        create(&client, tasks).await?;
        bullmq.ask("add", tasks)?;

        let start = cpu_seconds().await?;
        work_in_slots(&client, 1, tasks).await?;
        let middle = cpu_seconds().await?;
        bullmq.ask("work", tasks)?;
        let end = cpu_seconds().await?;

        rounds.push([middle - start, end - middle].map(|seconds| seconds / tasks as f64));
    }
    Ok(rounds.split_off(1))
}

/// Compares the throughput of the two asyncio workers, with one slot and with 50.
pub(crate) async fn measure_python(place: &Place, python: Option<PathBuf>) -> Outcome<[Rounds; 2]> {
    let python = python.map_or_else(install_python, Ok)?;
    let server = place.redis()?;
    let dir = place.workspace("redis")?;
    let tasks = place.times(TASKS_PER_ROUND);

    let measure = |slots: &str| {
        let start = |queue| start_python(&python, "workers.py", &dir, &[queue, &server.url(), slots]);
        let mut ours = start("agentcoord")?;
        let mut theirs = start("bullmq")?;

        let mut rounds = Vec::new();
        for _ in 0..=place.rounds(5) {
            rounds.push([
                tasks_per_second(&mut ours, tasks)?,
                tasks_per_second(&mut theirs, tasks)?,
            ]);
        }
        Outcome::Ok(rounds.split_off(1))
    };
    Ok([measure("1")?, measure("50")?])
}

/// Compares `enqueue` and `agentcoord worker` with Celery. Returns the rates of queuing, of running, and of both in turn.
pub(crate) async fn measure_command(place: &Place, python: Option<PathBuf>) -> Outcome<[Rounds; 3]> {
    const PROCESSES: usize = 2;

    let python = python.map_or_else(install_python, Ok)?;
    let server = start_redis();
    let tasks = place.times(TASKS_PER_ROUND);

    let start = |queue: &str| {
        let dir = place.workspace(queue)?;
        start_python(
            &python,
            "services.py",
            &dir,
            &[queue, &server.url(), &PROCESSES.to_string()],
        )
    };
    let measure = |service: &mut Process| {
        service.ask("hold", PROCESSES)?;
        let queuing = measure_rate(service, "add", tasks)?;
        let running = measure_rate(service, "work", tasks)?;
        Outcome::Ok([queuing, running, 1.0 / (1.0 / queuing + 1.0 / running)])
    };

    let mut ours = start("agentcoord")?;
    let mut theirs = start("celery")?;
    let mut rounds = Vec::new();
    for _ in 0..=place.rounds(5) {
        rounds.push([measure(&mut ours)?, measure(&mut theirs)?]);
    }
    Ok([0, 1, 2].map(|row| rounds[1..].iter().map(|pair| pair.map(|rates| rates[row])).collect()))
}

fn tasks_per_second(worker: &mut Process, tasks: usize) -> Outcome<f64> {
    worker.ask("add", tasks)?;
    measure_rate(worker, "work", tasks)
}

fn measure_rate(process: &mut Process, verb: &str, tasks: usize) -> Outcome<f64> {
    let start = Instant::now();
    process.ask(verb, tasks)?;
    Ok(tasks as f64 / start.elapsed().as_secs_f64())
}
