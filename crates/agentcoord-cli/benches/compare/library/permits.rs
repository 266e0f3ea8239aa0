//! How long it takes to pass a semaphore's permit to a waiter, and how full that keeps the semaphore.

use std::cell::Cell;
use std::time::{Duration, Instant};

use agentcoord::CoordinationClient;
use agentcoord::backend::BackendChoice;
use agentcoord::flow::{Permit, Semaphore};
use agentcoord_testkit::fault_proxy::FaultProxy;
use futures_util::future::try_join_all;

use crate::place::{Place, session, start_redis};
use crate::{Outcome, Rounds};

/// Long enough for a waiter to have asked for every permit.
const QUEUEING: Duration = Duration::from_millis(100);

/// A semaphore whose permits are all held.
struct FullSemaphore {
    semaphore: Semaphore,
    held: Vec<Permit>,
}

impl FullSemaphore {
    async fn new(client: &CoordinationClient, permits: usize) -> Outcome<Self> {
        let semaphore = client.semaphore(format!("model-{permits}"), permits);
        let mut held = Vec::new();
        for _ in 0..permits {
            held.push(semaphore.acquire().await?);
        }
        Ok(Self { semaphore, held })
    }

    async fn time_handoff(&mut self) -> Outcome<Duration> {
        let oldest = self.held.remove(0);
        let release = async {
            tokio::time::sleep(QUEUEING).await;
            let released = Instant::now();
            oldest.release().await.map(|()| released)
        };
        let acquire = async { self.semaphore.acquire().await.map(|permit| (permit, Instant::now())) };

        let (released, (permit, acquired)) = tokio::try_join!(release, acquire)?;
        self.held.push(permit);
        Ok(acquired - released)
    }
}

pub(crate) async fn measure_handoff(place: &Place) -> Outcome<Rounds> {
    let server = place.redis()?;
    let client = place.on_redis(&server, "ann").await?;
    let mut large = FullSemaphore::new(&client, 64).await?;
    let mut small = FullSemaphore::new(&client, 4).await?;

    place
        .in_turn(
            10,
            async || large.time_handoff().await,
            async || small.time_handoff().await,
        )
        .await
}

/// Returns the share of permits that go unused, although twice as many callers want one.
pub(crate) async fn measure_unused(place: &Place) -> Outcome<Rounds> {
    const PERMITS: usize = 32;
    const CALL: Duration = Duration::from_secs(10);

    let server = start_redis();
    let proxy = FaultProxy::start(server.port());
    proxy.delay(Duration::from_millis(12));
    let builder = session(place.workspace("remote")?, "ann").redis_url(proxy.url());
    let client = builder.backend(BackendChoice::Redis).namespace("bench").await?;

    let in_use = Cell::new(0);
    let keep_calling = async || -> Outcome<()> {
        loop {
            let permit = client.semaphore("model", PERMITS).acquire().await?;
            in_use.set(in_use.get() + 1);
            tokio::time::sleep(CALL).await;
            in_use.set(in_use.get() - 1);
            permit.release().await?;
        }
    };

    let sample = async {
        tokio::time::sleep(2 * CALL).await;
        let mut rounds = Vec::new();
        for _ in 0..place.rounds(7) {
            let mut unused = 0.0;
            for _ in 0..100 {
                tokio::time::sleep(CALL / 100).await;
                unused += (PERMITS - in_use.get()) as f64 / 100.0;
            }
            rounds.push([unused, 2.0].map(|permits| permits / PERMITS as f64));
        }
        rounds
    };

    tokio::select! {
        rounds = sample => Ok(rounds),
        Err(error) = try_join_all((0..2 * PERMITS).map(|_| keep_calling())) => Err(error),
    }
}
