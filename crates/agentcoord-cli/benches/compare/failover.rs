//! Measures the pause when Redis fails, and the cost of an idle agent.

use std::time::{Duration, Instant};

use agentcoord::CoordinationClient;
use agentcoord::core::engine::EngineKind;
use agentcoord_testkit::redis_server::RedisServer;
use redis::Client;
use rustix::time::{ClockId, clock_gettime};

use crate::place::{Place, session};
use crate::{Outcome, Rounds};

/// How long the agent works before Redis fails, and after SQLite has taken over.
const AROUND: Duration = Duration::from_millis(500);
/// How long the idle agent is watched.
const IDLE: Duration = Duration::from_secs(10);

/// Fails unless the workspace is on Redis, with a SQLite replica to fall back on.
pub(crate) async fn require_fallback(client: &CoordinationClient) -> Outcome<()> {
    let connection = client.connection();
    let is_on_redis = connection.opened().await?.serving.engine == EngineKind::Redis;
    let replica = connection.condition().await?.and_then(|condition| condition.replica);

    if !is_on_redis || replica.is_none() {
        return Err("the workspace is not on Redis with fallback".into());
    }
    Ok(())
}

/// Waits until the SQLite replica has caught up, if there is one.
pub(crate) async fn wait_for_replica(client: &CoordinationClient) -> Outcome<()> {
    while let Some(condition) = client.connection().condition().await?
        && condition.replica.is_some_and(|(known, copied)| copied < known)
    {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    Ok(())
}

pub(crate) async fn killed(place: &Place) -> Outcome<Rounds> {
    longest_pause(place, RedisServer::kill9).await
}

pub(crate) async fn hangs(place: &Place) -> Outcome<Rounds> {
    longest_pause(place, |server| server.pause()).await
}

/// Compares the slowest lock and release during an outage with the detection timeout.
async fn longest_pause(place: &Place, lose: fn(&mut RedisServer)) -> Outcome<Rounds> {
    let mut rounds = Vec::new();
    for round in 0..place.rounds(5) {
        let mut server = RedisServer::start();
        let client = session(place.workspace(&format!("round-{round}"))?, "ann")
            .redis_url(server.url())
            .await?;
        let detection = client.connection().config().detection;
        let end = Instant::now() + AROUND + 2 * detection + AROUND;
        let work = async {
            let mut longest = Duration::ZERO;
            while Instant::now() < end {
                let begun = Instant::now();
                client.lock_file("src/main.rs").await?.release().await?;
                longest = longest.max(begun.elapsed());
            }
            Outcome::Ok(longest)
        };
        let loss = async {
            tokio::time::sleep(AROUND).await;
            // On its own thread, because it waits for the process to exit.
            let lost = tokio::task::spawn_blocking(move || {
                lose(&mut server);
                server
            });
            Ok(lost.await?)
        };
        let (longest, _server) = tokio::try_join!(work, loss)?;
        if client.connection().opened().await?.serving.engine != EngineKind::Sqlite {
            return Err("SQLite did not take over".into());
        }
        rounds.push([longest.as_secs_f64(), detection.as_secs_f64()]);
    }
    Ok(rounds)
}

/// Compares the CPU time of a process that has an idle agent with the server's.
pub(crate) async fn idle(place: &Place) -> Outcome<Rounds> {
    let server = RedisServer::start();
    let _client = session(place.workspace("idle")?, "ann").redis_url(server.url()).await?;
    let mut bare = Client::open(server.url())?.get_connection()?;
    let mut used = || {
        let own = clock_gettime(ClockId::ProcessCPUTime);
        let info: String = redis::cmd("INFO").arg("cpu").query(&mut bare)?;
        let of_server = ["used_cpu_sys:", "used_cpu_user:"].map(|name| {
            let number = info
                .lines()
                .find_map(|line| line.strip_prefix(name)?.parse::<f64>().ok());
            number.unwrap_or(f64::NAN)
        });
        Outcome::Ok([own.tv_sec as f64 + own.tv_nsec as f64 / 1e9, of_server.iter().sum()])
    };
    let mut rounds = Vec::new();
    for _ in 0..=place.rounds(3) {
        let before = used()?;
        tokio::time::sleep(IDLE).await;
        let after = used()?;
        rounds.push([after[0] - before[0], after[1] - before[1]]);
    }
    Ok(rounds.split_off(1))
}
