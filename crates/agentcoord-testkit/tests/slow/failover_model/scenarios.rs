//! Scenarios that are checked exhaustively at full size, and larger ones that are only ever sampled.

use std::io::Write;
use std::time::Instant;

use agentcoord_testkit::size;
use stateright::{Checker, Expectation, Model, UniformChooser};

use super::world::Verb::{Acquire, Claim, Complete, Create, Read, Release, Void};
use super::{BASE, Faults, Loss, NO_FAULTS, QUICK_STATES, Scenario};

fn print_stats(name: &str, checker: &impl Checker<Scenario>, start: Instant) {
    let states = checker.unique_state_count();
    let depth = checker.max_depth();
    let seconds = start.elapsed().as_secs_f32();
    writeln!(
        std::io::stderr(),
        "{name}: {states} states, depth {depth}, {seconds:.1} s"
    )
    .expect("writable stderr");
}

/// Checks that the properties hold. A failure shows the steps of the counterexample.
fn assert_invariants(scenario: &Scenario, checker: &impl Checker<Scenario>) {
    for property in scenario
        .properties()
        .iter()
        .filter(|property| property.expectation == Expectation::Always)
    {
        let counterexample = checker.discovery(property.name).map(|path| path.into_actions());
        assert_eq!(counterexample, None, "violated: {}", property.name);
    }
}

/// Checks every interleaving, and prints the number of states. At the quick size, checks a sample instead.
fn check_model(name: &str, scenario: Scenario) {
    if !size::is_full() {
        return check_sample(name, &scenario, QUICK_STATES, 1);
    }

    let start = Instant::now();
    let checker = scenario.clone().checker().spawn_bfs().join();
    print_stats(name, &checker, start);
    assert_invariants(&scenario, &checker);
    checker.assert_properties();
}

/// Checks a limited number of states. A breadth-first search finds shallow bugs, and random walks find deep ones.
fn check_sample(name: &str, scenario: &Scenario, states: usize, seed: u64) {
    // With one thread, the seed determines which states are checked.
    let threads = size::pick(1, std::thread::available_parallelism().map_or(1, usize::from));
    let checker = || scenario.clone().checker().threads(threads).target_state_count(states);

    let start = Instant::now();
    let near = checker().spawn_bfs().join();
    print_stats(&format!("{name}, near"), &near, start);

    let start = Instant::now();
    let far = checker().spawn_simulation(seed, UniformChooser).join();
    print_stats(&format!("{name}, far"), &far, start);

    assert_invariants(scenario, &near);
    assert_invariants(scenario, &far);
}

/// Returns a number from the environment, which sets the length of a soak test.
fn env_number(variable: &str, default: usize) -> usize {
    std::env::var(variable).map_or(default, |value| value.parse().expect("a number"))
}

const TWO_CREATORS: Scenario = Scenario {
    scripts: &[&[Create, Create], &[Create]],
    losses: &[Loss::Everything],
    failbacks: 1,
    ..BASE
};

const THREE_PROCESSES: Scenario = Scenario {
    scripts: &[&[Acquire], &[Acquire], &[Create]],
    faults: Faults {
        crashes: 1,
        kills: 1,
        lost_replies: 1,
        ..NO_FAULTS
    },
    losses: &[Loss::Everything],
    failbacks: 1,
    ..BASE
};

const FLAPPING: Scenario = Scenario {
    faults: Faults {
        crashes: 1,
        cuts: 1,
        fetches: 1,
        ..NO_FAULTS
    },
    ..TWO_CREATORS
};

#[test]
fn failover_and_failback_survive_a_kill_and_a_lost_reply() {
    check_model("three processes", THREE_PROCESSES);
}

#[test]
fn partitioned_process_gets_no_late_grant() {
    let scripts: &[&[_]] = &[&[Acquire, Release], &[Acquire]];
    let scenario = Scenario {
        scripts,
        faults: Faults {
            cuts: 1,
            delays: 1,
            ..NO_FAULTS
        },
        failbacks: 1,
        ..BASE
    };
    check_model("cut off, late execution", scenario);
}

#[test]
fn late_request_from_a_dead_caller_is_settled() {
    let scripts: &[&[_]] = &[&[Create], &[Void(0), Read], &[Create]];
    let scenario = Scenario {
        scripts,
        faults: Faults {
            cuts: 1,
            kills: 1,
            ..NO_FAULTS
        },
        failbacks: 1,
        ..BASE
    };
    check_model("dead caller", scenario);
}

#[test]
fn redis_restart_without_its_last_event_loses_nothing() {
    let scripts: &[&[_]] = &[&[Create], &[Create, Create]];
    let losses = &[Loss::Nothing, Loss::Tail];
    let scenario = Scenario {
        scripts,
        faults: Faults {
            crashes: 1,
            kills: 1,
            fetches: 1,
            ..NO_FAULTS
        },
        losses,
        ..TWO_CREATORS
    };
    check_model("lost tail", scenario);
}

#[test]
fn observed_writes_are_never_lost() {
    let scripts: &[&[_]] = &[&[Complete], &[Read, Claim]];
    let scenario = Scenario {
        scripts,
        faults: Faults {
            crashes: 1,
            kills: 1,
            ..NO_FAULTS
        },
        ..TWO_CREATORS
    };
    check_model("read", scenario);
}

#[test]
fn repeated_failover_tolerates_a_paused_writer_and_replicator() {
    check_model("failover, failback, failover", FLAPPING);
}

#[test]
fn killed_failback_does_not_disturb_the_next_one() {
    let scenario = Scenario {
        faults: Faults {
            cuts: 1,
            kills: 1,
            delays: 1,
            ..NO_FAULTS
        },
        failbacks: 2,
        ..TWO_CREATORS
    };
    check_model("two failbacks", scenario);
}

#[test]
fn flushing_a_running_redis_loses_nothing() {
    let losses = &[Loss::Flushed];
    let faults = Faults {
        crashes: 2,
        kills: 1,
        delays: 1,
        ..NO_FAULTS
    };
    let scenario = Scenario {
        faults,
        losses,
        ..TWO_CREATORS
    };
    check_model("flush", scenario);
}

#[test]
fn old_dump_is_not_mistaken_for_the_current_state() {
    let losses = &[Loss::Everything, Loss::OldDump];
    let scenario = Scenario {
        faults: Faults {
            crashes: 2,
            ..NO_FAULTS
        },
        losses,
        is_trimmed: true,
        ..TWO_CREATORS
    };
    check_model("old dump", scenario);
}

#[test]
fn foreign_namespace_is_left_alone() {
    let scenario = Scenario {
        faults: Faults {
            crashes: 1,
            foreign_creations: 1,
            kills: 1,
            ..NO_FAULTS
        },
        ..TWO_CREATORS
    };
    check_model("another host", scenario);
}

#[test]
fn cold_replica_does_not_take_over() {
    let faults = Faults {
        crashes: 1,
        kills: 1,
        ..NO_FAULTS
    };
    let losses = &[Loss::Nothing, Loss::Everything];
    let scenario = Scenario {
        faults,
        losses,
        failbacks: 0,
        is_cold: true,
        ..TWO_CREATORS
    };
    check_model("cold replica", scenario);
}

/// These scenarios are too large to check exhaustively. `cargo xtask soak model` sets the size of the sample.
#[test]
fn properties_hold_in_a_sample_of_large_scenarios() {
    let states = env_number("AGENTCOORD_SOAK_STATES", size::pick(QUICK_STATES, 100_000));
    let seed = u64::try_from(env_number("AGENTCOORD_SOAK_SEED", 1)).expect("a number");

    let all_faults = Faults {
        kills: 1,
        lost_replies: 1,
        delays: 1,
        crashes: 1,
        cuts: 1,
        foreign_creations: 0,
        fetches: 1,
    };
    let losses = &[
        Loss::Nothing,
        Loss::Tail,
        Loss::Everything,
        Loss::OldDump,
        Loss::Flushed,
    ];
    let lockers: &[&[_]] = &[&[Acquire, Release], &[Acquire, Release], &[Create, Complete]];

    let scenarios = [
        (
            "three, two operations each",
            Scenario {
                scripts: lockers,
                ..THREE_PROCESSES
            },
        ),
        (
            "three, all faults",
            Scenario {
                faults: all_faults,
                losses,
                pauses_before_send: true,
                ..THREE_PROCESSES
            },
        ),
        (
            "three, dependent tasks",
            Scenario {
                scripts: &[&[Complete], &[Claim], &[Read, Claim]],
                faults: all_faults,
                ..THREE_PROCESSES
            },
        ),
        (
            "three, a dead caller",
            Scenario {
                scripts: &[&[Create, Create], &[Void(0), Read], &[Create]],
                faults: all_faults,
                losses,
                ..THREE_PROCESSES
            },
        ),
        (
            "two, all faults, two failbacks",
            Scenario {
                faults: all_faults,
                losses,
                failbacks: 2,
                pauses_before_send: true,
                ..TWO_CREATORS
            },
        ),
        (
            "two, journals trimmed, two failbacks",
            Scenario {
                faults: Faults {
                    crashes: 2,
                    ..FLAPPING.faults
                },
                losses,
                failbacks: 2,
                is_trimmed: true,
                ..FLAPPING
            },
        ),
    ];

    for (name, scenario) in scenarios {
        check_sample(name, &scenario, states, seed);
    }
}
