//! Disables each guard in turn, and checks that a property is violated without it.

use std::io::Write;
use std::time::Instant;

use agentcoord_testkit::size;
use stateright::{Checker, Expectation, HasDiscoveries, Model};

use super::properties::{
    AT_MOST_ONCE, NO_GAP, NONE_STUCK, NOTHING_FOREIGN, NOTHING_LOST, ONE_HOLDER, REFUSED_STAYS_REFUSED, VOID_STAYS_VOID,
};
use super::world::Verb::{Acquire, Claim, Complete, Create, Read, Release, Void};
use super::{BASE, Faults, Guard, Loss, NO_FAULTS, QUICK_STATES, Scenario};

/// Asserts that every property holds with all guards enabled, and that `property` is violated without `guard`.
fn assert_guard_is_needed(guard: Guard, property: &'static str, scenario: Scenario) {
    let start = Instant::now();

    let mut builder = scenario.clone().checker();
    if !size::is_full() {
        builder = builder.target_state_count(QUICK_STATES);
    }
    let guarded = builder.spawn_bfs().join();
    for invariant in scenario.properties() {
        if invariant.expectation == Expectation::Always {
            guarded.assert_no_discovery(invariant.name);
        }
    }

    let unguarded = Scenario {
        disabled_guard: Some(guard),
        ..scenario
    };
    let finish = HasDiscoveries::AnyOf([property].into());
    let checker = unguarded.checker().finish_when(finish).spawn_bfs().join();
    let counterexample = checker.discovery(property).map(|path| path.into_actions());

    let seconds = start.elapsed().as_secs_f32();
    let states = guarded.unique_state_count();
    let steps = counterexample.as_ref().map(Vec::len);
    writeln!(
        std::io::stderr(),
        "without {guard:?}: {steps:?} steps, {states} states with it, {seconds:.1} s: {counterexample:?}"
    )
    .expect("writable stderr");

    assert!(
        counterexample.is_some(),
        "without {guard:?} this still holds: {property}"
    );
}

/// Redis is killed and loses all data.
const DATA_LOSS: Scenario = Scenario {
    faults: Faults {
        crashes: 1,
        ..NO_FAULTS
    },
    losses: &[Loss::Everything],
    ..BASE
};

#[test]
fn without_the_phase_gate_acknowledged_writes_are_lost() {
    let scenario = Scenario {
        scripts: &[&[Create, Create], &[Create]],
        ..DATA_LOSS
    };
    assert_guard_is_needed(Guard::PhaseGate, NOTHING_LOST, scenario);
}

#[test]
fn without_the_row_check_in_sqlite_acknowledged_writes_are_lost() {
    let scenario = Scenario {
        scripts: &[&[Create], &[Create, Read]],
        failbacks: 1,
        ..DATA_LOSS
    };
    assert_guard_is_needed(Guard::RowInSqliteTransactions, NOTHING_LOST, scenario);
}

#[test]
fn without_the_row_check_in_the_replicator_acknowledged_writes_are_lost() {
    let scenario = Scenario {
        scripts: &[&[Create], &[Create]],
        faults: Faults {
            crashes: 1,
            cuts: 1,
            fetches: 1,
            ..NO_FAULTS
        },
        failbacks: 1,
        ..DATA_LOSS
    };
    assert_guard_is_needed(Guard::RowInReplicator, NOTHING_LOST, scenario);
}

#[test]
fn without_replay_slots_in_events_a_request_takes_effect_twice() {
    let scenario = Scenario {
        scripts: &[&[Create], &[Create]],
        ..DATA_LOSS
    };
    assert_guard_is_needed(Guard::RingInEvents, AT_MOST_ONCE, scenario);
}

#[test]
fn without_the_run_id_check_acknowledged_writes_are_lost() {
    let scenario = Scenario {
        scripts: &[&[Create], &[Create]],
        losses: &[Loss::Tail],
        ..DATA_LOSS
    };
    assert_guard_is_needed(Guard::RunAdmission, NOTHING_LOST, scenario);
}

#[test]
fn without_events_in_write_replies_a_failover_finds_a_gap() {
    let scenario = Scenario {
        scripts: &[&[Complete], &[Claim]],
        ..DATA_LOSS
    };
    assert_guard_is_needed(Guard::PrefixOfWrites, NO_GAP, scenario);
}

#[test]
fn without_events_in_read_replies_observed_writes_are_lost() {
    let scenario = Scenario {
        scripts: &[&[Complete], &[Read]],
        ..DATA_LOSS
    };
    assert_guard_is_needed(Guard::PrefixOfReads, NOTHING_LOST, scenario);
}

#[test]
fn without_the_epoch_in_the_journal_a_dead_branch_is_installed() {
    let scenario = Scenario {
        scripts: &[&[Create], &[Create]],
        faults: Faults {
            crashes: 1,
            cuts: 1,
            ..NO_FAULTS
        },
        failbacks: 1,
        ..DATA_LOSS
    };
    assert_guard_is_needed(Guard::EpochInJournal, NOTHING_LOST, scenario);
}

#[test]
fn without_closing_first_a_straggler_runs_while_the_state_is_written_back() {
    let scenario = Scenario {
        scripts: &[&[Acquire], &[Acquire]],
        faults: Faults { cuts: 1, ..NO_FAULTS },
        failbacks: 1,
        ..BASE
    };
    assert_guard_is_needed(Guard::CloseFirst, ONE_HOLDER, scenario);
}

#[test]
fn without_the_attempt_check_a_dead_failback_overwrites_a_live_one() {
    let scenario = Scenario {
        scripts: &[&[Create], &[Create, Create]],
        faults: Faults {
            cuts: 1,
            kills: 1,
            ..NO_FAULTS
        },
        failbacks: 2,
        ..BASE
    };
    assert_guard_is_needed(Guard::AttemptInWrites, NOTHING_LOST, scenario);
}

#[test]
fn without_appending_before_the_watermark_rises_a_failover_finds_a_gap() {
    let scenario = Scenario {
        scripts: &[&[Create], &[Create]],
        ..DATA_LOSS
    };
    assert_guard_is_needed(Guard::WatermarkAfterAppend, NO_GAP, scenario);
}

#[test]
fn without_installing_before_trimming_acknowledged_writes_are_lost() {
    let scenario = Scenario {
        scripts: &[&[Create, Create], &[Create]],
        faults: Faults { cuts: 1, ..NO_FAULTS },
        is_trimmed: true,
        ..BASE
    };
    assert_guard_is_needed(Guard::TrimAfterInstall, NOTHING_LOST, scenario);
}

#[test]
fn without_a_tombstone_a_voided_request_takes_effect() {
    let scenario = Scenario {
        scripts: &[&[Create], &[Void(0)]],
        faults: Faults { kills: 1, ..NO_FAULTS },
        ..BASE
    };
    assert_guard_is_needed(Guard::Tombstone, VOID_STAYS_VOID, scenario);
}

#[test]
fn without_appending_before_the_final_check_acknowledged_writes_are_lost() {
    let scenario = Scenario {
        scripts: &[&[Create], &[Create]],
        ..DATA_LOSS
    };
    assert_guard_is_needed(Guard::AppendFirst, NOTHING_LOST, scenario);
}

#[test]
fn without_the_final_check_acknowledged_writes_are_lost() {
    let scenario = Scenario {
        scripts: &[&[Create], &[Create]],
        ..DATA_LOSS
    };
    assert_guard_is_needed(Guard::FinalCheck, NOTHING_LOST, scenario);
}

#[test]
fn without_requiring_a_complete_replica_acknowledged_writes_are_lost() {
    let scenario = Scenario {
        scripts: &[&[Create]],
        is_cold: true,
        ..DATA_LOSS
    };
    assert_guard_is_needed(Guard::CompleteReplica, NOTHING_LOST, scenario);
}

#[test]
fn without_the_instance_check_a_foreign_namespace_is_overwritten() {
    let scenario = Scenario {
        scripts: &[&[Create]],
        faults: Faults {
            crashes: 1,
            foreign_creations: 1,
            ..NO_FAULTS
        },
        failbacks: 1,
        ..DATA_LOSS
    };
    assert_guard_is_needed(Guard::Instance, NOTHING_FOREIGN, scenario);
}

#[test]
fn without_the_epoch_in_the_watermark_acknowledged_writes_are_lost() {
    let scenario = Scenario {
        scripts: &[&[Create], &[Create]],
        faults: Faults {
            crashes: 1,
            cuts: 1,
            ..NO_FAULTS
        },
        failbacks: 1,
        ..DATA_LOSS
    };
    assert_guard_is_needed(Guard::EpochOfWatermark, NOTHING_LOST, scenario);
}

#[test]
fn without_reading_the_watermark_first_a_failover_finds_a_gap() {
    let scenario = Scenario {
        scripts: &[&[Create], &[Create], &[Create]],
        faults: Faults { cuts: 1, ..NO_FAULTS },
        pauses_before_send: true,
        ..BASE
    };
    assert_guard_is_needed(Guard::KnownBeforeWord, NO_GAP, scenario);
}

#[test]
fn without_the_same_instance_an_old_dump_looks_foreign() {
    let scenario = Scenario {
        scripts: &[&[Create, Create]],
        faults: Faults {
            crashes: 2,
            ..NO_FAULTS
        },
        losses: &[Loss::Everything, Loss::OldDump],
        failbacks: 1,
        ..BASE
    };
    assert_guard_is_needed(Guard::SameInstance, NONE_STUCK, scenario);
}

#[test]
fn without_final_refusals_a_refused_request_gets_the_lock() {
    let scenario = Scenario {
        scripts: &[&[Acquire, Release], &[Acquire]],
        faults: Faults { delays: 1, ..NO_FAULTS },
        ..BASE
    };
    assert_guard_is_needed(Guard::FinalRefusals, REFUSED_STAYS_REFUSED, scenario);
}
