//! Measures how long a small tenant waits, and what tasks cost when there are many groups or paused tasks.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use agentcoord::backend::EngineKind;
use agentcoord::flow::TaskScope;
use agentcoord::{CoordinationClient, NewTask};
use agentcoord_testkit::redis_server::RedisServer;
use tokio::sync::mpsc;

use crate::place::Place;
use crate::{Outcome, Rounds};

const SLOTS: u32 = 8;
const SMALL_TASKS: usize = 5;
const ALLOWED_WAIT_SECONDS: f64 = 2.0;

struct Queue {
    client: CoordinationClient,
    _server: Option<RedisServer>,
}

impl Queue {
    async fn open(place: &Place, backend: EngineKind, name: &str, tasks: Vec<NewTask>) -> Outcome<Self> {
        let server = (backend == EngineKind::Redis).then(|| place.redis()).transpose()?;
        let client = match &server {
            Some(server) => place.on_host(server, name, "worker").await?,
            None => place.on_sqlite(name, "worker").await?,
        };
        client.create_tasks(tasks).await?;
        Ok(Self {
            client,
            _server: server,
        })
    }

    /// Times claiming a task, adding another to the same group, and completing the first.
    async fn cycle(&self) -> Outcome<Duration> {
        let begun = Instant::now();
        let task = self.client.claim_task([]).await?.ok_or("no task")?;

        let mut next = NewTask::from("Reply");
        next.options_mut().group = task.group().map(str::to_owned);
        self.client.create_task(next).await?;

        task.complete(()).await?;
        Ok(begun.elapsed())
    }
}

/// Adds a small tenant's tasks just after a large one has filled every slot with one-second tasks. Returns how long it
/// takes until all of them have started, and the numbers of claims and completions.
pub(crate) async fn small_tenant(place: &Place, backend: EngineKind, backlog: usize) -> Outcome<[Rounds; 2]> {
    let tasks = |tenant: &str, count| {
        Vec::from_iter((0..count).map(|_| NewTask::titled("Index").group(tenant).group_limit(SLOTS)))
    };
    let queue = Queue::open(place, backend, "tenants", tasks("large", place.times(backlog))).await?;

    let (report_start, mut starts) = mpsc::unbounded_channel();
    let claims = Arc::new(AtomicU64::new(0));
    let counter = Arc::clone(&claims);
    let worker = queue.client.worker([]).concurrency(SLOTS as usize);
    let work = worker.limit((3 * SLOTS).into()).run(move |task| {
        counter.fetch_add(1, Ordering::Relaxed);
        // Nobody is listening once the small tenant has been served.
        _ = report_start.send(task.group() == Some("small"));
        async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            Ok(())
        }
    });

    let wait = async {
        for _ in 0..SLOTS {
            starts.recv().await;
        }
        let begun = Instant::now();
        queue.client.create_tasks(tasks("small", SMALL_TASKS)).await?;

        for _ in 0..SMALL_TASKS {
            while !starts.recv().await.ok_or("the small tenant was never served")? {}
        }
        Outcome::Ok(begun.elapsed().as_secs_f64())
    };

    let (summary, waited) = tokio::join!(work, wait);
    let counts = [claims.load(Ordering::Relaxed) as f64, summary?.completed as f64];
    Ok([vec![[waited?, ALLOWED_WAIT_SECONDS]], vec![counts]])
}

pub(crate) async fn among_groups(place: &Place, backend: EngineKind) -> Outcome<Rounds> {
    let open = async |name, groups| {
        // Each group has one task that's ready, and one in line.
        let tasks = (0..2 * place.times(groups)).map(|n| NewTask::titled("Reply").group(format!("chat/{}", n / 2)));
        Queue::open(place, backend, name, tasks.collect()).await
    };
    compare(place, open("many", 10_000).await?, open("few", 1_000).await?).await
}

pub(crate) async fn beside_paused(place: &Place, backend: EngineKind) -> Outcome<Rounds> {
    let open = async |name, count| {
        let tasks = (0..place.times(count)).map(|_| NewTask::titled("Summarize").tag("llm"));
        let queue = Queue::open(place, backend, name, tasks.collect()).await?;
        queue.client.pause_tasks(TaskScope::tag("llm"), None).await?;
        queue.client.create_task("Reply").await?;
        Outcome::Ok(queue)
    };
    compare(place, open("many", 20_000).await?, open("few", 2_000).await?).await
}

async fn compare(place: &Place, many: Queue, few: Queue) -> Outcome<Rounds> {
    place
        .in_turn(100, async || many.cycle().await, async || few.cycle().await)
        .await
}
