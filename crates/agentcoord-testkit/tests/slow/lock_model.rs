//! Model-checks the lock rules over every interleaving of a few owners, and checks that each rule is necessary.

use std::io::Write;
use std::time::Instant;

use agentcoord_core::lock::LockMode;
use agentcoord_testkit::lock_model::{Guard, LockRequest, Scenario, THREE_LANES, THREE_OWNERS, exclusive};
use agentcoord_testkit::size;
use stateright::{Checker, Model, UniformChooser};

/// Set by `cargo xtask soak`: the number of states to check, and the random seed.
const STATES_VAR: &str = "AGENTCOORD_SOAK_STATES";
const SEED_VAR: &str = "AGENTCOORD_SOAK_SEED";

/// How many states a search visits at the quick size. Each state runs the real lock rules.
const QUICK_STATES: usize = 500;

fn assert_no_counterexample(name: &str, checker: &impl Checker<Scenario>, start: Instant) {
    let states = checker.unique_state_count();
    let depth = checker.max_depth();
    let seconds = start.elapsed().as_secs_f32();
    writeln!(
        std::io::stderr(),
        "{name}: {states} states, depth {depth}, {seconds:.1} s"
    )
    .expect("writable stderr");

    if let Some((property, path)) = checker.discoveries().into_iter().next() {
        panic!("{name}: {property:?} is violated by {:?}", path.into_actions());
    }
}

/// Checks every interleaving. At the quick size, checks a sample instead.
fn check_model(name: &str, scenario: Scenario) {
    if !size::is_full() {
        return check_sample(name, &scenario, QUICK_STATES, 1);
    }

    let start = Instant::now();
    assert_no_counterexample(name, &scenario.checker().threads(2).spawn_bfs().join(), start);
}

/// Checks a limited number of states on random paths that lead far from the start and, at full size, as many near it.
fn check_sample(name: &str, scenario: &Scenario, states: usize, seed: u64) {
    // With one thread, the seed determines which states are checked.
    let checker = || {
        scenario
            .clone()
            .checker()
            .threads(size::pick(1, 2))
            .target_state_count(states)
    };

    // A breadth-first search only stops between large batches, so it can't be made quick.
    if size::is_full() {
        let start = Instant::now();
        assert_no_counterexample(&format!("{name}, near"), &checker().spawn_bfs().join(), start);
    }

    let start = Instant::now();
    assert_no_counterexample(
        &format!("{name}, far"),
        &checker().spawn_simulation(seed, UniformChooser).join(),
        start,
    );
}

#[test]
fn rules_hold_for_unrelated_owners_with_overlapping_paths() {
    check_model("three unrelated owners", THREE_OWNERS);
}

#[test]
fn rules_hold_for_unrelated_owners_with_two_requests_each() {
    let scenario = Scenario {
        owners: &[None, None],
        max_locks: 3,
        max_waiting: 2,
        ..THREE_OWNERS
    };
    check_model("two unrelated owners with two requests", scenario);
}

#[test]
fn rules_hold_for_a_command_and_its_agent() {
    let scenario = Scenario {
        owners: &[None, Some(0), None],
        max_ended: 1,
        ..THREE_OWNERS
    };
    check_model("a command, its agent and an unrelated owner", scenario);
}

#[test]
fn rules_hold_for_sibling_commands() {
    const FILES: &[LockRequest] = &[exclusive(&["a"]), exclusive(&["b"])];
    let scenario = Scenario {
        owners: &[None, Some(0), Some(0), None],
        requests: FILES,
        ..THREE_OWNERS
    };
    check_model("two commands, their agent and an unrelated owner", scenario);
}

#[test]
fn rules_hold_for_readers_and_observers() {
    const MIXED: &[LockRequest] = &[
        exclusive(&["o/a"]),
        LockRequest {
            mode: LockMode::Shared,
            ..exclusive(&["o/a"])
        },
        LockRequest {
            mode: LockMode::Shared,
            ..exclusive(&["o/"])
        },
        LockRequest {
            acquires: false,
            ..exclusive(&["o/"])
        },
    ];
    let scenario = Scenario {
        owners: &[None, Some(0), None],
        requests: MIXED,
        ..THREE_OWNERS
    };
    check_model("readers and observers", scenario);
}

#[test]
fn rules_hold_for_automatic_locks_in_two_checkouts() {
    const HOOKS: &[LockRequest] = &[
        LockRequest {
            checkout: Some(1),
            ..exclusive(&["o/a"])
        },
        LockRequest {
            checkout: Some(2),
            ..exclusive(&["o/a"])
        },
        exclusive(&["o/"]),
    ];
    let scenario = Scenario {
        owners: &[None, Some(0), None],
        requests: HOOKS,
        ..THREE_OWNERS
    };
    check_model("automatic locks of two checkouts", scenario);
}

#[test]
fn rules_hold_for_requests_with_several_paths() {
    const PAIRS: &[LockRequest] = &[
        exclusive(&["a", "b"]),
        exclusive(&["b", "c"]),
        exclusive(&["a"]),
        exclusive(&["c"]),
    ];
    check_model(
        "requests for several paths",
        Scenario {
            requests: PAIRS,
            ..THREE_OWNERS
        },
    );
}

/// Guards and five kinds of request make too many states to check exhaustively.
#[test]
fn rules_hold_for_lanes_that_ask_for_several_files() {
    check_sample("lanes with guards", &THREE_LANES, size::pick(3_000, 100_000), 1);
}

/// Four owners with two requests each are too many to check exhaustively, so this only checks a sample.
#[test]
fn rules_hold_in_a_sample_of_a_large_scenario() {
    let env_number = |name, default| std::env::var(name).map_or(default, |text| text.parse().expect("a number"));
    let scenario = Scenario {
        owners: &[None, Some(0), Some(0), None],
        max_locks: 3,
        max_waiting: 2,
        max_ended: 1,
        ..THREE_OWNERS
    };
    let states = env_number(STATES_VAR, size::pick(QUICK_STATES, 20_000));
    check_sample("a family", &scenario, states, env_number(SEED_VAR, 1) as u64);
}

/// Asserts that a property is violated if `guard` is disabled.
fn assert_guard_is_needed(guard: Guard) {
    let (property, scenario) = guard.detecting_scenario();
    let path = scenario
        .counterexample(property)
        .unwrap_or_else(|| panic!("without {guard:?}, {property} holds"));
    writeln!(
        std::io::stderr(),
        "without {guard:?}, {property:?} is violated by {path:?}"
    )
    .expect("writable stderr");
}

#[test]
fn without_the_owner_tree_a_command_waits_for_its_own_agent() {
    assert_guard_is_needed(Guard::Tree);
}

#[test]
fn without_skipping_its_own_waiters_an_owner_waits_for_itself() {
    assert_guard_is_needed(Guard::SkipOwnWaiters);
}

#[test]
fn without_command_waits_a_deadlock_between_agents_is_missed() {
    assert_guard_is_needed(Guard::DescendantWaits);
}

#[test]
fn without_the_queue_a_late_request_comes_first() {
    assert_guard_is_needed(Guard::Queue);
}

#[test]
fn without_the_cycle_search_a_deadlock_is_missed() {
    assert_guard_is_needed(Guard::DeadlockDetection);
}

#[test]
fn without_rechecks_a_cycle_closed_by_a_release_is_missed() {
    assert_guard_is_needed(Guard::Polling);
}
