//! Measures the task queue, alone and against other projects' queues.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use agentcoord::backend::BackendChoice;
use agentcoord::{CoordinationClient, NewTask};
use futures_util::future::try_join_all;
use redis::{Client, InfoDict};

use crate::failover::{require_fallback, wait_for_replica};
use crate::locks::Messages;
use crate::peers::start_many_nodes;
use crate::place::{Place, reaction, session, start_redis, timed};
use crate::process::Process;
use crate::{Outcome, Rounds};

/// The benchmark's thread blocks for seconds while the other queue works, which must not look like a Redis outage.
const DETECTION: Duration = Duration::from_secs(30);
/// A worker's slots on Redis, and on SQLite.
pub(crate) const ON_REDIS: usize = 50;
pub(crate) const ON_SQLITE: usize = 64;
/// Workers on one or ten hosts.
const ON_HOSTS: usize = 20;
/// Tasks per round. It divides evenly among every number of workers, even with `--quick`.
const TASKS: usize = 8_000;

/// Creates tasks with all priorities.
pub(crate) async fn create(client: &CoordinationClient, number: usize) -> Outcome<()> {
    let priorities = (1..=5).cycle().take(number);
    let task = |priority| NewTask::titled("Add an endpoint").priority(priority);
    client.create_tasks(priorities.map(task).collect()).await?;
    Ok(())
}

/// Times a claim, but not the release that follows.
async fn claim(client: &CoordinationClient) -> Outcome<Duration> {
    let begun = Instant::now();
    let task = client.claim_task([]).await?.ok_or("no task")?;
    let taken = begun.elapsed();
    task.release().await?;
    Ok(taken)
}

pub(crate) async fn to_an_idle_worker(place: &Place) -> Outcome<Rounds> {
    let server = place.redis()?;
    let lead = place.on_redis(&server, "lead").await?;
    let worker = place.on_redis(&server, "worker").await?;
    let store = lead.store().await?;
    let mut messages = Messages::new(&server).await?;
    let ours = async || {
        let waits = async || Ok(store.now().await?.0.task_waiters > 0);
        let create = async { lead.create_task(NewTask::titled("Add an endpoint")).await.map(drop) };
        let (taken, task) = reaction(waits, create, worker.claim_task([]).wait(Duration::MAX).into_future()).await?;
        task.ok_or("no task")?.complete(()).await?;
        Ok(taken)
    };
    let limit = async || {
        lead.create_task(NewTask::titled("Add an endpoint")).await?;
        let begun = Instant::now();
        messages.pass().await?;
        let task = worker.claim_task([]).await?.ok_or("no task")?;
        let taken = begun.elapsed();
        task.complete(()).await?;
        Ok(taken)
    };
    place.in_turn(500, ours, limit).await
}

pub(crate) async fn crowded(place: &Place) -> Outcome<Rounds> {
    let many = place.on_sqlite("many", "ann").await?;
    let few = place.on_sqlite("few", "ann").await?;
    create(&many, place.many()).await?;
    create(&few, 1_000).await?;
    place
        .in_turn(1_000, async || claim(&many).await, async || claim(&few).await)
        .await
}

/// Completes tasks with one worker. Its handlers do nothing.
pub(crate) async fn work_in_slots(client: &CoordinationClient, slots: usize, tasks: usize) -> Outcome<()> {
    let worked = client
        .worker([])
        .concurrency(slots)
        .limit(tasks as u64)
        .run(|_| async { Ok(()) })
        .await?;
    if worked.completed == tasks as u64 {
        Ok(())
    } else {
        Err(format!("not all are completed: {worked:?}").into())
    }
}

/// Compares the same workers' throughput on ten hosts and on one.
pub(crate) async fn on_ten_hosts(place: &Place) -> Outcome<Rounds> {
    let server = place.redis()?;
    let lead = place.on_redis(&server, "lead").await?;
    let crew = async |hosts: usize| {
        let mut crew = Vec::new();
        for worker in 0..ON_HOSTS {
            crew.push(
                place
                    .on_host(&server, &format!("{hosts}-{}", worker % hosts), "worker")
                    .await?,
            );
        }
        Outcome::Ok(crew)
    };
    let crews = [crew(10).await?, crew(1).await?];
    let tasks = place.times(TASKS);
    let mut rounds = Vec::new();
    for _ in 0..=place.rounds(5) {
        let mut rates = [0.0; 2];
        for (crew, rate) in crews.iter().zip(&mut rates) {
            create(&lead, tasks).await?;
            let taken = timed(try_join_all(
                crew.iter().map(|worker| work_in_slots(worker, 1, tasks / ON_HOSTS)),
            ))
            .await?;
            *rate = tasks as f64 / taken.as_secs_f64();
        }
        rounds.push(rates);
    }
    Ok(rounds.split_off(1))
}

/// Completes tasks in a child process.
pub(crate) async fn work_on_order(dir: PathBuf, redis_url: String) -> Outcome<()> {
    let client = session(dir, "worker")
        .redis_url(redis_url)
        .backend(BackendChoice::Redis)
        .namespace("bench")
        .await?;
    println!("ready");
    for line in std::io::stdin().lines() {
        work_in_slots(&client, 1, line?.trim_start_matches("work ").parse()?).await?;
        println!("done");
    }
    Ok(client.close().await?)
}

/// Splits the tasks evenly among worker processes, and waits for them.
fn work_together(workers: &mut [Process], tasks: usize) -> Outcome<()> {
    let each = tasks / workers.len();
    workers.iter_mut().try_for_each(|worker| worker.order("work", each))?;
    workers.iter_mut().try_for_each(|worker| worker.answer().map(drop))
}

/// Compares the throughput of `work` with another queue's. Both have a backlog of `waiting` tasks.
async fn beside(
    place: &Place,
    lead: &CoordinationClient,
    mut peers: Vec<Process>,
    waiting: usize,
    mut work: impl AsyncFnMut(usize) -> Outcome<()>,
) -> Outcome<Rounds> {
    let add = async |peers: &mut [Process], tasks: usize| {
        create(lead, tasks).await?;
        peers[0].ask("add", tasks)
    };
    add(&mut peers, waiting).await?;
    let tasks = place.times(TASKS);
    let rate = |taken: Duration| tasks as f64 / taken.as_secs_f64();
    let mut rounds = Vec::new();
    for _ in 0..=place.rounds(5) {
        add(&mut peers, tasks).await?;

        // Neither side should pay for replicating the changes that were made before its turn.
        wait_for_replica(lead).await?;
        let ours = rate(timed(work(tasks)).await?);
        wait_for_replica(lead).await?;
        rounds.push([ours, rate(timed(async { work_together(&mut peers, tasks) }).await?)]);
    }
    Ok(rounds.split_off(1))
}

/// Compares the memory that a pending task and a waiting BullMQ job take.
pub(crate) async fn memory(place: &Place) -> Outcome<Rounds> {
    let server = start_redis();
    let client = place.on_redis(&server, "ann").await?;
    let mut bare = Client::open(server.url())?.get_multiplexed_async_connection().await?;
    let mut used = async || {
        let info: InfoDict = redis::cmd("INFO").arg("memory").query_async(&mut bare).await?;
        Outcome::Ok(info.get::<f64>("used_memory").ok_or("Redis hides its memory")? / place.many() as f64)
    };
    let empty = used().await?;
    create(&client, place.many()).await?;
    let with_tasks = used().await?;
    let mut peers = start_many_nodes(1, "bullmq.mjs", &[&server.url(), "1"])?;
    peers[0].ask("add", place.many())?;
    Ok(vec![[with_tasks - empty, used().await? - with_tasks]])
}

/// Where AgentCoord keeps its tasks. BullMQ always uses Redis.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Backend {
    Redis,
    /// The server writes nothing to disk, for either queue.
    RedisWithoutPersistence,
    RedisWithFallback,
    Sqlite,
}

/// Compares one process with BullMQ's, with the same number of slots.
pub(crate) async fn beside_bullmq(place: &Place, backend: Backend, slots: usize) -> Outcome<Rounds> {
    let server = place.redis()?;
    let peers = start_many_nodes(1, "bullmq.mjs", &[&server.url(), &slots.to_string()])?;
    let client = match backend {
        Backend::Redis => place.on_redis(&server, "ann").await?,
        Backend::RedisWithoutPersistence => {
            server.command(&["CONFIG", "SET", "appendonly", "no"]);
            place.on_redis(&server, "ann").await?
        }
        Backend::RedisWithFallback => {
            let session = session(place.workspace("fallback")?, "ann");
            session.redis_url(server.url()).detection(DETECTION).await?
        }
        Backend::Sqlite => place.on_sqlite("files", "ann").await?,
    };

    let work = async |tasks| work_in_slots(&client, slots, tasks).await;
    let rounds = beside(place, &client, peers, place.many(), work).await?;

    if backend == Backend::RedisWithFallback {
        require_fallback(&client).await?;
    }
    Ok(rounds)
}

/// Compares one process with another version's, which has a server of its own.
pub(crate) async fn beside_other_build(place: &Place, program: &Path) -> Outcome<Rounds> {
    let (server, other_server) = (place.redis()?, place.redis()?);
    let mut command = Command::new(program);
    command.args([other_server.url(), ON_REDIS.to_string()]);
    let other = Process::start(command.current_dir(place.workspace("other")?))?;

    let client = place.on_redis(&server, "ann").await?;
    let work = async |tasks| work_in_slots(&client, ON_REDIS, tasks).await;
    beside(place, &client, vec![other], place.many(), work).await
}

/// Compares many processes with one slot each.
pub(crate) async fn processes_beside_bullmq(place: &Place) -> Outcome<Rounds> {
    let server = start_redis();
    let client = place.on_redis(&server, "lead").await?;
    let peers = start_many_nodes(ON_REDIS, "bullmq.mjs", &[&server.url(), "1"])?;
    let dir = place.workspace("redis")?;
    let url = server.url();
    let start = |_| Process::of(["work".as_ref(), dir.as_os_str(), url.as_ref()]);
    let mut workers = (0..ON_REDIS).map(start).collect::<Outcome<Vec<Process>>>()?;
    beside(place, &client, peers, place.many(), async |tasks| {
        work_together(&mut workers, tasks)
    })
    .await
}

pub(crate) async fn beside_plainjob(place: &Place) -> Outcome<Rounds> {
    let client = place.on_sqlite("files", "ann").await?;
    let database = place.workspace("peer")?.join("plainjob.db").display().to_string();
    let peers = start_many_nodes(1, "plainjob.mjs", &[&database])?;
    beside(place, &client, peers, 0, async |tasks| {
        work_in_slots(&client, ON_SQLITE, tasks).await
    })
    .await
}
