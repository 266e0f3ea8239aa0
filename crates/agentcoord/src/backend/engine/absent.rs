//! Stands in for a workspace that its Redis server doesn't have, so that reading it needn't create it.
//!
//! It looks like an empty workspace. Every call first asks the server whether that's still true, so a reader sees the
//! real one as soon as it exists, and notices an outage.

use std::sync::Arc;
use std::time::Duration;

use agentcoord_core::engine::{Channel, Engine, EngineKind, Feed, Follower, Wakes};
use agentcoord_core::ids::{Csn, Epoch};
use agentcoord_core::memory::MemoryEngine;
use agentcoord_core::op::Call;
use agentcoord_core::record::{Event, State};
use agentcoord_core::table::{Entry, Range, Table};
use agentcoord_core::time::{Clock, Reading};
use agentcoord_core::{Error, Result};
use agentcoord_redis::discovery::ExistenceCheck;
use async_trait::async_trait;

use crate::backend::host::Host;

/// The epoch of a workspace that doesn't exist. Every real one is later.
pub(crate) const ABSENT_EPOCH: Epoch = Epoch(0);

/// How often a follower of the event log checks whether the workspace has been created.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Returns whether a verb only tidies up. Readers send these too, and they do nothing in an empty workspace.
pub(crate) fn is_tidying(verb: &str) -> bool {
    matches!(
        verb,
        "agent/evict" | "agent/tick" | "audit/seal" | "history/prune" | "request/void"
    )
}

#[derive(Clone, Debug)]
pub(super) struct AbsentEngine {
    check: ExistenceCheck,
    clock: Arc<dyn Clock>,
}

impl AbsentEngine {
    pub(super) async fn connect(host: &Host) -> Result<Self> {
        Ok(Self {
            check: ExistenceCheck::connect(&host.url()?, host.namespace().name(), host.deadlines()).await?,
            clock: host.clock(),
        })
    }

    /// Returns an empty workspace, or an error that makes the connection look for the real one.
    async fn empty(&self) -> Result<MemoryEngine> {
        if self.check.exists().await? {
            return Err(fenced_error("the workspace has just been created"));
        }
        Ok(MemoryEngine::new(
            ABSENT_EPOCH,
            Arc::clone(&self.clock),
            Box::new(|_| {}),
        ))
    }
}

fn fenced_error(reason: &str) -> Error {
    Error::Fenced {
        epoch: ABSENT_EPOCH,
        reason: reason.to_owned(),
    }
}

#[async_trait]
impl Engine for AbsentEngine {
    fn kind(&self) -> EngineKind {
        EngineKind::Redis
    }

    fn epoch(&self) -> Epoch {
        ABSENT_EPOCH
    }

    async fn step(&self, call: Call) -> Result<Vec<u8>> {
        if !is_tidying(call.verb) {
            return Err(fenced_error("the workspace hasn't been created yet"));
        }
        self.empty().await?.step(call).await
    }

    async fn fetch(&self, table: Table, keys: &[String]) -> Result<Vec<Option<Vec<u8>>>> {
        self.empty().await?.fetch(table, keys).await
    }

    async fn blobs(&self, names: &[String]) -> Result<Vec<Option<Vec<u8>>>> {
        self.empty().await?.blobs(names).await
    }

    async fn scan(&self, range: &Range, limit: usize) -> Result<Vec<Entry>> {
        self.empty().await?.scan(range, limit).await
    }

    async fn state(&self) -> Result<(State, Reading)> {
        self.empty().await?.state().await
    }

    async fn events(&self, after: Csn, limit: usize) -> Result<Vec<Event>> {
        self.empty().await?.events(after, limit).await
    }
}

/// There's nothing to be woken for. A waiter finds the new workspace at its next periodic check.
#[async_trait]
impl Wakes for AbsentEngine {
    async fn subscribe(&self, _: &Channel) -> Result<()> {
        Ok(())
    }

    async fn unsubscribe(&self, _: &Channel) -> Result<()> {
        Ok(())
    }
}

#[async_trait]
impl Feed for AbsentEngine {
    async fn follow(&self) -> Result<Box<dyn Follower>> {
        Ok(Box::new(self.clone()))
    }
}

#[async_trait]
impl Follower for AbsentEngine {
    async fn next(&mut self, after: Csn, limit: usize) -> Result<Vec<Event>> {
        tokio::time::sleep(POLL_INTERVAL).await;
        self.events(after, limit).await
    }
}
