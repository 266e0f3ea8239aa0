//! How long a service's ready tasks have been waiting, and whether there are more of them than before.

use agentcoord_core::time::WallMs;
use agentcoord_core::{Result, Store, boxed};

/// The tasks that are waiting for a worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReadyBacklog {
    /// How many there are.
    pub ready: u64,
    /// When the oldest of those at the front of the queue became ready.
    pub since: WallMs,
    /// How many there were a while ago, and when.
    pub earlier: Option<(u64, WallMs)>,
}

impl ReadyBacklog {
    /// Reads the backlog. There's none if no task is ready, or if the workspace has never had a service.
    #[boxed]
    pub async fn read(store: &Store) -> Result<Option<Self>> {
        let (state, workforce) = tokio::try_join!(biased; store.state(), store.workforce())?;
        let ready = u64::try_from(state.counts.pending).unwrap_or(0);
        if ready == 0 || !workforce.has_had_service {
            return Ok(None);
        }

        let (since, earlier) =
            tokio::try_join!(biased; store.oldest_ready_since(), store.earlier_backlog(state.clock.wall))?;
        Ok(since.map(|since| Self { ready, since, earlier }))
    }
}
