//! The properties that must hold in every state, and the states that must be reached to make them meaningful.

use agentcoord_core::mode::ModeEngine;
use stateright::Property;

use super::Scenario;
use super::state::{Stage, State};

// The names of the properties that must always hold.
pub(super) const NOTHING_LOST: &str = "an acknowledged change is visible to every later acknowledged operation";
pub(super) const ONE_HOLDER: &str = "at most one live process believes that it holds the lock";
pub(super) const FENCES_RISE: &str = "a fence is higher than every fence acknowledged before it";
pub(super) const AT_MOST_ONCE: &str = "a request takes effect at most once in the active backend";
pub(super) const VOID_STAYS_VOID: &str = "a voided request has no effect in the active backend";
pub(super) const REFUSED_STAYS_REFUSED: &str = "a refused request has no effect in the active backend";
pub(super) const NO_GAP: &str = "a failover finds no gap in the events";
pub(super) const NOTHING_FOREIGN: &str = "another host's namespace is never overwritten";
pub(super) const NONE_STUCK: &str = "some process can make progress, or all are done";

pub(super) fn for_scenario(scenario: &Scenario) -> Vec<Property<Scenario>> {
    let mut properties = vec![
        Property::always(NOTHING_LOST, |_, state: &State| !state.ghost.lost),
        Property::always(ONE_HOLDER, |_, state: &State| {
            state
                .processes
                .iter()
                .filter(|process| process.held_fence.is_some())
                .count()
                <= 1
        }),
        Property::always(FENCES_RISE, |_, state: &State| !state.ghost.fence_regressed),
        Property::always(AT_MOST_ONCE, |_, state: &State| {
            state.active_state().is_none_or(|world| !world.applied_twice)
        }),
        Property::always(VOID_STAYS_VOID, |_, state: &State| {
            state.ghost.voided == 0
                || state
                    .active_state()
                    .is_none_or(|world| world.applied & state.ghost.voided == 0)
        }),
        Property::always(REFUSED_STAYS_REFUSED, |_, state: &State| {
            state.ghost.refused == 0
                || state
                    .active_state()
                    .is_none_or(|world| world.applied & state.ghost.refused == 0)
        }),
        Property::always(NO_GAP, |_, state: &State| !state.ghost.gap),
        Property::always(NOTHING_FOREIGN, |_, state: &State| !state.ghost.overwrote_foreign),
        Property::always(NONE_STUCK, can_make_progress),
        Property::sometimes("everybody is done", |_, state: &State| {
            state.processes.iter().all(|process| process.stage == Stage::Done)
        }),
    ];

    let has_outages = scenario.faults.crashes + scenario.faults.cuts > 0;
    if has_outages && !scenario.is_cold {
        properties.push(Property::sometimes("SQLite has taken over", |_, state: &State| {
            state.row.engine == ModeEngine::Sqlite && state.word.serves(state.row.epoch, ModeEngine::Sqlite)
        }));
    }

    if scenario.failbacks > 0 {
        properties.push(Property::sometimes(
            "Redis acknowledges after a failback",
            |_, state: &State| state.ghost.acked_after_failback,
        ));
    }
    properties
}

/// Returns whether a process can take a step without any other event, or all processes are done. An unavailable process
/// is stuck, unless it has no right to take over or another host has taken its place.
fn can_make_progress(scenario: &Scenario, state: &State) -> bool {
    let may_give_up = scenario.is_cold || scenario.faults.foreign_creations > 0;
    if !may_give_up
        && state
            .processes
            .iter()
            .any(|process| process.stage == Stage::Unavailable)
        && !state.ghost.gap
    {
        return false;
    }
    if Scenario::is_finished(state) {
        return true;
    }

    let mut actions = Vec::new();
    for index in 0..state.processes.len() {
        scenario.add_steps(state, index, &mut actions);
    }
    !actions.is_empty()
}
