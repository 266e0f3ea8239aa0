//! Tests that differential testing detects differences and is reproducible.

use std::sync::Arc;

use agentcoord_core::ids::Epoch;
use agentcoord_core::memory::MemoryEngine;
use agentcoord_testkit::clock::ManualClock;
use agentcoord_testkit::differential::{self, Report};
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

/// Lists what these runs haven't done often enough.
fn list_gaps(reports: &[Report]) -> Vec<String> {
    let sum = |count: &dyn Fn(&Report) -> Option<usize>| reports.iter().filter_map(count).sum::<usize>();
    let mut gaps = Vec::new();

    let verbs = [
        "save", "ask", "spawn", "park", "withdraw", "state", "log", "send", "restart", "redo",
    ];
    let verbs = verbs.map(|verb| format!("workflow/{verb}"));
    for verb in verbs.into_iter().chain(["task/redrive".to_owned()]) {
        if sum(&|report| report.verbs.get(verb.as_str()).copied()) < 25 {
            gaps.push(verb);
        }
    }
    for verb in ["approval/vote", "task/complete", "task/cancel", "workflow/restart"] {
        if sum(&|report| report.ended_waits.get(verb).copied()) == 0 {
            gaps.push(format!("a wait that {verb} ends"));
        }
    }

    let counts = [
        ("several open waits", sum(&|report| Some(report.joint_waits))),
        ("chats with a successor", sum(&|report| Some(report.passed_chats))),
        ("chats without one", sum(&|report| Some(report.listed_chats))),
        ("replies", sum(&|report| Some(report.replies))),
        ("pruned steps", sum(&|report| Some(report.pruned_steps))),
    ];
    let rare = counts.into_iter().filter(|(_, count)| *count < 5);
    gaps.extend(rare.map(|(name, _)| name.to_owned()));
    gaps
}

#[test]
fn workflows_get_far_enough_to_meet_votes_cancellations_retries_and_pruning() {
    let mut reports = Vec::new();
    // Any change to the generator changes every run, so a fixed number of seeds would only pass by luck.
    for seed in 1..=12 {
        let clock = Arc::new(ManualClock::default());
        let length = differential::QUICK_SEQUENCE_LENGTH;
        let run = differential::run(memory_engine(&clock), clock, async || {}, seed, length);
        reports.push(block_on(run).expect("identical backends"));
        if list_gaps(&reports).is_empty() {
            return;
        }
    }
    panic!("too few of {:?} in {reports:?}", list_gaps(&reports));
}
