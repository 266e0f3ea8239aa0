//! The model's state: the host's mode row and mode word, both backends, the journals, the processes and the network.

use std::sync::{Arc, LazyLock};

use agentcoord_core::ids::{Epoch, Id};
use agentcoord_core::mode::{Found, FoundMeta, ModeEngine, ModeRow, ModeWord};

use super::world::{Answer, BackendState, Event, Requests};

/// The IDs of this host and another one.
pub(super) static HOSTS: LazyLock<[Id; 2]> =
    LazyLock::new(|| ["1", "2"].map(|digit| digit.repeat(32).parse().expect("an id")));

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct State {
    pub(super) row: Arc<ModeRow>,
    pub(super) word: ModeWord,
    /// The host's SQLite database, which is the replica while Redis is active.
    pub(super) sqlite: BackendState,
    pub(super) redis: Redis,
    pub(super) processes: Vec<Process>,
    /// Requests that are still in flight even though their callers have given up.
    pub(super) late: Vec<DelayedMessage>,
    /// The epoch and the events that the replicator has fetched but not yet applied.
    pub(super) batch: Option<(u8, Vec<Event>)>,
    /// An epoch, and the sequence number up to which its events are in a journal or in the replica.
    pub(super) watermark: (u8, u8),
    /// The processes that cannot reach Redis, as a bit set.
    pub(super) partitioned: u8,
    /// The faults that may still happen.
    pub(super) faults: Faults,
    pub(super) ghost: Ghost,
}

/// How often each fault may happen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Faults {
    /// A process is killed.
    pub(super) kills: u8,
    /// Redis executes, and the reply is lost.
    pub(super) lost_replies: u8,
    /// A caller gives up a request, and Redis executes it later.
    pub(super) delays: u8,
    /// Redis is killed.
    pub(super) crashes: u8,
    /// A process is cut off from Redis.
    pub(super) cuts: u8,
    /// Another host creates the namespace in an empty Redis.
    pub(super) foreign_creations: u8,
    /// The replicator fetches events. Not a fault, but without a bound it would double the states.
    pub(super) fetches: u8,
}

/// Ghost state, which only the properties read: what callers have observed, and any violations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Ghost {
    /// All requests that acknowledged operations have applied or seen.
    pub(super) observed: Requests,
    pub(super) voided: Requests,
    pub(super) refused: Requests,
    /// The highest fence that was acknowledged.
    pub(super) fence: u8,
    pub(super) lost: bool,
    pub(super) fence_regressed: bool,
    pub(super) gap: bool,
    pub(super) overwrote_foreign: bool,
    /// Whether Redis has acknowledged a request after a failback.
    pub(super) acked_after_failback: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Redis {
    pub(super) is_up: bool,
    /// The run of the server.
    pub(super) run: u8,
    pub(super) meta: Option<Meta>,
    /// The state before the first event of the log.
    pub(super) base: BackendState,
    pub(super) log: Vec<Event>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Meta {
    pub(super) epoch: u8,
    pub(super) instance: u8,
    /// Whether this host owns it.
    pub(super) is_ours: bool,
    pub(super) is_closed: bool,
    pub(super) attempt: u64,
}

impl Meta {
    /// The meta record that every scenario starts with.
    pub(super) const INITIAL: Self = Self {
        epoch: 1,
        instance: 0,
        is_ours: true,
        is_closed: false,
        attempt: 0,
    };
}

impl Redis {
    pub(super) fn world(&self) -> BackendState {
        self.log.last().map_or(self.base, |event| event.after)
    }

    /// Replaces the state with `base`, and empties the log.
    pub(super) fn restart_log(&mut self, base: BackendState) {
        self.base = base;
        self.log.clear();
    }

    /// Returns what a probe of the server would find.
    pub(super) fn probe(&self) -> Found {
        let meta = self.meta.map(|meta| FoundMeta {
            epoch: Epoch(u64::from(meta.epoch)),
            instance: meta.instance.to_string(),
            owner: Some(HOSTS[usize::from(!meta.is_ours)].clone()),
            closed: meta.is_closed,
            run: self.run.to_string(),
            generation: 1,
        });
        Found {
            run_id: self.run.to_string(),
            meta,
        }
    }

    /// Returns the events after `csn`, if the log still has all of them.
    pub(super) fn events_after(&self, csn: u8) -> Option<Vec<Event>> {
        if csn < self.base.csn {
            return None;
        }
        Some(self.log.iter().filter(|event| event.after.csn > csn).copied().collect())
    }
}

/// A request on its way to Redis, on a connection that was admitted to one run of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Packet {
    pub(super) client: u8,
    pub(super) number: u8,
    pub(super) epoch: u8,
    pub(super) known: u8,
    pub(super) run: u8,
    pub(super) again: bool,
}

/// A message on its way to Redis after its caller has given up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum DelayedMessage {
    Request(Packet),
    WriteBack(WriteBack),
}

/// A step of a failback, as it is sent to Redis.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct WriteBack {
    pub(super) part: Part,
    pub(super) run: u8,
    pub(super) epoch: u8,
    pub(super) attempt: u64,
    pub(super) instance: u8,
    /// The state to write.
    pub(super) world: BackendState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Part {
    Close,
    Rings,
    Records,
    Open,
}

/// An event in a journal, with the epoch in which its writer got it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Record {
    pub(super) epoch: u8,
    pub(super) event: Event,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Process {
    pub(super) stage: Stage,
    /// How many of its requests are finished.
    pub(super) finished: u8,
    /// What had been acknowledged to any process when its request started, or `None` if it hasn't started.
    pub(super) started: Option<RequestStart>,
    /// The run of Redis that its connection was admitted to.
    pub(super) admitted: Option<u8>,
    /// The fence of the lock that it believes it holds.
    pub(super) held_fence: Option<u8>,
    pub(super) journal: Vec<Record>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct RequestStart {
    pub(super) observed: Requests,
    pub(super) fence: u8,
    /// Whether the request was sent to Redis before.
    pub(super) was_sent: bool,
}

/// The position of a process in its request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Stage {
    /// Reads the word next, and sends its request.
    Start,
    /// Has looked up the known events, read the word and written its intent. Sends the request next.
    Intended {
        epoch: u8,
        known: u8,
    },
    Waiting(Packet),
    Replied {
        epoch: u8,
        answer: Answer,
        events: Vec<Event>,
    },
    /// The events are in the journal. The last check of the word comes next.
    Appended {
        epoch: u8,
        answer: Answer,
    },
    /// The word was checked too early; the journal comes next. Only without the guard.
    Checked {
        epoch: u8,
        answer: Answer,
        events: Vec<Event>,
    },
    /// Runs its SQLite transaction next.
    BeforeCommit {
        epoch: u8,
    },
    /// Wants `mode.lock` because of a failure in this epoch.
    AwaitingLock {
        epoch: Option<u8>,
    },
    /// Holds `mode.lock`.
    Locked(Step),
    /// Has reported to its caller that no backend can be used.
    Unavailable,
    Done,
    Dead,
}

impl Ghost {
    /// Returns whether a property is already violated. Later states add nothing.
    pub(super) fn has_violation(&self) -> bool {
        self.lost || self.fence_regressed || self.gap || self.overwrote_foreign
    }
}

impl Stage {
    /// Returns whether a reply from Redis, present or future, may still be appended to the journal.
    pub(super) fn may_append(&self) -> bool {
        matches!(
            self,
            Self::Intended { .. } | Self::Waiting(_) | Self::Replied { .. } | Self::Checked { .. }
        )
    }
}

/// The next step of a process that holds `mode.lock`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Step {
    Publish(AfterPublish),
    /// Reads the journal of this process next.
    Read {
        journal: u8,
        found: Vec<Event>,
    },
    Install {
        found: Vec<Event>,
    },
    WriteBack(WriteBack),
    CompleteFailback {
        run: u8,
    },
    AbortFailback,
}

/// What follows the publication of the row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum AfterPublish {
    /// Whatever the row calls for: either nothing, or finishing a switch that another process started.
    FollowRow,
    /// The failback that this process has begun.
    Failback,
    /// The failover, even though the row says that SQLite is active. Only without the guard.
    Install,
}

impl State {
    pub(super) fn epoch(&self) -> u8 {
        epoch_byte(self.row.epoch)
    }

    /// Returns whether a process can reach a running server.
    pub(super) fn can_reach_redis(&self, process: usize) -> bool {
        self.redis.is_up && self.partitioned & (1 << process) == 0
    }

    pub(super) fn is_locked(&self) -> bool {
        self.processes
            .iter()
            .any(|process| matches!(process.stage, Stage::Locked(_)))
    }

    /// Returns the active backend's state, if there is an active backend.
    pub(super) fn active_state(&self) -> Option<BackendState> {
        let row = &self.row;
        if row.word().serves(row.epoch, ModeEngine::Sqlite) {
            return Some(self.sqlite);
        }

        let meta = self.redis.meta?;
        let is_current = meta.is_ours && !meta.is_closed && meta.epoch == self.epoch();
        let is_same_run = row.run_id.as_ref().and_then(|run| run.parse().ok()) == Some(self.redis.run);
        if row.engine != ModeEngine::Redis || !self.redis.is_up || !is_current || !is_same_run {
            return None;
        }
        Some(self.redis.world())
    }
}

/// Converts an epoch to one byte, which keeps states small.
pub(super) fn epoch_byte(epoch: Epoch) -> u8 {
    u8::try_from(epoch.0).expect("a small epoch")
}
