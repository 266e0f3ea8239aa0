//! Checks the lock rules in every order of steps of a few owners, and without each of their parts.

use std::io::Write;
use std::time::Instant;

use agentcoord_core::lock::LockMode;
use agentcoord_testkit::lock_model::{Guard, PLAIN, Scenario, Wish, take};
use agentcoord_testkit::size;
use stateright::{Checker, Model, UniformChooser};

/// Set by `cargo xtask soak`: the number of states to check, and the seed of random choices.
const STATES: &str = "AGENTCOORD_SOAK_STATES";
const SEED: &str = "AGENTCOORD_SOAK_SEED";

/// How many states a search visits at the quick size. Each state runs the real lock rules.
const QUICK_STATES: usize = 500;

fn report(name: &str, checker: &impl Checker<Scenario>, began: Instant) {
    let (states, depth) = (checker.unique_state_count(), checker.max_depth());
    let seconds = began.elapsed().as_secs_f32();
    writeln!(
        std::io::stderr(),
        "{name}: {states} states, depth {depth}, {seconds:.1} s"
    )
    .expect("a stream");
    let broken = checker.discoveries().into_iter().next();
    assert!(
        broken.is_none(),
        "{name}: not true: {:?}",
        broken.map(|(broken, path)| (broken, path.into_actions()))
    );
}

/// Checks every order of steps. At the quick size, checks a sample instead.
fn holds(name: &str, scenario: Scenario) {
    if !size::is_full() {
        return holds_so_far(name, &scenario, QUICK_STATES, 1);
    }

    let began = Instant::now();
    report(name, &scenario.checker().threads(2).spawn_bfs().join(), began);
}

/// Checks a limited number of states near the start, and as many on random paths that lead far from it.
fn holds_so_far(name: &str, scenario: &Scenario, states: usize, seed: u64) {
    // With one thread, the seed determines which states are checked.
    let checker = || {
        scenario
            .clone()
            .checker()
            .threads(size::pick(1, 2))
            .target_state_count(states)
    };

    let began = Instant::now();
    report(&format!("{name}, near"), &checker().spawn_bfs().join(), began);

    let began = Instant::now();
    report(
        &format!("{name}, far"),
        &checker().spawn_simulation(seed, UniformChooser).join(),
        began,
    );
}

#[test]
fn strangers_with_overlapping_paths() {
    holds("three strangers", PLAIN);
}

#[test]
fn strangers_with_two_requests_each() {
    holds(
        "two strangers with two requests",
        Scenario {
            owners: &[None, None],
            held: 3,
            asked: 2,
            ..PLAIN
        },
    );
}

#[test]
fn command_below_its_agent() {
    holds(
        "a command, its agent and a stranger",
        Scenario {
            owners: &[None, Some(0), None],
            ends: 1,
            ..PLAIN
        },
    );
}

#[test]
fn siblings_and_a_stranger() {
    const FILES: &[Wish] = &[take(&["a"]), take(&["b"])];
    let scenario = Scenario {
        owners: &[None, Some(0), Some(0), None],
        wishes: FILES,
        ..PLAIN
    };
    holds("two commands, their agent and a stranger", scenario);
}

#[test]
fn readers_and_waits_that_take_nothing() {
    const MIXED: &[Wish] = &[
        take(&["o/a"]),
        Wish {
            mode: LockMode::Shared,
            ..take(&["o/a"])
        },
        Wish {
            mode: LockMode::Shared,
            ..take(&["o/"])
        },
        Wish {
            takes: false,
            ..take(&["o/"])
        },
    ];
    holds(
        "readers and onlookers",
        Scenario {
            owners: &[None, Some(0), None],
            wishes: MIXED,
            ..PLAIN
        },
    );
}

#[test]
fn automatic_locks_of_two_checkouts() {
    const HOOKS: &[Wish] = &[
        Wish {
            checkout: Some(1),
            ..take(&["o/a"])
        },
        Wish {
            checkout: Some(2),
            ..take(&["o/a"])
        },
        take(&["o/"]),
    ];
    holds(
        "automatic locks of two checkouts",
        Scenario {
            owners: &[None, Some(0), None],
            wishes: HOOKS,
            ..PLAIN
        },
    );
}

#[test]
fn requests_for_several_paths() {
    const PAIRS: &[Wish] = &[take(&["a", "b"]), take(&["b", "c"]), take(&["a"]), take(&["c"])];
    holds("requests for several paths", Scenario { wishes: PAIRS, ..PLAIN });
}

/// Checks that four owners with two requests each are checked as far as time allows, near the start and far from it.
#[test]
fn a_family_as_far_as_there_is_time() {
    let setting = |name, usual| std::env::var(name).map_or(usual, |text| text.parse().expect("a number"));
    let scenario = Scenario {
        owners: &[None, Some(0), Some(0), None],
        held: 3,
        asked: 2,
        ends: 1,
        ..PLAIN
    };
    let states = setting(STATES, size::pick(QUICK_STATES, 20_000));
    holds_so_far("a family", &scenario, states, setting(SEED, 1) as u64);
}

/// Checks that a property fails without a guard.
fn is_noticed(guard: Guard) {
    let (broken, scenario) = guard.noticed_in();
    let path = scenario
        .counterexample(broken)
        .unwrap_or_else(|| panic!("without {guard:?}, {broken} holds"));
    writeln!(std::io::stderr(), "without {guard:?}, not: {broken}, after {path:?}").expect("a stream");
}

#[test]
fn without_the_tree_a_command_waits_for_its_own_agent() {
    is_noticed(Guard::Tree);
}

#[test]
fn without_passing_its_own_waiters_an_owner_waits_for_itself() {
    is_noticed(Guard::WaitersForTheAsker);
}

#[test]
fn without_the_waits_of_commands_a_deadlock_of_agents_is_silent() {
    is_noticed(Guard::WaitsBelow);
}

#[test]
fn without_the_queue_a_late_request_comes_first() {
    is_noticed(Guard::Queue);
}

#[test]
fn without_the_search_a_deadlock_is_silent() {
    is_noticed(Guard::Search);
}

#[test]
fn without_later_looks_a_cycle_that_a_release_closes_is_silent() {
    is_noticed(Guard::Looks);
}
