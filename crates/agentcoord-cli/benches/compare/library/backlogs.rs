//! What a long backlog of approvals or failed tasks costs Redis, in `status` and while a worker is idle.

use std::time::Duration;

use agentcoord::backend::{BackendChoice, Config, Connection, ProcessLifetime};
use agentcoord::core::history::PruneHistory;
use agentcoord::{CoordinationClient, Failure, NewTask};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::traffic::Traffic;
use agentcoord_testkit::wait;

use crate::place::{Place, start_redis};
use crate::programs::{agentcoord, run};
use crate::{Outcome, Rounds};

const SIZES: [usize; 2] = [10_000, 100];
const SLOTS: usize = 32;
/// This is also the time between two prunes.
const MINUTE: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug)]
pub(crate) enum Backlog {
    Approvals,
    Failures,
}

/// A server with a backlog.
struct Workspace {
    server: RedisServer,
    name: String,
    size: usize,
}

/// Returns the commands for `status`, and those per idle minute, with a long backlog and with a short one.
pub(crate) async fn count_commands(place: &Place, backlog: Backlog) -> Outcome<[Rounds; 2]> {
    let [long, short] = SIZES.map(|size| Workspace {
        server: start_redis(),
        name: format!("{backlog:?}-{size}"),
        size: place.times(size),
    });
    long.fill(place, backlog).await?;
    short.fill(place, backlog).await?;

    let status = [long.count_for_status(place)?, short.count_for_status(place)?];
    let idle = tokio::try_join!(long.count_while_idle(place), short.count_while_idle(place))?;
    Ok([vec![status], vec![idle.into()]])
}

impl Workspace {
    /// Opens a session whose limit leaves room for the backlog, and for a quarter as many completed tasks.
    async fn open(&self, place: &Place) -> Outcome<CoordinationClient> {
        let dir = place.workspace(&self.name)?;
        let config = Config {
            redis_url: Some(self.server.url()),
            backend: BackendChoice::Redis,
            namespace: Some("bench".to_owned()),
            retention: PruneHistory {
                keep: (self.size + self.size / 4) as u64,
                ..PruneHistory::default()
            },
            ..Config::new(&dir, dir.join("state"))
        };
        let connection = Connection::open(config, ProcessLifetime::LongRunning).await?;
        Ok(CoordinationClient::session("worker").dir(dir).on(connection).await?)
    }

    async fn fill(&self, place: &Place, backlog: Backlog) -> Outcome<()> {
        let client = self.open(place).await?;
        let title = match backlog {
            Backlog::Approvals => "ask",
            Backlog::Failures => "fail",
        };
        work(&client, title, self.size).await?;
        work(&client, "complete", self.size / 4 + 1).await?;
        Ok(client.close().await?)
    }

    fn count_for_status(&self, place: &Place) -> Outcome<f64> {
        let url = self.server.url();
        let flags = ["--backend", "redis", "--redis-url", &url, "--namespace", "bench"];

        let mut traffic = Traffic::record(&self.server);
        run(agentcoord(place, &self.name, &flags, &["status"])?)?;
        Ok(traffic.take().len() as f64)
    }

    /// Counts the commands in a minute in which one task is completed, including those that scripts run.
    async fn count_while_idle(&self, place: &Place) -> Outcome<f64> {
        let client = self.open(place).await?;
        let store = client.store().await?;

        // Let the new leader finish its first prune.
        let limit = i64::try_from(self.size + self.size / 4)?;
        let deadline = wait::Deadline::new("the first prune");
        loop {
            let counts = store.state().await?.counts;
            if counts.failed + counts.completed <= limit {
                break;
            }
            deadline.pause(counts.completed).await;
        }

        let mut traffic = Traffic::record(&self.server);
        work(&client, "complete", 1).await?;
        tokio::time::sleep(MINUTE + MINUTE / 20).await;
        let commands = count_without_rechecks(&traffic.take_with_scripts());

        client.close().await?;
        Ok(commands as f64)
    }
}

/// Counts the commands, apart from the calls of scripts that recheck a wait.
fn count_without_rechecks(commands: &[String]) -> usize {
    let calls = commands.chunk_by(|_, next| next.contains(" lua] "));
    let is_recheck = |call: &[String]| call.iter().any(|command| command.contains(":key:wait/"));
    calls.filter(|call| !is_recheck(call)).map(<[String]>::len).sum()
}

async fn work(client: &CoordinationClient, title: &str, count: usize) -> Outcome<()> {
    client
        .create_tasks((0..count).map(|_| NewTask::titled(title)).collect())
        .await?;

    let worker = client.worker([]).concurrency(SLOTS.min(count)).limit(count as u64);
    let working = worker.run(async |task| match task.title() {
        "ask" => Ok(task.approval("refund", "Refund the order").await.map(drop)?),
        "fail" => Err(Failure::fatal("the card was declined")),
        _ => Ok(()),
    });
    Ok(working.await.map(drop)?)
}
