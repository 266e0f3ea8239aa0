//! Model-checks the decisions that create a namespace in Redis. Between any two steps, the process may be killed and
//! Redis may lose all of its data.
//!
//! Only one process decides at a time, because it holds `mode.lock`. The other scenarios show that a failover to a
//! complete replica loses nothing, so this model stops there.

use agentcoord_core::ids::Epoch;
use agentcoord_core::mode::{
    Engines, Found, FoundMeta, Goal, Known, ModeEngine, ModeRow, Next, Probed, Question, decide,
};
use stateright::{Checker, HasDiscoveries, Model, Property};

use super::state::HOSTS;

/// A safeguard that can be removed, to check that a property fails without it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Guard {
    /// The replica counts as complete from the start if the namespace in Redis is unused.
    Unused,
    /// A namespace is created in a later epoch than the mode row's.
    LaterEpoch,
}

#[derive(Clone, Debug)]
struct CreationModel {
    /// Whether the host has joined a namespace with data, and hasn't copied it yet.
    is_cold: bool,
    kills: u8,
    losses: u8,
    disabled_guard: Option<Guard>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct State {
    row: Option<ModeRow>,
    /// What Redis stores about the namespace.
    meta: Option<FoundMeta>,
    /// Whether a change was acknowledged in the namespace that Redis has.
    is_used: bool,
    /// The decision under way.
    decision: Option<Decision>,
    /// How many decisions were begun.
    decisions_started: u8,
    kills: u8,
    losses: u8,
    has_lost: bool,
    is_refused: bool,
}

/// What a process has learned in its decision.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Decision {
    meta: Option<FoundMeta>,
    is_probed: bool,
    has_founded: bool,
    is_unused: bool,
    answered: Vec<Question>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    /// A process begins a decision, or takes its next step.
    Decide,
    /// The process that decides is killed.
    Kill,
    /// A process changes something in Redis, and the change is acknowledged.
    Change,
    /// Redis loses all data, while it runs.
    Flush,
}

const RUN: &str = "0";

impl State {
    /// Returns whether Redis matches the mode row.
    fn is_served(&self) -> bool {
        let (Some(row), Some(meta)) = (&self.row, &self.meta) else {
            return false;
        };
        row.epoch == meta.epoch && row.instance.as_ref() == Some(&meta.instance)
    }

    fn is_protected(&self) -> bool {
        self.row.as_ref().is_some_and(ModeRow::is_journaled)
    }

    fn known(&self, decision: &Decision) -> Known {
        let found = || {
            Probed::There(Found {
                run_id: RUN.to_owned(),
                meta: decision.meta.clone(),
            })
        };
        Known {
            row: self.row.clone(),
            last: self.row.as_ref().map(ModeRow::word),
            has_database: self.row.is_some(),
            engines: Engines::Both,
            host: HOSTS[0].clone(),
            reporter: "a process".to_owned(),
            new_instance: self.decisions_started.to_string(),
            now: 0,
            redis: decision.is_probed.then(found),
            has_lost: false,
            is_behind: false,
            was_interrupted: false,
            has_gap: false,
            was_fetched: false,
            has_founded: decision.has_founded,
            is_unused: decision.is_unused,
            has_failed: false,
            answered: decision.answered.clone(),
        }
    }
}

impl CreationModel {
    fn has_guard(&self, guard: Guard) -> bool {
        self.disabled_guard != Some(guard)
    }

    fn decide(&self, state: &mut State) {
        let Some(mut decision) = state.decision.take() else {
            state.decisions_started += 1;
            state.decision = Some(Decision::default());
            return;
        };

        let goal = state
            .row
            .as_ref()
            .map_or(Goal::Serve, |row| Goal::CheckRedis(row.epoch));
        match decide(&goal, &state.known(&decision)) {
            Next::Serve => return,
            Next::Refuse(_) => {
                state.is_refused = true;
                return;
            }
            Next::Write(row) => state.row = Some(row),
            Next::Ask(question) => {
                self.answer(state, &mut decision, &question);
                decision.answered.push(question);
            }
        }
        state.decision = Some(decision);
    }

    fn answer(&self, state: &mut State, decision: &mut Decision, question: &Question) {
        match question {
            Question::Probe => decision.is_probed = true,
            Question::Found(epoch) if state.meta.is_none() => {
                let epoch = match &state.row {
                    Some(row) if !self.has_guard(Guard::LaterEpoch) => row.epoch,
                    _ => *epoch,
                };
                state.meta = Some(FoundMeta {
                    epoch,
                    instance: state.decisions_started.to_string(),
                    owner: Some(HOSTS[0].clone()),
                    closed: false,
                    run: RUN.to_owned(),
                    generation: 1,
                });
                decision.has_founded = true;
            }
            Question::Raise(epoch, _) => {
                // The script compares the record with the one that the process has seen.
                if state.meta == decision.meta
                    && let Some(meta) = &mut state.meta
                {
                    meta.epoch = *epoch;
                }
            }
            Question::Clear => {
                decision.is_unused = state.meta.is_some() && !state.is_used && self.has_guard(Guard::Unused);
            }
            _ => return,
        }
        decision.meta.clone_from(&state.meta);
    }
}

impl Model for CreationModel {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let row = ModeRow {
            run_id: Some(RUN.to_owned()),
            instance: Some("0".to_owned()),
            generation: 1,
            right_to_take_over: true,
            owner: Some(HOSTS[0].clone()),
            ..ModeRow::serving(Epoch(1), ModeEngine::Redis)
        };
        // Redis has lost the data that hadn't been copied yet.
        let row = self.is_cold.then_some(row);
        vec![State {
            row,
            kills: self.kills,
            losses: self.losses,
            ..State::default()
        }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        if state.has_lost || state.is_refused {
            return;
        }

        if state.decision.is_some() && state.kills > 0 {
            actions.push(Action::Kill);
        }
        if state.losses > 0 && state.meta.is_some() {
            actions.push(Action::Flush);
        }
        if state.is_served() && !state.is_used {
            actions.push(Action::Change);
        }
        // If the replica is complete and Redis doesn't match the mode row, a failover follows instead.
        if state.decision.is_some() || (!state.is_served() && !state.is_protected()) {
            actions.push(Action::Decide);
        }
    }

    fn next_state(&self, last: &State, action: Action) -> Option<State> {
        let mut state = last.clone();
        match action {
            Action::Decide => self.decide(&mut state),
            Action::Kill => {
                state.decision = None;
                state.kills -= 1;
            }
            Action::Change => state.is_used = true,
            Action::Flush => {
                state.has_lost = state.is_used && !state.is_protected();
                state.meta = None;
                state.is_used = false;
                state.losses -= 1;
            }
        }
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(NOTHING_LOST, |_, state: &State| !state.has_lost),
            Property::always(NOT_REFUSED, |_, state: &State| !state.is_refused),
            Property::sometimes("changes are acknowledged after all kills", |_, state: &State| {
                state.is_used && state.kills == 0
            }),
        ]
    }
}

const NOTHING_LOST: &str = "acknowledged changes in a namespace that this host created are also in SQLite";
const NOT_REFUSED: &str = "a host accepts a namespace that it created";

const FIRST_CREATION: CreationModel = CreationModel {
    is_cold: false,
    kills: 2,
    losses: 2,
    disabled_guard: None,
};
const RECREATION: CreationModel = CreationModel {
    is_cold: true,
    ..FIRST_CREATION
};

#[test]
fn namespace_is_protected_from_its_first_change_whoever_creates_it() {
    for model in [FIRST_CREATION, RECREATION] {
        model.checker().spawn_bfs().join().assert_properties();
    }
}

#[test]
fn each_creation_guard_is_needed() {
    for (guard, model, property) in [
        (Guard::Unused, FIRST_CREATION, NOTHING_LOST),
        (Guard::LaterEpoch, RECREATION, NOT_REFUSED),
    ] {
        let model = CreationModel {
            disabled_guard: Some(guard),
            ..model
        };
        let finish = HasDiscoveries::AnyOf([property].into());
        let checker = model.checker().finish_when(finish).spawn_bfs().join();

        assert!(
            checker.discovery(property).is_some(),
            "without {guard:?} this still holds: {property}"
        );
    }
}
