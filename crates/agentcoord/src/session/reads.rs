//! Short reads of the whole workspace. [`CoordinationClient::store`] has filters and pages.

use std::time::Duration;

use agentcoord_core::Result;
use agentcoord_core::agent::{Agent, Suspect};
use agentcoord_core::lock::{LockPath, PathState};
use agentcoord_core::store::Backend;
use agentcoord_core::task::{Task, TaskFilter};
use agentcoord_core::time::millis;

use super::CoordinationClient;

/// Most tasks that one call returns.
const TASKS: usize = 1_000;

impl CoordinationClient {
    /// Returns the locked paths with their holders and the waiting requests.
    ///
    /// # Errors
    /// `Unavailable` when the engine cannot be reached; so for all methods here.
    pub async fn locks(&self) -> Result<Vec<(LockPath, PathState)>> {
        self.store().await?.locks().list().await
    }

    /// Returns the agents that have a live session.
    ///
    /// # Errors
    /// `Unavailable`.
    pub async fn agents(&self) -> Result<Vec<Agent>> {
        self.store().await?.agents().list(false).await
    }

    /// Returns the tasks: those to be claimed next come first, at most 1,000.
    ///
    /// # Errors
    /// `Unavailable`.
    pub async fn tasks(&self) -> Result<Vec<Task>> {
        let filter = TaskFilter {
            limit: TASKS,
            ..TaskFilter::default()
        };
        Ok(self.store().await?.tasks().list(&filter).await?.items)
    }

    /// Returns the agents without a heartbeat or without progress for this long, with evidence.
    ///
    /// # Errors
    /// `Unavailable`.
    pub async fn hung(&self, threshold: Duration) -> Result<Vec<Suspect>> {
        self.store().await?.agents().hung(millis(threshold)).await
    }
}
