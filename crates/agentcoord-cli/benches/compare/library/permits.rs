//! How long it takes to pass a semaphore's permit to a waiter.

use std::time::{Duration, Instant};

use agentcoord::{CoordinationClient, Permit, Semaphore};

use crate::place::Place;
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
