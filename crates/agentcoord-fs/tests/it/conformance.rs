//! Runs the conformance cases on SQLite, and compares it with the in-memory backend. Both durability levels are
//! covered, because callers commit for themselves with one, and the writer thread commits with the other.

use std::sync::Arc;

use agentcoord_core::engine::Engine;
use agentcoord_fs::{Durability, FsEngine};
use agentcoord_testkit::clock::ManualClock;
use agentcoord_testkit::harness::{Harness, block_on};
use agentcoord_testkit::{conformance, differential};
use async_trait::async_trait;

use crate::fixture::{EPOCH, Store, open};

struct FsHarness {
    store: Store,
    clock: Arc<ManualClock>,
    durability: Durability,
    engine: Arc<dyn Engine>,
}

impl FsHarness {
    fn open(store: &Store, clock: &Arc<ManualClock>, durability: Durability) -> Arc<dyn Engine> {
        // Reopen the namespace from its directory, as another process would.
        let namespace = open(store.dir.path());
        Arc::new(FsEngine::new(&namespace, EPOCH, clock.clone(), durability))
    }
}

#[async_trait]
impl Harness for FsHarness {
    fn variants() -> Vec<String> {
        ["process", "power"].map(str::to_owned).to_vec()
    }

    async fn start(variant: &str) -> Self {
        let durability = if variant == "power" {
            Durability::Power
        } else {
            Durability::Process
        };
        let store = Store::new();
        let clock = Arc::new(ManualClock::default());
        let engine = Self::open(&store, &clock, durability);

        Self {
            store,
            clock,
            durability,
            engine,
        }
    }

    fn clock(&self) -> Arc<ManualClock> {
        self.clock.clone()
    }

    fn engine(&self) -> Arc<dyn Engine> {
        self.engine.clone()
    }

    async fn peer(&self) -> Arc<dyn Engine> {
        Self::open(&self.store, &self.clock, self.durability)
    }
}

conformance!(FsHarness);

#[test]
fn sqlite_matches_the_in_memory_backend() {
    block_on(async {
        for (seed, variant) in (1..).zip(FsHarness::variants()) {
            for (seed, operations) in differential::sequences(seed) {
                let harness = FsHarness::start(&variant).await;
                let run = differential::run(harness.engine(), harness.clock(), async || {}, seed, operations);
                let report = run.await.unwrap_or_else(|difference| panic!("{variant}: {difference}"));

                assert!(
                    report.done * 2 > report.operations,
                    "most operations should do something: {report:?}"
                );
            }
        }
    });
}
