//! What a busy process costs Redis: saving steps from many slots, watching many tasks, and waiting beside a worker.

use std::sync::Arc;

use agentcoord::{CoordinationClient, Failure, NewTask, Task};
use agentcoord_testkit::redis_server::RedisServer;
use futures_util::future::try_join_all;
use tokio::task::JoinSet;

use crate::place::{Place, read_statistic, start_redis};
use crate::{Outcome, Rounds};

const SLOTS: usize = 50;
const STEPS_PER_TASK: usize = 100;
const WATCHERS: usize = 40;
const NOTES: usize = 500;
const WAITERS: usize = 8;
const WORKFLOWS: usize = 1_000;

/// Returns Redis's CPU time per saved step, for one worker with many slots and for as many workers with one each.
pub(crate) async fn cpu_per_step(place: &Place) -> Outcome<Rounds> {
    let server = place.redis()?;
    let client = place.on_redis(&server, "worker").await?;
    let steps = place.times(STEPS_PER_TASK);
    let read_cpu = || Outcome::Ok(read_statistic(&server, "used_cpu_user")? + read_statistic(&server, "used_cpu_sys")?);

    let measure = async |slots_per_worker: usize| {
        let tasks = (0..SLOTS).map(|_| NewTask::titled("Answer").payload(steps));
        client.create_tasks(tasks.collect::<Result<_, _>>()?).await?;

        let before = read_cpu()?;
        let work = |_| {
            let worker = client.worker([]).concurrency(slots_per_worker);
            worker.limit(slots_per_worker as u64).run(save_steps)
        };
        let summaries = try_join_all((0..SLOTS / slots_per_worker).map(work)).await?;
        if summaries.iter().map(|summary| summary.completed).sum::<u64>() != SLOTS as u64 {
            return Err("not every task was completed".into());
        }
        Outcome::Ok((read_cpu()? - before) / (SLOTS * steps) as f64)
    };

    let mut rounds = Vec::new();
    for _ in 0..=place.rounds(3) {
        rounds.push([measure(SLOTS).await?, measure(1).await?]);
    }
    Ok(rounds.split_off(1))
}

async fn save_steps(task: Arc<Task>) -> Result<(), Failure> {
    for number in 0..task.payload::<usize>()? {
        let answer = || async { anyhow::Ok("x".repeat(200)) };
        task.step(format!("step-{number}"), answer).await?;
    }
    Ok(())
}

/// Returns the bytes that Redis sends while one task reports its progress, with many tasks watched and with only that
/// one.
pub(crate) async fn bytes_for_watchers(place: &Place) -> Outcome<Rounds> {
    let server = start_redis();
    let client = place.on_redis(&server, "web").await?;
    let alone = count_bytes(place, &server, &client, 1).await?;
    Ok(vec![[count_bytes(place, &server, &client, WATCHERS).await?, alone]])
}

/// Returns the bytes that Redis sends per five-step workflow, while several hosts wait for another task and while they
/// don't.
pub(crate) async fn bytes_for_waiters(place: &Place) -> Outcome<Rounds> {
    let server = start_redis();
    let worker = place.on_redis(&server, "worker").await?;
    let slow = worker.create_task(NewTask::titled("Slow").tag("slow")).await?;
    let mut hosts = Vec::new();
    for number in 0..WAITERS {
        let name = format!("web-{number}");
        hosts.push(place.on_host(&server, &name, &name).await?);
    }

    let workflows = place.times(WORKFLOWS);
    let measure = async || {
        let before = read_statistic(&server, "total_net_output_bytes")?;
        for _ in 0..workflows {
            worker
                .create_task(NewTask::titled("Answer").tag("job").payload(5)?)
                .await?;
        }
        let slots = worker.worker("job").concurrency(8);
        slots.limit(workflows as u64).run(save_steps).await?;
        Outcome::Ok((read_statistic(&server, "total_net_output_bytes")? - before) / workflows as f64)
    };
    let alone = measure().await?;

    // Dropping this stops the waits.
    let mut waits = JoinSet::new();
    for host in &hosts {
        waits.spawn(host.wait_task(&slow).into_future());
    }
    Ok(vec![[measure().await?, alone]])
}

async fn count_bytes(
    place: &Place,
    server: &RedisServer,
    client: &CoordinationClient,
    watchers: usize,
) -> Outcome<f64> {
    let before = read_statistic(server, "total_net_output_bytes")?;

    // Dropping this stops the idle watchers.
    let mut idle = JoinSet::new();
    let busy = client.create_task(NewTask::titled("Reply").tag("live")).await?;
    let chats = (1..watchers).map(|_| NewTask::titled("Idle chat"));
    for chat in chats {
        let mut watch = client.watch_task(client.create_task(chat).await?.id()).await?;
        idle.spawn(async move { while let Ok(Some(_)) = watch.next().await {} });
    }
    let mut watch = client.watch_task(busy.id()).await?;

    let report = async {
        let task = client.claim_task(["live"]).await?.ok_or("no task")?;
        for number in 0..place.times(NOTES) {
            task.progress(format!("part {number}"), None).await?;
        }
        Outcome::Ok(task.complete(()).await?)
    };
    let follow = async {
        while watch.next().await?.is_some() {}
        Outcome::Ok(())
    };
    tokio::try_join!(report, follow)?;
    Ok(read_statistic(server, "total_net_output_bytes")? - before)
}
