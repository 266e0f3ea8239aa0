//! What it costs to stream many replies at once, each to a reader on another host.

use std::sync::Arc;
use std::time::{Duration, Instant};

use agentcoord::task::{ChunkKind, TaskStream};
use agentcoord::{CoordinationClient, Failure, Task};
use agentcoord_testkit::redis_server::RedisServer;
use redis::{Client, InfoDict};
use tokio::task::JoinSet;

use crate::place::{Place, start_redis};
use crate::{Outcome, Rounds};

const REPLIES: usize = 200;
const TOKEN_INTERVAL: Duration = Duration::from_millis(20);
const TOKENS_PER_REPLY: usize = 500;
const MAX_CORE_SHARE: f64 = 0.25;
const MAX_DELAY_SECONDS: f64 = 0.25;

/// What one batch of replies has cost.
struct Costs {
    core_share: f64,
    /// For each token, the seconds from `emit` until its reader had it.
    delays: Vec<f64>,
    events: f64,
}

/// Returns Redis's share of a core, the 99th percentile of the tokens' delays, and the events per reply.
pub(crate) async fn measure(place: &Place) -> Outcome<[Rounds; 3]> {
    let [mut shares, mut delays, mut events] = [Rounds::new(), Rounds::new(), Rounds::new()];
    for round in 0..place.rounds(3) {
        let silent = run_replies(place, &format!("silent-{round}"), false).await?;
        let mut streamed = run_replies(place, &format!("streamed-{round}"), true).await?;

        streamed.delays.sort_by(f64::total_cmp);
        shares.push([streamed.core_share, MAX_CORE_SHARE]);
        delays.push([streamed.delays[streamed.delays.len() * 99 / 100], MAX_DELAY_SECONDS]);
        events.push([streamed.events, silent.events].map(|count| count / REPLIES as f64));
    }
    Ok([shares, delays, events])
}

async fn run_replies(place: &Place, name: &str, is_streamed: bool) -> Outcome<Costs> {
    let server = start_redis();
    let web = place.on_host(&server, &format!("{name}-web"), "web").await?;
    let tokens = place.times(TOKENS_PER_REPLY);
    let start = Instant::now();
    let first_event = count_events(&web).await?;

    let mut readers = JoinSet::new();
    for _ in 0..REPLIES {
        let created = web.create_task("Reply").await?;
        if is_streamed {
            readers.spawn(read_reply(web.stream(created.id(), None).await?, start, tokens));
        }
    }

    let (cpu_before, started) = (used_cpu_seconds(&server)?, Instant::now());
    // The worker gets a thread of its own, as it would have a machine of its own.
    let session = crate::place::session(place.workspace(&format!("{name}-worker"))?, "worker")
        .redis_url(server.url())
        .backend(agentcoord::backend::BackendChoice::Redis)
        .namespace("bench");
    let worker = tokio::task::spawn_blocking(move || -> Outcome<()> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(async {
            let client = session.await?;
            let worker = client.worker([]).concurrency(REPLIES).limit(REPLIES as u64);
            worker.run(move |task| reply(task, start, tokens, is_streamed)).await?;
            Ok(client.close().await?)
        })
    });
    worker.await??;
    let core_share = (used_cpu_seconds(&server)? - cpu_before) / started.elapsed().as_secs_f64();

    let mut delays = Vec::new();
    while let Some(reader) = readers.join_next().await {
        delays.extend(reader??);
    }
    let events = (count_events(&web).await? - first_event) as f64;
    web.close().await?;
    Ok(Costs {
        core_share,
        delays,
        events,
    })
}

/// Each token is the time at which it was emitted.
async fn reply(task: Arc<Task>, start: Instant, tokens: usize, is_streamed: bool) -> Result<(), Failure> {
    let write = async || {
        let mut model = tokio::time::interval(TOKEN_INTERVAL);
        for _ in 0..tokens {
            model.tick().await;
            if is_streamed {
                task.emit(start.elapsed().as_micros() as u64)?;
            }
        }
        Ok::<_, Failure>("word ".repeat(tokens))
    };
    task.step("reply", write).await?;
    Ok(())
}

async fn read_reply(mut stream: TaskStream, start: Instant, tokens: usize) -> Outcome<Vec<f64>> {
    let mut delays = Vec::new();
    while let Some(chunk) = stream.next().await? {
        if chunk.kind != ChunkKind::Value {
            return Err(format!("a reader got a {}", chunk.kind.word()).into());
        }
        delays.push((start.elapsed() - Duration::from_micros(chunk.value()?)).as_secs_f64());
    }

    if delays.len() != tokens {
        return Err(format!("a reader got {} of {tokens} tokens", delays.len()).into());
    }
    Ok(delays)
}

async fn count_events(client: &CoordinationClient) -> Outcome<u64> {
    Ok(client.store().await?.state().await?.csn.0)
}

fn used_cpu_seconds(server: &RedisServer) -> Outcome<f64> {
    let mut connection = Client::open(server.url())?.get_connection()?;
    let info: InfoDict = redis::cmd("INFO").arg("cpu").query(&mut connection)?;
    let read = |field| info.get::<f64>(field).ok_or("Redis hides its CPU time");
    Ok(read("used_cpu_sys")? + read("used_cpu_user")?)
}
