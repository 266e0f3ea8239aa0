//! The model of the decisions that found a namespace in Redis, in every order of steps: processes are killed between two
//! steps, and Redis loses all data.
//!
//! One process decides at a time, because it holds `mode.lock`. A failover from complete files loses nothing, as the
//! other scenarios show, so this model ends there.

use agentcoord_core::ids::Epoch;
use agentcoord_core::mode::{
    Engines, Found, FoundMeta, Goal, Known, ModeEngine, ModeRow, Next, Probed, Question, decide,
};
use stateright::{Checker, HasDiscoveries, Model, Property};

use super::state::HOSTS;

/// A safeguard that can be removed, to check that a property fails without it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Guard {
    /// Files are complete from the beginning when the namespace in Redis is unused.
    Unused,
    /// A namespace is founded in an epoch above that of the row.
    LaterEpoch,
}

#[derive(Clone, Debug)]
struct Founding {
    /// Whether the host has joined a namespace with data, and has not copied them yet.
    is_cold: bool,
    kills: u8,
    losses: u8,
    without: Option<Guard>,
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
    begun: u8,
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
    /// A process changes something in Redis, and is told so.
    Change,
    /// Redis loses all data, while it runs.
    Flush,
}

const RUN: &str = "0";

impl State {
    /// Returns whether Redis serves as the row says.
    fn is_served(&self) -> bool {
        let of_row = |row: &ModeRow| (row.epoch, row.instance.clone());
        self.row.as_ref().map(of_row) == self.meta.as_ref().map(|meta| (meta.epoch, Some(meta.instance.clone())))
            && self.row.is_some()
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
            new_instance: self.begun.to_string(),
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

impl Founding {
    fn has(&self, guard: Guard) -> bool {
        self.without != Some(guard)
    }

    fn decide(&self, state: &mut State) {
        let Some(mut decision) = state.decision.take() else {
            state.begun += 1;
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
                    Some(row) if !self.has(Guard::LaterEpoch) => row.epoch,
                    _ => *epoch,
                };
                state.meta = Some(FoundMeta {
                    epoch,
                    instance: state.begun.to_string(),
                    owner: Some(HOSTS[0].clone()),
                    closed: false,
                    run: RUN.to_owned(),
                    generation: 1,
                });
                decision.has_founded = true;
            }
            Question::Raise(epoch, _) => {
                // The script compares the record with the one that the process has seen.
                if let Some(meta) = state
                    .meta
                    .as_mut()
                    .filter(|meta| Some(&**meta) == decision.meta.as_ref())
                {
                    meta.epoch = *epoch;
                }
            }
            Question::Clear => decision.is_unused = state.meta.is_some() && !state.is_used && self.has(Guard::Unused),
            _ => return,
        }
        decision.meta.clone_from(&state.meta);
    }
}

impl Model for Founding {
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
        // Redis has lost the data that were not copied yet.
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
        // With complete files, a failover follows when Redis does not serve as the row says.
        if state.decision.is_some() || !state.is_served() && !state.is_protected() {
            actions.push(Action::Decide);
        }
    }

    fn next_state(&self, last: &State, action: Action) -> Option<State> {
        let mut state = last.clone();
        match action {
            Action::Decide => self.decide(&mut state),
            Action::Kill => (state.decision, state.kills) = (None, state.kills - 1),
            Action::Change => state.is_used = true,
            Action::Flush => {
                state.has_lost = state.is_used && !state.is_protected();
                (state.meta, state.is_used, state.losses) = (None, false, state.losses - 1);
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

const NOTHING_LOST: &str = "what was acknowledged in a namespace that this host has founded is in its files too";
const NOT_REFUSED: &str = "a host takes up a namespace that it has founded";

const FIRST: Founding = Founding {
    is_cold: false,
    kills: 2,
    losses: 2,
    without: None,
};
const ANEW: Founding = Founding { is_cold: true, ..FIRST };

#[test]
fn a_namespace_is_protected_from_its_first_change_on_whichever_process_has_founded_it() {
    for founding in [FIRST, ANEW] {
        founding.checker().spawn_bfs().join().assert_properties();
    }
}

#[test]
fn each_guard_of_a_founding_is_needed() {
    for (guard, founding, broken) in [
        (Guard::Unused, FIRST, NOTHING_LOST),
        (Guard::LaterEpoch, ANEW, NOT_REFUSED),
    ] {
        let found = HasDiscoveries::AnyOf([broken].into());
        let checker = Founding {
            without: Some(guard),
            ..founding
        }
        .checker()
        .finish_when(found)
        .spawn_bfs()
        .join();
        assert!(
            checker.discovery(broken).is_some(),
            "without {guard:?} this still holds: {broken}"
        );
    }
}
