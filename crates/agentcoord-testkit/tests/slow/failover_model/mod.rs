//! Model-checks the failover protocol over every interleaving of a few processes, two backends and some faults.
//!
//! The model runs the real code where it can: [`agentcoord_core::mode`] makes every change to the mode row, and
//! [`agentcoord_core::replica::continuation`] chooses what a failover installs. Everything else is modeled as steps
//! that are atomic in the real implementation too. Between any two steps, a process may pause indefinitely or be
//! killed, and timeouts can fire at any time. Leases and clocks aren't modeled.

mod founding;
mod guards;
mod operations;
mod properties;
mod scenarios;
mod state;
mod switches;
mod world;

use std::sync::Arc;

use agentcoord_core::ids::Epoch;
use agentcoord_core::mode::{ModeEngine, ModeRow};
use stateright::{Model, Property};

use self::state::{Faults, Ghost, HOSTS, Meta, Process, Record, Redis, Stage, State};
use self::world::{BackendState, Sessions, Verb};

/// How many states a search visits at the quick size.
const QUICK_STATES: usize = 10_000;

/// A safeguard of the protocol. Each can be removed, to check that the properties detect its absence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Guard {
    /// No request is served before the failover is installed.
    PhaseGate,
    /// A SQLite transaction checks the mode row.
    RowInSqliteTransactions,
    /// The replicator's transaction checks the mode row.
    RowInReplicator,
    /// Events include the replay slot.
    RingInEvents,
    /// A connection is only admitted to the Redis run that's recorded in the mode row.
    RunAdmission,
    /// The reply to a write includes all earlier events that this host may not have.
    PrefixOfWrites,
    /// The reply to a read includes them too.
    PrefixOfReads,
    /// Journal records carry the epoch.
    EpochInJournal,
    /// Redis is closed before the failback writes to it.
    CloseFirst,
    /// A voided request leaves a tombstone.
    Tombstone,
    /// The journal is written before the final check of the mode word.
    AppendFirst,
    /// The mode word is checked again before the caller gets its reply.
    FinalCheck,
    /// The writes of a failback count only while Redis is closed by the same attempt.
    AttemptInWrites,
    /// Without a complete replica there is no failover.
    CompleteReplica,
    /// A failback overwrites Redis only when it is empty, or belongs to this host and is not newer.
    Instance,
    /// The watermark is valid only in its own epoch.
    EpochOfWatermark,
    /// The watermark rises only after the journal was written.
    WatermarkAfterAppend,
    /// A record of the previous epoch is dropped only after the failover is installed.
    TrimAfterInstall,
    /// A process looks up which events this host has before it reads the mode word.
    KnownBeforeWord,
    /// An empty Redis gets the instance that the row names.
    SameInstance,
    /// The refusal of a repeated request is final.
    FinalRefusals,
}

/// What Redis loses when it is killed or, by `FLUSHALL`, while it runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Loss {
    Nothing,
    /// The last event, which had not reached the disk.
    Tail,
    Everything,
    /// Everything since the first state of the namespace: an old dump was restored.
    OldDump,
    /// Everything, while the server keeps running.
    Flushed,
}

/// The parameters of a run of the model.
#[derive(Clone, Debug)]
struct Scenario {
    /// The requests of each process, in order.
    scripts: &'static [&'static [Verb]],
    faults: Faults,
    losses: &'static [Loss],
    /// The maximum number of failbacks.
    failbacks: u64,
    /// Whether the host has joined a namespace with a history that its replica does not have yet.
    is_cold: bool,
    /// Whether processes drop their journal records that the replica has.
    is_trimmed: bool,
    /// Whether a process may pause between reading the mode word and sending its request. Otherwise the two are a
    /// single step, which gives far fewer states.
    pauses_before_send: bool,
    /// The guard that is removed.
    disabled_guard: Option<Guard>,
}

/// No faults.
const NO_FAULTS: Faults = Faults {
    kills: 0,
    lost_replies: 0,
    delays: 0,
    crashes: 0,
    cuts: 0,
    foreign_creations: 0,
    fetches: 0,
};

const BASE: Scenario = Scenario {
    scripts: &[],
    faults: NO_FAULTS,
    losses: &[],
    failbacks: 0,
    is_cold: false,
    is_trimmed: false,
    pauses_before_send: false,
    disabled_guard: None,
};

/// A step of the model.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    /// The next step of a process.
    Step(u8),
    /// Redis executes the request that a process waits for.
    Execute(u8),
    /// A process detects that its connection is gone.
    Fail(u8),
    /// An idle process starts a failback.
    Failback(u8),
    /// The replicator fetches events.
    Fetch,
    /// The replicator applies the events that it fetched.
    Replicate,
    /// A late request is executed.
    ExecuteLate(u8),
    Kill(u8),
    LoseReply(u8),
    Delay(u8),
    Crash(Loss),
    Restart,
    Cut(u8),
    Heal,
    /// Another host creates the namespace.
    CreateNamespace,
}

impl Scenario {
    fn has_guard(&self, guard: Guard) -> bool {
        self.disabled_guard != Some(guard)
    }

    /// Returns the current request of a process.
    fn verb(&self, state: &State, process: usize) -> Option<Verb> {
        self.scripts[process]
            .get(usize::from(state.processes[process].finished))
            .copied()
    }

    fn sessions(&self, state: &State) -> Sessions {
        let mut sessions = Sessions {
            dead: 0,
            numbers: [1; 3],
            tombstones: self.has_guard(Guard::Tombstone),
        };
        for (index, process) in state.processes.iter().enumerate() {
            sessions.dead |= u8::from(process.stage == Stage::Dead) << index;
            sessions.numbers[index] = process.finished + 1;
        }
        sessions
    }

    /// Drops data that can no longer make a difference, so that there are fewer states: journal records that no
    /// failover can read or install, and a watermark that no request can use. Keeps them where they are under test.
    fn prune(&self, state: &mut State) {
        let csn = state.sqlite.csn;

        if !self.is_trimmed && self.has_guard(Guard::EpochInJournal) && self.has_guard(Guard::PhaseGate) {
            let epoch = match state.row.engine {
                ModeEngine::Redis => Some(state.row.epoch),
                _ => state.row.epoch_taken_over(),
            };
            let is_needed = |record: &Record| Some(Epoch(record.epoch.into())) == epoch && record.event.after.csn > csn;
            for process in &mut state.processes {
                process.journal.retain(is_needed);
            }
        }

        if self.has_guard(Guard::EpochOfWatermark) {
            let (marked_epoch, marked_csn) = state.watermark;
            let is_past = u64::from(marked_epoch) < state.word.epoch.0 && !self.pauses_before_send;
            if is_past || marked_csn <= csn {
                state.watermark = (0, 0);
            }
        }
    }

    /// Returns whether every process has finished, failed or died.
    fn is_finished(state: &State) -> bool {
        state
            .processes
            .iter()
            .all(|process| matches!(process.stage, Stage::Done | Stage::Dead | Stage::Unavailable))
    }
}

impl Model for Scenario {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let row = ModeRow {
            run_id: Some("0".to_owned()),
            instance: Some("0".to_owned()),
            replica_complete: !self.is_cold,
            right_to_take_over: true,
            owner: Some(HOSTS[0].clone()),
            ..ModeRow::serving(Epoch(1), ModeEngine::Redis)
        };
        let process = Process {
            stage: Stage::Start,
            finished: 0,
            started: None,
            admitted: Some(0),
            held_fence: None,
            journal: Vec::new(),
        };
        let base = if self.is_cold {
            BackendState::with_history()
        } else {
            BackendState::default()
        };

        vec![State {
            word: row.word(),
            row: Arc::new(row),
            sqlite: BackendState::default(),
            redis: Redis {
                is_up: true,
                run: 0,
                meta: Some(Meta::INITIAL),
                base,
                log: Vec::new(),
            },
            processes: vec![process; self.scripts.len()],
            late: Vec::new(),
            batch: None,
            watermark: (1, base.csn),
            partitioned: 0,
            faults: self.faults,
            ghost: Ghost {
                observed: base.applied,
                ..Ghost::default()
            },
        }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        if state.ghost.has_violation() {
            return;
        }

        if state.redis.is_up {
            actions.extend((0..).zip(&state.late).map(|(index, _)| Action::ExecuteLate(index)));
        }
        if Self::is_finished(state) {
            return;
        }

        for index in 0..state.processes.len() {
            self.add_steps(state, index, actions);
            self.add_process_faults(state, index, actions);
        }
        self.add_environment_actions(state, actions);
    }

    fn next_state(&self, last: &State, action: Action) -> Option<State> {
        let mut state = last.clone();
        match action {
            Action::Step(index) => self.step_process(&mut state, index.into()),
            Action::Execute(index) => self.execute_pending(&mut state, index.into()),
            Action::Fail(index) => Self::break_connection(&mut state, index.into()),
            Action::Failback(index) => self.begin_failback(&mut state, index.into()),
            _ => self.apply_environment_action(&mut state, action),
        }

        self.prune(&mut state);
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        properties::for_scenario(self)
    }
}
