//! Tests that differential testing detects differences and is reproducible.

use std::sync::Arc;

use agentcoord_core::ids::Epoch;
use agentcoord_core::memory::MemoryEngine;
use agentcoord_testkit::clock::ManualClock;
use agentcoord_testkit::differential;
use agentcoord_testkit::harness::block_on;

fn memory_engine(clock: &Arc<ManualClock>) -> Arc<MemoryEngine> {
    Arc::new(MemoryEngine::new(Epoch(1), clock.clone(), Box::new(|_| {})))
}

#[test]
fn backend_with_a_stopped_clock_is_reported_with_the_failing_steps() {
    let clock = Arc::new(ManualClock::default());
    let stopped = Arc::new(ManualClock::default());

    let result = block_on(differential::run(memory_engine(&stopped), clock, async || {}, 1, 2_000));
    let difference = result.expect_err("the clocks differ");
    assert!(difference.operation < 50, "{difference}");

    let last = difference.steps.last().expect("the failing step");
    assert!(last.starts_with("Send("), "{difference}");
}

#[test]
fn same_seed_gives_the_same_run() {
    let run = || {
        let clock = Arc::new(ManualClock::default());
        block_on(differential::run(memory_engine(&clock), clock, async || {}, 7, 500)).expect("identical backends")
    };
    assert_eq!(run(), run());
}

#[test]
fn workflows_get_far_enough_to_meet_votes_cancellations_retries_and_pruning() {
    let run = |seed| {
        let clock = Arc::new(ManualClock::default());
        let length = differential::QUICK_SEQUENCE_LENGTH;
        block_on(differential::run(
            memory_engine(&clock),
            clock,
            async || {},
            seed,
            length,
        ))
        .expect("identical backends")
    };
    // Any change to the generator changes every run, so one seed would only pass by luck.
    let reports = [1, 2, 3, 4].map(run);
    let count = |verb: &str| reports.iter().map(|report| report.verbs[verb]).sum::<usize>();

    for verb in ["save", "ask", "spawn", "park", "log", "send", "restart", "redo"] {
        assert!(count(&format!("workflow/{verb}")) >= 25, "{verb}: {reports:?}");
    }
    for verb in ["approval/vote", "task/complete", "task/cancel", "workflow/restart"] {
        let has_ended_a_wait = reports.iter().any(|report| report.ended_waits.contains_key(verb));
        assert!(has_ended_a_wait, "{verb}: {reports:?}");
    }
    for verb in ["workflow/withdraw", "workflow/state"] {
        assert!(count(verb) >= 10, "{verb}: {reports:?}");
    }
    assert!(count("task/redrive") >= 25, "{reports:?}");
    // Few workflows last long enough to be pruned, so this varies a lot between seeds.
    assert!((2..=8).any(|seed| run(seed).pruned_steps >= 5));
}
