//! Runs the conformance cases against Redis, and compares its scripts with the Rust state machine. Each case gets a new
//! server.

use std::sync::Arc;

use agentcoord_core::engine::Engine;
use agentcoord_core::ids::{Epoch, Id};
use agentcoord_core::time::Clock;
use agentcoord_redis::{Admission, Meta, RedisEngine, RedisUrl, create_namespace, server_info};
use agentcoord_testkit::actor::Scene;
use agentcoord_testkit::clock::ManualClock;
use agentcoord_testkit::harness::{Harness, block_on};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::{conformance, differential, downtime, lock_model, size};
use async_trait::async_trait;

use crate::server::DEADLINES;

const NAMESPACE: &str = "conformance";

#[derive(Clone)]
struct RedisHarness {
    server: Arc<RedisServer>,
    admission: Admission,
    clock: Arc<ManualClock>,
    engine: Arc<dyn Engine>,
}

impl RedisHarness {
    fn open(server: &RedisServer, admission: &Admission, clock: &Arc<ManualClock>) -> Arc<dyn Engine> {
        let url = RedisUrl::parse(&server.url()).unwrap();
        Arc::new(RedisEngine::new(url, NAMESPACE, admission.clone(), DEADLINES, clock.clone()).unwrap())
    }

    fn freeze_server_clock(&self) {
        let wall = self.clock.read().wall.to_string();
        self.server
            .command(&["HSET", &format!("ac:{{{NAMESPACE}}}:meta"), "freeze_wall", &wall]);
    }
}

#[async_trait]
impl Harness for RedisHarness {
    fn variants() -> Vec<String> {
        RedisServer::binaries()
    }

    async fn start(variant: &str) -> Self {
        let server = Arc::new(RedisServer::start_with(variant, &[]));
        let url = RedisUrl::parse(&server.url()).unwrap();

        let meta = Meta::new(Epoch(1), Id::random().to_string(), "1", "owner");
        let meta = create_namespace(&url, NAMESPACE, &meta, DEADLINES).await.unwrap();
        let run_id = server_info(&url, NAMESPACE, DEADLINES).await.unwrap().run_id;
        let admission = Admission {
            run_id,
            instance: meta.instance,
            epoch: meta.epoch,
            generation: meta.generation,
            owner: meta.owner,
        };

        let clock = Arc::new(ManualClock::default());
        let engine = Self::open(&server, &admission, &clock);
        let harness = Self {
            server,
            admission,
            clock,
            engine,
        };
        harness.freeze_server_clock();
        harness
    }

    fn clock(&self) -> Arc<ManualClock> {
        self.clock.clone()
    }

    async fn clock_moved(&self) {
        self.freeze_server_clock();
    }

    fn engine(&self) -> Arc<dyn Engine> {
        self.engine.clone()
    }

    async fn peer(&self) -> Arc<dyn Engine> {
        Self::open(&self.server, &self.admission, &self.clock)
    }
}

conformance!(RedisHarness);

#[test]
fn only_leases_pause_during_downtime() {
    block_on(async {
        let mut harness = RedisHarness::start(&RedisHarness::variants()[0]).await;
        let before = Scene::new(harness.clone());
        let restart = || {
            harness
                .server
                .command(&["HSET", &format!("ac:{{{NAMESPACE}}}:meta"), "epoch", "2"]);
            harness.admission.epoch = Epoch(2);
            harness.engine = RedisHarness::open(&harness.server, &harness.admission, &harness.clock);
            Scene::new(harness)
        };
        downtime::run(&before, restart).await;
    });
}

#[test]
fn scripts_agree_with_the_lock_model() {
    block_on(lock_model::replay::run::<RedisHarness>(size::pick(2, 10)));
}

#[test]
fn scripts_agree_with_the_state_machine() {
    block_on(async {
        for (seed, variant) in (1..).zip(RedisHarness::variants()) {
            for (seed, operations) in differential::sequences(seed) {
                let harness = RedisHarness::start(&variant).await;
                let on_clock_moved = async || harness.clock_moved().await;

                let run = differential::run(harness.engine(), harness.clock(), on_clock_moved, seed, operations);
                let report = run.await.unwrap_or_else(|difference| panic!("{variant}: {difference}"));
                assert!(
                    report.done * 2 > report.operations,
                    "most operations should do something: {report:?}"
                );
            }
        }
    });
}
