//! The model of the failover protocol: every order of steps of a few processes and two engines, with faults.
//!
//! Each change of the mode row is one of the functions of [`agentcoord_core::mode`], and
//! [`agentcoord_core::replica::continuation`] chooses what a failover installs, so that the model runs the same code
//! as the program. The rest of the program is modelled as steps, each of which is atomic in the program too. Between
//! any two steps a process may pause for any time or be killed. Time-outs can fire at any time. Leases and clocks are
//! not modelled.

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

use self::state::{At, Faults, Ghost, HOSTS, Meta, Process, Redis, State};
use self::world::{Others, Verb, World};

/// How many states a search visits at the quick size.
const QUICK_STATES: usize = 10_000;

/// A safeguard of the protocol. Each can be removed, to check that the properties detect its absence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Guard {
    /// No request is served before the failover is installed.
    PhaseGate,
    /// A transaction on the files checks the row.
    RowInFileTransactions,
    /// The transaction of the replicator checks the row.
    RowInReplicator,
    /// Events carry the ring slot.
    RingInEvents,
    /// A connection is admitted to the run of Redis that the row names.
    RunAdmission,
    /// An answer carries all earlier events that this host may not have.
    PrefixOfWrites,
    /// The answer to a read does so as well.
    PrefixOfReads,
    /// Journal records carry the epoch.
    EpochInJournal,
    /// Redis is closed before the failback writes to it.
    CloseFirst,
    /// A voided request leaves a tombstone.
    Tombstone,
    /// The journal is written before the last check of the word.
    AppendFirst,
    /// The word is checked again before the caller gets its answer.
    LastLook,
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
    /// The events known on this host are looked up before the word is read, not after.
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
    /// How many returns may start.
    returns: u64,
    /// Whether the host has joined a namespace with a history that its replica does not have yet.
    is_cold: bool,
    /// Whether processes drop their journal records that the replica has.
    is_trimmed: bool,
    /// Whether a process may pause between reading the word and sending the request. Without it the two are one step,
    /// which gives far fewer states.
    is_unhurried: bool,
    /// The guard that is removed.
    without: Option<Guard>,
}

/// No faults.
const NONE: Faults = Faults {
    kills: 0,
    lost_answers: 0,
    delays: 0,
    crashes: 0,
    cuts: 0,
    foundings: 0,
    fetches: 0,
};

const PLAIN: Scenario = Scenario {
    scripts: &[],
    faults: NONE,
    losses: &[],
    returns: 0,
    is_cold: false,
    is_trimmed: false,
    is_unhurried: false,
    without: None,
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
    /// A process without a failure starts the failback.
    Return(u8),
    /// The replicator fetches events, or applies the fetched ones.
    Fetch,
    Replicate,
    /// A late request is executed.
    ExecuteLate(u8),
    Kill(u8),
    LoseAnswer(u8),
    Delay(u8),
    Crash(Loss),
    Restart,
    Cut(u8),
    Heal,
    Found,
}

impl Scenario {
    fn has(&self, guard: Guard) -> bool {
        self.without != Some(guard)
    }

    /// Returns the current request of a process.
    fn verb(&self, state: &State, process: usize) -> Option<Verb> {
        self.scripts[process]
            .get(usize::from(state.processes[process].over))
            .copied()
    }

    fn others(&self, state: &State) -> Others {
        let mut others = Others {
            dead: 0,
            numbers: [1; 3],
            tombstones: self.has(Guard::Tombstone),
        };
        for (n, process) in state.processes.iter().enumerate() {
            others.dead |= u8::from(process.at == At::Dead) << n;
            others.numbers[n] = process.over + 1;
        }
        others
    }

    /// Drops data that can no longer make a difference, so that there are fewer states: journal records that no
    /// failover can read or install, and a watermark that no request can use. Keeps them where they are under test.
    fn forget(&self, state: &mut State) {
        let (row, csn) = (state.row.clone(), state.files.csn);
        if !self.is_trimmed && self.has(Guard::EpochInJournal) {
            let is_on_redis = row.engine == ModeEngine::Redis;
            let epoch = if is_on_redis {
                Some(row.epoch)
            } else {
                row.epoch_taken_over()
            };
            if self.has(Guard::PhaseGate) {
                for process in &mut state.processes {
                    process
                        .journal
                        .retain(|record| Some(Epoch(record.epoch.into())) == epoch && record.event.after.csn > csn);
                }
            }
        }
        if self.has(Guard::EpochOfWatermark) {
            let (of, marked) = state.watermark;
            let is_past = u64::from(of) < state.word.epoch.0 && !self.is_unhurried;
            if is_past || marked <= csn {
                state.watermark = (0, 0);
            }
        }
    }

    /// Returns whether every process has finished, failed or died.
    fn is_over(state: &State) -> bool {
        state
            .processes
            .iter()
            .all(|process| matches!(process.at, At::Done | At::Dead | At::Unavailable))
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
            at: At::Start,
            over: 0,
            begun: None,
            admitted: Some(0),
            holds: None,
            journal: Vec::new(),
        };
        let base = if self.is_cold {
            World::with_history()
        } else {
            World::default()
        };
        let meta = Meta {
            epoch: 1,
            instance: 0,
            is_ours: true,
            is_closed: false,
            attempt: 0,
        };
        vec![State {
            word: row.word(),
            row: Arc::new(row),
            files: World::default(),
            redis: Redis {
                is_up: true,
                run: 0,
                meta: Some(meta),
                base,
                log: Vec::new(),
            },
            processes: vec![process; self.scripts.len()],
            late: Vec::new(),
            batch: None,
            watermark: (1, base.csn),
            cut: 0,
            faults: self.faults,
            ghost: Ghost {
                observed: base.applied,
                ..Ghost::default()
            },
        }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        if state.ghost.is_broken() {
            return;
        }
        let late = (0..).zip(&state.late).map(|(n, _)| Action::ExecuteLate(n));
        actions.extend(late.filter(|_| state.redis.is_up));
        if Self::is_over(state) {
            return;
        }
        for n in 0..state.processes.len() {
            self.steps_of(state, n, actions);
            self.mishaps_of(state, n, actions);
        }
        self.events_around(state, actions);
    }

    fn next_state(&self, last: &State, action: Action) -> Option<State> {
        let mut state = last.clone();
        match action {
            Action::Step(n) => self.step(&mut state, n.into()),
            Action::Execute(n) => self.executed(&mut state, n.into()),
            Action::Fail(n) => Self::fail(&mut state, n.into()),
            Action::Return(n) => self.leave(&mut state, n.into()),
            _ => self.happen(&mut state, action),
        }
        self.forget(&mut state);
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        properties::of(self)
    }
}
