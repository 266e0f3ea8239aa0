//! The interface between the cases and a backend, which starts out empty and uses a manual clock.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use agentcoord_core::engine::Engine;
use agentcoord_core::ids::Epoch;
use agentcoord_core::memory::MemoryEngine;
use async_trait::async_trait;

use crate::clock::ManualClock;

/// An empty, isolated backend state and its clients.
#[async_trait]
pub trait Harness: Send + Sync + 'static {
    /// Returns the variants to run the cases on, such as server binaries. The default is one unnamed variant.
    fn variants() -> Vec<String>
    where
        Self: Sized,
    {
        vec![String::new()]
    }

    /// Starts a variant.
    async fn start(variant: &str) -> Self
    where
        Self: Sized;

    /// Returns the clock shared by all of this harness's clients.
    fn clock(&self) -> Arc<ManualClock>;

    /// Updates a backend that has its own wall clock. Called whenever the clock changes.
    async fn clock_moved(&self) {}

    /// Returns a client for the backend.
    fn engine(&self) -> Arc<dyn Engine>;

    /// Returns another client for the same backend, as independent of the first as if it were in another process.
    async fn peer(&self) -> Arc<dyn Engine>;

    /// Advances the clock.
    async fn advance(&self, by: Duration) {
        self.clock().advance(by);
        self.clock_moved().await;
    }

    /// Shifts only the wall clock.
    async fn set_wall_by(&self, ms: i64) {
        self.clock().set_wall_by(ms);
        self.clock_moved().await;
    }
}

/// The harness for the in-memory backend.
#[derive(Debug)]
pub struct MemoryHarness {
    engine: MemoryEngine,
    clock: Arc<ManualClock>,
}

impl MemoryHarness {
    /// Returns a harness with the same data and clock in another epoch.
    #[must_use]
    pub fn in_epoch(&self, epoch: Epoch) -> Self {
        Self {
            engine: self.engine.in_epoch(epoch),
            clock: self.clock.clone(),
        }
    }
}

#[async_trait]
impl Harness for MemoryHarness {
    async fn start(_variant: &str) -> Self {
        let clock = Arc::new(ManualClock::default());
        Self {
            engine: MemoryEngine::new(Epoch(1), clock.clone(), Box::new(|_| {})),
            clock,
        }
    }

    fn clock(&self) -> Arc<ManualClock> {
        self.clock.clone()
    }

    fn engine(&self) -> Arc<dyn Engine> {
        Arc::new(self.engine.clone())
    }

    async fn peer(&self) -> Arc<dyn Engine> {
        Arc::new(self.engine.clone())
    }
}

/// Runs a future to completion on its own runtime, propagating any panic.
pub fn block_on<F: Future>(future: F) -> F::Output {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .expect("a runtime starts in a test");
    runtime.block_on(future)
}
