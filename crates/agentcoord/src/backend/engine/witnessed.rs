//! Redis without a journal on this host. Each request names the last change that the host has seen, so a server that
//! has lost changes won't run any request, even if a proxy hid its restart.

use std::sync::Arc;

use agentcoord_core::engine::{Engine, EngineKind};
use agentcoord_core::ids::{Csn, Epoch};
use agentcoord_core::op::{Answer, Call};
use agentcoord_core::record::{Event, State};
use agentcoord_core::table::{Entry, Range, Table};
use agentcoord_core::time::Reading;
use agentcoord_core::{Error, Result};
use agentcoord_fs::SeenChanges;
use agentcoord_redis::{RedisEngine, StepOutcome};
use async_trait::async_trait;
use serde::de::IgnoredAny;

use crate::backend::host::Host;

/// The backend for a namespace that several hosts share.
#[derive(Debug)]
pub(super) struct WitnessedEngine {
    redis: Arc<RedisEngine>,
    host: Host,
    seen: SeenChanges,
}

impl WitnessedEngine {
    pub(super) fn new(redis: Arc<RedisEngine>, host: Host) -> Result<Self> {
        let seen = SeenChanges::open(host.namespace(), redis.epoch())?;
        Ok(Self { redis, host, seen })
    }
}

#[async_trait]
impl Engine for WitnessedEngine {
    fn kind(&self) -> EngineKind {
        EngineKind::Redis
    }

    fn epoch(&self) -> Epoch {
        self.redis.epoch()
    }

    async fn step(&self, call: Call) -> Result<Vec<u8>> {
        let StepOutcome::Done(reply) = self.redis.step_unless_lost(&call, self.seen.last()).await? else {
            self.host.detector().record_loss(self.epoch());
            return Err(Error::unavailable("Redis has lost changes that it had acknowledged"));
        };

        if let Ok((Answer::<IgnoredAny>::Done { csn, .. }, _)) = Answer::read(&reply.answer, call.verb) {
            self.seen.add(csn);
        }
        Ok(reply.answer)
    }

    async fn fetch(&self, table: Table, keys: &[String]) -> Result<Vec<Option<Vec<u8>>>> {
        self.redis.fetch(table, keys).await
    }

    async fn blobs(&self, names: &[String]) -> Result<Vec<Option<Vec<u8>>>> {
        self.redis.blobs(names).await
    }

    async fn scan(&self, range: &Range, limit: usize) -> Result<Vec<Entry>> {
        self.redis.scan(range, limit).await
    }

    async fn count_after(&self, range: &Range, skip: usize, limit: usize) -> Result<usize> {
        self.redis.count_after(range, skip, limit).await
    }

    async fn state(&self) -> Result<(State, Reading)> {
        self.redis.state().await
    }

    async fn events(&self, after: Csn, limit: usize) -> Result<Vec<Event>> {
        self.redis.events(after, limit).await
    }

    async fn search_events(&self, after: Csn, limit: usize, words: &[String]) -> Result<Vec<Event>> {
        self.redis.search_events(after, limit, words).await
    }
}
