//! Measures the task queue, alone and against other projects' queues.
//!
//! Every task has a definition, and a payload and a result of 200 bytes each. The programs in `benches/peers` give the
//! other queues the same, and both sides keep their finished tasks.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use agentcoord::backend::BackendChoice;
use agentcoord::task::Definition;
use agentcoord::worker::Routes;
use agentcoord::{CoordinationClient, NewTask};
use futures_util::future::try_join_all;

use crate::failover::{require_fallback, wait_for_replica};
use crate::locks::Messages;
use crate::memory::used_memory;
use crate::peers::{start_many_nodes, start_node};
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
/// The size of each payload and result.
pub(crate) const TEXT_BYTES: usize = 200;
/// So few tasks that neither our event log nor BullMQ's has been trimmed.
const FEW_TASKS: usize = 2_000;

const SUMMARIZE: Definition<String, String> = Definition::new("summarize");

/// Returns a payload or a result.
pub(crate) fn text() -> String {
    "x".repeat(TEXT_BYTES)
}

/// Builds a task that [`work_in_slots`] can run.
pub(crate) fn new_task() -> Outcome<NewTask<String>> {
    Ok(SUMMARIZE.task(text())?)
}

/// Creates tasks with all priorities.
pub(crate) async fn create(client: &CoordinationClient, number: usize) -> Outcome<()> {
    let priorities = (1..=5).cycle().take(number);
    let tasks = priorities.map(|priority| Ok(new_task()?.priority(priority)));
    client.create_tasks(tasks.collect::<Outcome<_>>()?).await?;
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
        let task = new_task()?;
        let create = async { lead.create_task(task).await.map(drop) };
        let (taken, task) = reaction(waits, create, worker.claim_task([]).wait(Duration::MAX).into_future()).await?;
        task.ok_or("no task")?.complete(text()).await?;
        Ok(taken)
    };
    let limit = async || {
        lead.create_task(new_task()?).await?;
        let begun = Instant::now();
        messages.pass().await?;
        let task = worker.claim_task([]).await?.ok_or("no task")?;
        let taken = begun.elapsed();
        task.complete(text()).await?;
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

/// Completes tasks with one worker. Its handlers only return a result.
pub(crate) async fn work_in_slots(client: &CoordinationClient, slots: usize, tasks: usize) -> Outcome<()> {
    let routes = Routes::new().route(SUMMARIZE, async |_task, _payload| anyhow::Ok(text()));
    let worked = client
        .worker([])
        .concurrency(slots)
        .limit(tasks as u64)
        .run_routes(routes)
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

/// Completes tasks in a child process, until it reads an empty line.
pub(crate) async fn work_on_order(dir: PathBuf, redis_url: String) -> Outcome<()> {
    let client = session(dir, "worker")
        .redis_url(redis_url)
        .backend(BackendChoice::Redis)
        .namespace("bench")
        .await?;
    println!("ready");
    for line in std::io::stdin().lines() {
        let line = line?;
        if line.is_empty() {
            break;
        }
        work_in_slots(&client, 1, line.trim_start_matches("work ").parse()?).await?;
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
    let used = || Outcome::Ok(used_memory(&server)? / place.many() as f64);

    let empty = used()?;
    create(&client, place.many()).await?;
    let with_tasks = used()?;
    let mut peers = start_many_nodes(1, "bullmq.mjs", &[&server.url(), "1"])?;
    peers[0].ask("add", place.many())?;
    Ok(vec![[with_tasks - empty, used()? - with_tasks]])
}

/// Compares the memory that a finished task and a completed BullMQ job take, with their events. The first row is for a
/// few tasks, and the second for as many as we keep by default.
pub(crate) async fn finished_memory(place: &Place) -> Outcome<[Rounds; 2]> {
    let servers = [start_redis(), start_redis()];
    let client = place.on_redis(&servers[0], "ann").await?;
    let mut bullmq = start_node("bullmq.mjs", &[&servers[1].url(), &ON_REDIS.to_string()])?;

    let mut finish = async |tasks: usize| {
        // A service enqueues one task at a time, so each has an event of its own.
        for _ in 0..tasks {
            client.create_task(new_task()?).await?;
        }
        work_in_slots(&client, ON_REDIS, tasks).await?;
        bullmq.ask("add", tasks)?;
        bullmq.ask("work", tasks)?;
        Outcome::Ok([used_memory(&servers[0])?, used_memory(&servers[1])?])
    };

    // The first tasks load the scripts, which don't count.
    let empty = finish(ON_REDIS).await?;
    let per_task = |used: [f64; 2], tasks: usize| vec![[0, 1].map(|side| (used[side] - empty[side]) / tasks as f64)];

    let many = place.many() - ON_REDIS;
    let with_few = finish(FEW_TASKS).await?;
    let with_many = finish(many - FEW_TASKS).await?;
    Ok([per_task(with_few, FEW_TASKS), per_task(with_many, many)])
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
        Backend::Sqlite => {
            // BullMQ has two cores, counting its Redis.
            place.share_servers_core()?;
            place.on_sqlite("files", "ann").await?
        }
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
