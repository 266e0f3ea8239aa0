//! Finds the problems that affect a whole queue or workspace.

use std::time::Duration;

use agentcoord_core::Result;
use agentcoord_core::agent::UnservedTasks;
use agentcoord_util::duration;

use crate::backend::connection::Connection;

/// A problem that isn't about one approval, task or agent, as a [`Need`](super::Need) is.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Incident {
    /// The Redis server is out of memory.
    RedisFull,
    /// Tasks are ready, but their last worker has crashed, expired or been evicted.
    NoWorker(UnservedTasks),
}

/// Lists the incidents. Tasks only count once they've been without a worker for `stuck_after`.
pub async fn list_incidents(connection: &Connection, stuck_after: Duration) -> Result<Vec<Incident>> {
    let store = connection.store().await?;
    let (is_full, mut unserved) =
        tokio::try_join!(biased; connection.is_held_up_by_full_redis(), store.unserved_tasks())?;

    let now = duration::now_millis();
    unserved.retain(|tasks| now.saturating_sub(tasks.since) >= duration::millis(stuck_after));

    let full = is_full.then_some(Incident::RedisFull);
    Ok(full
        .into_iter()
        .chain(unserved.into_iter().map(Incident::NoWorker))
        .collect())
}
