//! Runs the conformance suite against the in-memory backend.

use agentcoord_core::ids::Epoch;
use agentcoord_testkit::actor::Scene;
use agentcoord_testkit::downtime;
use agentcoord_testkit::harness::{Harness, MemoryHarness, block_on};

agentcoord_testkit::conformance!(MemoryHarness);

#[test]
fn only_leases_pause_during_downtime() {
    block_on(async {
        let before = MemoryHarness::start("").await;
        let after = before.in_epoch(Epoch(2));
        downtime::run(&Scene::new(before), || Scene::new(after)).await;
    });
}
