//! The interface between the cases and an engine, which starts empty and with a manual clock.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use agentcoord_core::engine::Engine;
use agentcoord_core::ids::Epoch;
use agentcoord_core::memory::MemoryEngine;
use async_trait::async_trait;

use crate::clock::ManualClock;

/// An empty, private state and the clients for it.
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

    /// Returns the clock that all engines of this harness read.
    fn clock(&self) -> Arc<ManualClock>;

    /// Updates a store that has its own wall clock. Called after each change of the clock.
    async fn clock_moved(&self) {}

    /// Returns a client of the state.
    fn engine(&self) -> Arc<dyn Engine>;

    /// Returns another client of the same state, as independent of the first as one in another process.
    async fn peer(&self) -> Arc<dyn Engine>;

    /// Advances the clock.
    async fn advance(&self, by: Duration) {
        self.clock().advance(by);
        self.clock_moved().await;
    }

    /// Shifts the wall clock alone.
    async fn set_wall_by(&self, ms: i64) {
        self.clock().set_wall_by(ms);
        self.clock_moved().await;
    }
}

/// The harness of the engine in memory.
#[derive(Debug)]
pub struct MemoryHarness {
    engine: MemoryEngine,
    clock: Arc<ManualClock>,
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

/// Runs a future to its end on a runtime of its own. A panic in it is passed on.
pub fn block_on<F: Future>(future: F) -> F::Output {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .expect("a runtime starts in a test");
    runtime.block_on(future)
}
