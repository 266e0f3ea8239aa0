//! Runs random operations on the in-memory backend, and checks that indexes and counters always match the records.

use std::collections::BTreeMap;
use std::sync::Arc;

use agentcoord_core::ids::Epoch;
use agentcoord_core::memory::MemoryEngine;
use agentcoord_core::script;
use agentcoord_testkit::clock::ManualClock;
use agentcoord_testkit::{differential, harness, size};

#[test]
fn derived_rows_match_the_records() {
    let mut successes: BTreeMap<&str, usize> = BTreeMap::new();
    for seed in 1..=8 {
        // A verb that rarely succeeds may need more seeds, since any change to the generator reshuffles them all.
        if seed > size::pick(2, 4) && successes.values().all(|done| *done > 0) {
            break;
        }

        let clock = Arc::new(ManualClock::default());
        let engine = Arc::new(MemoryEngine::new(Epoch(1), clock.clone(), Box::new(|_| {})));

        let run = differential::run(engine, clock, async || {}, seed, 5_000);
        let report = harness::block_on(run).unwrap_or_else(|difference| panic!("{difference}"));

        assert!(
            report.done * 2 > report.operations,
            "most operations should do something: {report:?}"
        );

        assert!(report.cleanups > 10 && report.waits_for_cleanups > 0, "{report:?}");
        assert!(
            report.late_steps > 0 && report.merges > 0 && report.successions > 0,
            "{report:?}"
        );
        assert!(report.parked > 0 && report.refused_retries > 0, "{report:?}");

        for (verb, done) in report.verbs {
            *successes.entry(verb).or_default() += done;
        }
    }

    assert_eq!(successes.len(), script::ALL.len(), "{successes:?}");

    assert!(
        successes.values().all(|done| *done > 0),
        "every verb should succeed at least once: {successes:?}"
    );
}
