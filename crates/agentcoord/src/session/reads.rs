//! Shortcuts for querying the whole workspace. For filters and pagination, use [`CoordinationClient::store`].

use std::time::Duration;

use agentcoord_core::Result;
use agentcoord_core::agent::{Agent, Suspect};
use agentcoord_core::lock::{LockPath, PathState};
use agentcoord_core::task::{Task, TaskFilter};
use agentcoord_core::time::millis;
use agentcoord_fs::process::Liveness;

use super::CoordinationClient;
use crate::session::expired::list_expired;

/// The maximum number of tasks that one call returns.
const MAX_TASKS: usize = 1_000;

impl CoordinationClient {
    /// Lists the locked paths, each with its holders and waiters.
    ///
    /// # Errors
    /// `Unavailable` if the backend is unreachable.
    pub async fn locks(&self) -> Result<Vec<(LockPath, PathState)>> {
        self.store().await?.locks().list().await
    }

    /// Lists the agents that have a live session.
    ///
    /// # Errors
    /// `Unavailable` if the backend is unreachable.
    pub async fn agents(&self) -> Result<Vec<Agent>> {
        self.store().await?.agents().list(false).await
    }

    /// Lists up to 1,000 tasks, starting with the ones that will be claimed next.
    ///
    /// # Errors
    /// `Unavailable` if the backend is unreachable.
    pub async fn tasks(&self) -> Result<Vec<Task>> {
        let filter = TaskFilter {
            limit: MAX_TASKS,
            ..TaskFilter::default()
        };
        Ok(self.store().await?.tasks().list(&filter).await?.items)
    }

    /// Lists the agents that have gone `threshold` without a heartbeat or without progress, along with the evidence.
    /// That includes a process on this machine that's still running, although its session expired within the last hour.
    ///
    /// # Errors
    /// `Unavailable` if the backend is unreachable.
    pub async fn hung(&self, threshold: Duration) -> Result<Vec<Suspect>> {
        let store = self.store().await?;
        let mut suspects = store.agents().hung(millis(threshold)).await?;

        for process in list_expired(&store).await? {
            if process.liveness == Liveness::Alive {
                suspects.push(process.suspect);
            }
        }
        Ok(suspects)
    }
}
