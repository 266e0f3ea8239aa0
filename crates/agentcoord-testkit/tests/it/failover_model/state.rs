//! The state of the model: the host's row and word, the two engines, the journals, the processes and the network.

use std::sync::{Arc, LazyLock};

use agentcoord_core::ids::{Epoch, Id};
use agentcoord_core::mode::{Found, FoundMeta, ModeEngine, ModeRow, ModeWord};

use super::world::{Answer, Event, Requests, World};

/// The ids of this host and of another one.
pub(super) static HOSTS: LazyLock<[Id; 2]> =
    LazyLock::new(|| ["1", "2"].map(|digit| digit.repeat(32).parse().expect("an id")));

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct State {
    pub(super) row: Arc<ModeRow>,
    pub(super) word: ModeWord,
    /// The host's database: the replica while Redis serves, else the engine.
    pub(super) files: World,
    pub(super) redis: Redis,
    pub(super) processes: Vec<Process>,
    /// Requests that are still on their way although their callers have given up.
    pub(super) late: Vec<Late>,
    /// The epoch and the events that the replicator has fetched but not yet applied.
    pub(super) batch: Option<(u8, Vec<Event>)>,
    /// The epoch and the number up to which its events are in some journal or in the replica.
    pub(super) watermark: (u8, u8),
    /// The processes that cannot reach Redis, as a bit set.
    pub(super) cut: u8,
    /// The faults that may still happen.
    pub(super) faults: Faults,
    pub(super) ghost: Ghost,
}

/// How often each fault may happen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Faults {
    /// A process is killed.
    pub(super) kills: u8,
    /// Redis executes, and the answer is lost.
    pub(super) lost_answers: u8,
    /// A caller gives up a request, and Redis executes it later.
    pub(super) delays: u8,
    /// Redis is killed.
    pub(super) crashes: u8,
    /// A process is cut off from Redis.
    pub(super) cuts: u8,
    /// Another host founds the namespace in an empty Redis.
    pub(super) foundings: u8,
    /// The replicator fetches events. Not a fault, but without a bound it would double the states.
    pub(super) fetches: u8,
}

/// What callers were told, and the violations found.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Ghost {
    /// All requests that acknowledged operations have applied or seen.
    pub(super) observed: Requests,
    pub(super) voided: Requests,
    pub(super) refused: Requests,
    /// The highest fence that was acknowledged.
    pub(super) fence: u8,
    pub(super) lost: bool,
    pub(super) fence_went_back: bool,
    pub(super) gap: bool,
    pub(super) trespass: bool,
    /// An acknowledgement after a failback.
    pub(super) acked_after_return: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Redis {
    pub(super) is_up: bool,
    /// The run of the server.
    pub(super) run: u8,
    pub(super) meta: Option<Meta>,
    /// The state before the first event of the log.
    pub(super) base: World,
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

impl Redis {
    pub(super) fn world(&self) -> World {
        self.log.last().map_or(self.base, |event| event.after)
    }

    /// Restarts the log after a state.
    pub(super) fn restart_log(&mut self, base: World) {
        self.base = base;
        self.log.clear();
    }

    /// Returns what an inspection of the server finds.
    pub(super) fn found(&self) -> Found {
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

    /// Returns the events after a number, if the log still has all of them.
    pub(super) fn events_after(&self, csn: u8) -> Option<Vec<Event>> {
        let known = self.log.iter().filter(|event| event.after.csn > csn).copied();
        (csn >= self.base.csn).then(|| known.collect())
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
pub(super) enum Late {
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
    pub(super) world: World,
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
    pub(super) at: At,
    /// How many of its requests are finished.
    pub(super) over: u8,
    /// What any process had been told when its request began. None: the request has not begun.
    pub(super) begun: Option<Begun>,
    /// The run of Redis that its connection was admitted to.
    pub(super) admitted: Option<u8>,
    /// The fence of the lock that it believes it holds.
    pub(super) holds: Option<u8>,
    pub(super) journal: Vec<Record>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Begun {
    pub(super) observed: Requests,
    pub(super) fence: u8,
    /// Whether the request was sent to Redis before.
    pub(super) was_sent: bool,
}

/// The position of a process in its request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum At {
    /// Reads the word next, and sends its request.
    Start,
    /// Has looked up the known events, read the word and written its intent. Sends the request next.
    Intended {
        epoch: u8,
        known: u8,
    },
    Waiting(Packet),
    Answered {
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
    Looked {
        epoch: u8,
        answer: Answer,
        events: Vec<Event>,
    },
    /// Before the transaction on the files.
    Local {
        epoch: u8,
    },
    /// Wants `mode.lock` because of a failure in this epoch.
    Slow {
        epoch: Option<u8>,
    },
    /// Holds `mode.lock`.
    Locked(Step),
    /// Has reported to its caller that no engine can be used.
    Unavailable,
    Done,
    Dead,
}

impl Ghost {
    /// Returns whether a property is already violated. Later states add nothing.
    pub(super) fn is_broken(&self) -> bool {
        self.lost || self.fence_went_back || self.gap || self.trespass
    }
}

impl At {
    /// Returns whether an answer from Redis, present or future, may still be appended to the journal.
    pub(super) fn may_append(&self) -> bool {
        matches!(
            self,
            Self::Intended { .. } | Self::Waiting(_) | Self::Answered { .. } | Self::Looked { .. }
        )
    }
}

/// The next step of a process that holds `mode.lock`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Step {
    Publish(Then),
    /// Reads the journal of this process next.
    Read {
        journal: u8,
        found: Vec<Event>,
    },
    Install {
        found: Vec<Event>,
    },
    WriteBack(WriteBack),
    Arrive {
        run: u8,
    },
    Stay,
}

/// What follows the publication of the row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Then {
    /// What the row demands: nothing more, or the completion of a switch that another process began.
    AsTheRowSays,
    /// The failback that this process has begun.
    Return,
    /// The failover, although the row says that files serve. Only without the guard.
    Install,
}

impl State {
    pub(super) fn epoch(&self) -> u8 {
        small(self.row.epoch)
    }

    /// Returns whether a process can reach a running server.
    pub(super) fn reaches(&self, process: usize) -> bool {
        self.redis.is_up && self.cut & (1 << process) == 0
    }

    pub(super) fn is_locked(&self) -> bool {
        self.processes.iter().any(|process| matches!(process.at, At::Locked(_)))
    }

    /// Returns the current state, if an engine serves.
    pub(super) fn live(&self) -> Option<World> {
        let row = &self.row;
        if row.word().serves(row.epoch, ModeEngine::Files) {
            return Some(self.files);
        }
        let meta = self.redis.meta.filter(|meta| {
            meta.is_ours && !meta.is_closed && meta.epoch == self.epoch() && row.engine == ModeEngine::Redis
        });
        let is_bound = row.run_id.as_ref().and_then(|run| run.parse().ok()) == Some(self.redis.run);
        meta.filter(|_| self.redis.is_up && is_bound)
            .map(|_| self.redis.world())
    }
}

/// Returns an epoch in one byte.
pub(super) fn small(epoch: Epoch) -> u8 {
    u8::try_from(epoch.0).expect("a small epoch")
}
