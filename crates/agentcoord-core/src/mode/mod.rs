//! The row that records a workspace's active backend, and [`decide`], which chooses the next row. Everything here is
//! plain values and pure functions.
//!
//! The SQLite backend stores the row and its published word, and the `agentcoord` crate carries out the decision. The
//! testkit's model runs the same function through every ordering of events. The protocol and its proof are in
//! `docs/internals/failover.md`.

mod decide;

use std::cmp::Ordering;

pub use decide::{Engines, Goal, Known, Next, Probed, Question, Refusal, decide};

use crate::engine::EngineKind;
use crate::ids::{Epoch, Id};
use crate::string_enum::string_enum;

/// Declares a string enum whose variants also have a number, for the published word.
macro_rules! numbered_enum {
    ($(#[$doc:meta])* $name:ident { $($(#[$vdoc:meta])* $variant:ident = $number:literal $word:literal,)+ }) => {
        string_enum! {
            $(#[$doc])*
            #[derive(Hash, PartialOrd, Ord)]
            $name::word {
                $($(#[$vdoc])* $variant = $word,)+
            }
        }

        impl $name {
            /// Returns the number that represents this value in the published word.
            #[must_use]
            pub fn number(self) -> u8 {
                match self { $(Self::$variant => $number,)+ }
            }

            /// The inverse of `word`. Returns `None` for any other text.
            #[must_use]
            pub fn of_word(word: &str) -> Option<Self> {
                match word { $($word => Some(Self::$variant),)+ _ => None }
            }

            /// The inverse of `number`. Returns `None` for any other number, such as one from a corrupt word.
            #[must_use]
            pub fn of_number(number: u8) -> Option<Self> {
                match number { $($number => Some(Self::$variant),)+ _ => None }
            }
        }
    };
}

numbered_enum! {
    /// The backend that a host uses.
    ModeEngine {
        /// Redis or Valkey.
        Redis = 1 "redis",
        /// The embedded SQLite database. Its word is only for storage.
        Sqlite = 2 "files",
    }
}

impl From<ModeEngine> for EngineKind {
    fn from(engine: ModeEngine) -> Self {
        match engine {
            ModeEngine::Redis => Self::Redis,
            ModeEngine::Sqlite => Self::Sqlite,
        }
    }
}

numbered_enum! {
    /// The phase of a switch between backends. Requests are only handled in [`Phase::Serving`].
    Phase {
        /// The backend is active.
        Serving = 1 "serving",
        /// SQLite is being brought up to date before it takes over.
        Preparing = 2 "preparing",
        /// The state is being written back to Redis.
        Returning = 3 "returning",
    }
}

/// Records which backend is active, along with everything needed to switch. A single row in the host's database is the
/// source of truth.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ModeRow {
    /// The decision's number, which never decreases.
    pub epoch: Epoch,
    /// The backend.
    pub engine: ModeEngine,
    /// The phase of the switch.
    pub phase: Phase,
    /// How many failbacks have been started.
    pub attempt: u64,
    /// Who reported Redis as gone: a process, or a person who moved the workspace manually. Failback waits longer for a
    /// live process that hasn't confirmed the recovery, and indefinitely for a person.
    pub reported_by: Option<String>,
    /// Why this backend is active, for display.
    pub reason: Option<String>,
    /// The Redis server's run ID that this epoch is bound to.
    pub run_id: Option<String>,
    /// The instance of the state in Redis.
    pub instance: Option<String>,
    /// The generation of the state in Redis.
    pub generation: u64,
    /// Whether everything that Redis has acknowledged is in SQLite or the journals. Failover requires this.
    pub replica_complete: bool,
    /// Whether this host may take over when Redis is gone.
    pub right_to_take_over: bool,
    /// The host that owns the namespace in Redis.
    pub owner: Option<Id>,
}

impl ModeRow {
    /// Builds a row for an active backend. By default, it doesn't allow failover.
    #[must_use]
    pub fn serving(epoch: Epoch, engine: ModeEngine) -> Self {
        Self {
            epoch,
            engine,
            phase: Phase::Serving,
            attempt: 0,
            reported_by: None,
            reason: None,
            run_id: None,
            instance: None,
            generation: 0,
            replica_complete: false,
            right_to_take_over: false,
            owner: None,
        }
    }

    /// Returns the part that's published to every process on the host.
    #[must_use]
    pub fn word(&self) -> ModeWord {
        ModeWord {
            epoch: self.epoch,
            engine: self.engine,
            phase: self.phase,
        }
    }

    /// Returns whether Redis is active and failover is possible, because everything that Redis acknowledges is first
    /// saved on this host.
    #[must_use]
    pub fn is_journaled(&self) -> bool {
        self.engine == ModeEngine::Redis && self.right_to_take_over && self.replica_complete
    }

    /// Starts a failover. From this point on, replies from Redis are ignored and the journals are read.
    ///
    /// Returns `None` if this host isn't allowed to take over, its replica is incomplete, or Redis isn't active.
    #[must_use]
    pub fn begin_failover(&self, reporter: &str, reason: &str) -> Option<Self> {
        if !self.is_journaled() || self.phase != Phase::Serving {
            return None;
        }

        Some(Self {
            epoch: next_epoch(self.epoch),
            engine: ModeEngine::Sqlite,
            phase: Phase::Preparing,
            reported_by: Some(reporter.to_owned()),
            reason: Some(reason.to_owned()),
            ..self.clone()
        })
    }

    /// Returns the epoch whose journals the current failover must read, or `None` if no failover is in progress.
    #[must_use]
    pub fn epoch_taken_over(&self) -> Option<Epoch> {
        let is_failover = self.engine == ModeEngine::Sqlite && self.phase == Phase::Preparing && self.replica_complete;
        // `begin_failover` raised the epoch by one. Events from any other epoch belong to a dead branch.
        is_failover.then(|| Epoch(self.epoch.0 - 1))
    }

    /// Finishes a failover. Call this in the transaction that ensures that SQLite has everything.
    #[must_use]
    pub fn finish_failover(&self) -> Option<Self> {
        if self.engine != ModeEngine::Sqlite || self.phase != Phase::Preparing {
            return None;
        }

        Some(Self {
            phase: Phase::Serving,
            ..self.clone()
        })
    }

    /// Starts a failback. From this point on, no process writes to SQLite, so there's nothing left to drain.
    ///
    /// `known` is the epoch stored in Redis, if any. State that has never been in Redis is assigned `instance`, and
    /// keeps it even if this failback fails, because Redis may have stored it by then.
    #[must_use]
    pub fn begin_failback(&self, known: Option<Epoch>, instance: &str) -> Option<Self> {
        if self.engine != ModeEngine::Sqlite || self.phase != Phase::Serving {
            return None;
        }

        Some(Self {
            epoch: next_epoch(known.map_or(self.epoch, |known| known.max(self.epoch))),
            phase: Phase::Returning,
            attempt: self.attempt + 1,
            // Store this in the row before Redis has it, so that after a failed failback this host recognizes its own
            // state there.
            instance: Some(self.instance.clone().unwrap_or_else(|| instance.to_owned())),
            ..self.clone()
        })
    }

    /// Finishes a failback, once Redis has everything and has been opened. If the namespace is shared, no host may take
    /// it over.
    #[must_use]
    pub fn finish_failback(&self, run_id: &str, generation: u64) -> Option<Self> {
        if self.engine != ModeEngine::Sqlite || self.phase != Phase::Returning {
            return None;
        }

        Some(Self {
            attempt: self.attempt,
            run_id: Some(run_id.to_owned()),
            instance: self.instance.clone(),
            generation,
            // SQLite was the source of the copy, so it has everything.
            replica_complete: true,
            right_to_take_over: self.owner.is_some(),
            owner: self.owner.clone(),
            ..Self::serving(self.epoch, ModeEngine::Redis)
        })
    }

    /// Aborts a failback. SQLite stays active in a new epoch, and the attempt's epoch is never used.
    #[must_use]
    pub fn abort_failback(&self) -> Option<Self> {
        if self.engine != ModeEngine::Sqlite || self.phase != Phase::Returning {
            return None;
        }

        Some(Self {
            epoch: next_epoch(self.epoch),
            phase: Phase::Serving,
            ..self.clone()
        })
    }

    /// Compares what a responding Redis reports with this row.
    #[must_use]
    pub fn compare(&self, found: &Found) -> Finding {
        let Some(meta) = &found.meta else {
            return Finding::Lost(Loss::Empty);
        };

        // Check this first, because another workspace's epochs say nothing about this one.
        if self.instance.as_ref() != Some(&meta.instance) {
            return Finding::Foreign;
        }
        if self.owner != meta.owner {
            return if meta.owner.is_none() {
                Finding::Shared
            } else {
                Finding::Foreign
            };
        }

        match meta.epoch.cmp(&self.epoch) {
            Ordering::Greater => Finding::Newer,
            Ordering::Less => Finding::Lost(Loss::Older),
            // SQLite is active in this epoch, so Redis has older state. It was only fenced in this epoch, or closed for
            // a copy.
            Ordering::Equal if self.engine == ModeEngine::Sqlite => Finding::Lost(Loss::Older),
            Ordering::Equal if meta.closed => Finding::Closed,
            Ordering::Equal if self.run_id.as_ref() != Some(&found.run_id) => Finding::Lost(Loss::Restarted),
            Ordering::Equal => Finding::Same,
        }
    }
}

/// The published copy of the decision, read before and after every operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ModeWord {
    /// See [`ModeRow::epoch`].
    pub epoch: Epoch,
    /// See [`ModeRow::engine`].
    pub engine: ModeEngine,
    /// See [`ModeRow::phase`].
    pub phase: Phase,
}

impl ModeWord {
    /// Returns whether this backend is active in this epoch. During a switch, neither one is.
    #[must_use]
    pub fn serves(&self, epoch: Epoch, engine: ModeEngine) -> bool {
        self.epoch == epoch && self.engine == engine && self.phase == Phase::Serving
    }
}

/// What a probe found in Redis.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Found {
    /// The server's run ID.
    pub run_id: String,
    /// What Redis stores about the namespace, if anything.
    pub meta: Option<FoundMeta>,
}

/// The decision, as Redis stores it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct FoundMeta {
    /// The epoch.
    pub epoch: Epoch,
    /// The instance of its state.
    pub instance: String,
    /// The host that owns it, or `None` if it's shared by several hosts.
    pub owner: Option<Id>,
    /// Whether it's closed, so that no transaction can run in it.
    pub closed: bool,
    /// The server's run ID when the epoch began.
    pub run: String,
    /// The generation of its keys.
    pub generation: u64,
}

impl Found {
    /// Returns whether a host can join the epoch found in Redis. If not, it has to start a new one, because the server
    /// may have lost changes. `known` is the epoch and run ID from the host's row, and `has_lost` is whether the host
    /// noticed a loss in that epoch.
    #[must_use]
    pub fn is_current(&self, known: Option<(Epoch, &str)>, has_lost: bool) -> bool {
        let Some(meta) = &self.meta else { return false };
        // The server has restarted since the epoch began.
        if meta.run != self.run_id {
            return false;
        }
        let Some((epoch, run)) = known else { return true };

        match meta.epoch.cmp(&epoch) {
            // Another host has already started a new epoch.
            Ordering::Greater => true,
            Ordering::Equal => run == meta.run && !has_lost,
            Ordering::Less => false,
        }
    }
}

/// How the state in a responding Redis relates to this host's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Finding {
    /// It matches the row.
    Same,
    /// It may have lost acknowledged writes, and waiting won't help.
    Lost(Loss),
    /// It has this host's namespace in this epoch, but the namespace was closed because it's being deleted.
    Closed,
    /// It has this host's namespace in a later epoch than the host knows of, so this state directory is an old copy.
    Newer,
    /// It has this host's namespace, which a person has since shared with other hosts.
    Shared,
    /// It has a different namespace with the same name.
    Foreign,
}

/// How Redis lost acknowledged writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// It has this host's namespace in this epoch, but the server restarted, so the last acknowledged writes may be
    /// missing.
    Restarted,
    /// It doesn't have the namespace, because its data is gone or it's a different server.
    Empty,
    /// It has this host's namespace in an earlier epoch: either an old dump, or the state that SQLite took over from.
    Older,
}

impl Finding {
    /// Returns whether SQLite's state may overwrite what's in Redis.
    #[must_use]
    pub fn may_be_written_over(self) -> bool {
        matches!(self, Self::Lost(Loss::Empty | Loss::Older))
    }
}

/// The moment that epochs count from, 2025-01-01T00:00:00Z, as a Unix timestamp.
pub const FIRST_EPOCH: u64 = 1_735_689_600;

/// Returns an epoch that starts now and is higher than every known one: the seconds since 2025, or the highest known
/// epoch plus one if that's greater.
///
/// This way no epoch is reused and tokens never go backward, even if Redis and the state directory are both lost.
#[must_use]
pub fn epoch_at(seconds: u64, known: Option<Epoch>) -> Epoch {
    Epoch(seconds.max(known.map_or(1, |known| known.0 + 1)))
}

/// Returns the next epoch, for a switch that this host decides on its own.
#[must_use]
pub fn next_epoch(epoch: Epoch) -> Epoch {
    Epoch(epoch.0 + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn on_redis() -> ModeRow {
        ModeRow {
            run_id: Some("run".into()),
            instance: Some("instance".into()),
            replica_complete: true,
            right_to_take_over: true,
            owner: Some(Id::random()),
            ..ModeRow::serving(Epoch(7), ModeEngine::Redis)
        }
    }

    fn found(row: &ModeRow, epoch: u64) -> Found {
        let meta = FoundMeta {
            epoch: Epoch(epoch),
            instance: "instance".into(),
            owner: row.owner.clone(),
            closed: false,
            run: "run".into(),
            generation: 1,
        };
        Found {
            run_id: "run".into(),
            meta: Some(meta),
        }
    }

    #[test]
    fn failover_requires_permission_and_a_complete_replica() {
        let row = on_redis();
        assert!(row.begin_failover("p", "gone").is_some());

        for ineligible in [
            ModeRow {
                right_to_take_over: false,
                ..row.clone()
            },
            ModeRow {
                replica_complete: false,
                ..row.clone()
            },
            ModeRow {
                phase: Phase::Preparing,
                ..row.clone()
            },
            ModeRow {
                engine: ModeEngine::Sqlite,
                ..row
            },
        ] {
            assert_eq!(ineligible.begin_failover("p", "gone"), None, "{ineligible:?}");
        }
    }

    #[test]
    fn epochs_only_increase() {
        let preparing = on_redis().begin_failover("p", "gone").expect("failover is allowed");
        let serving = preparing.finish_failover().expect("prepared");
        let returning = serving.begin_failback(Some(Epoch(20)), "another").expect("serving");
        let aborted = returning.abort_failback().expect("returning");
        assert_eq!(
            [preparing.epoch.0, serving.epoch.0, returning.epoch.0, aborted.epoch.0],
            [8, 8, 21, 22]
        );
        assert_eq!(preparing.epoch_taken_over(), Some(Epoch(7)));
        assert_eq!(serving.epoch_taken_over(), None);
    }

    #[test]
    fn instance_id_survives_a_failed_failback() {
        let serving = ModeRow {
            instance: None,
            ..ModeRow::serving(Epoch(7), ModeEngine::Sqlite)
        };
        let aborted = serving
            .begin_failback(None, "first")
            .and_then(|row| row.abort_failback())
            .expect("a failback that failed");
        let finished = aborted
            .begin_failback(None, "second")
            .and_then(|row| row.finish_failback("run", 1))
            .expect("a failback");
        assert_eq!(finished.instance.as_deref(), Some("first"));
    }

    #[test]
    fn redis_is_compared_by_instance_epoch_and_run() {
        let row = on_redis();
        assert_eq!(row.compare(&found(&row, 7)), Finding::Same);
        assert_eq!(row.compare(&found(&row, 6)), Finding::Lost(Loss::Older));
        assert_eq!(row.compare(&found(&row, 8)), Finding::Newer);
        assert_eq!(
            row.compare(&Found {
                run_id: "other".into(),
                ..found(&row, 7)
            }),
            Finding::Lost(Loss::Restarted)
        );
        assert_eq!(
            row.compare(&Found {
                run_id: "run".into(),
                meta: None
            }),
            Finding::Lost(Loss::Empty)
        );

        let mut closed = found(&row, 7);
        closed.meta.as_mut().expect("a namespace").closed = true;
        assert_eq!(row.compare(&closed), Finding::Closed);

        let mut foreign = found(&row, 6);
        foreign.meta.as_mut().expect("a namespace").instance = "another".into();
        assert_eq!(row.compare(&foreign), Finding::Foreign);

        let mut elsewhere = found(&row, 6);
        elsewhere.meta.as_mut().expect("a namespace").owner = Some(Id::random());
        assert_eq!(row.compare(&elsewhere), Finding::Foreign);
        elsewhere.meta.as_mut().expect("a namespace").owner = None;
        assert_eq!(row.compare(&elsewhere), Finding::Shared);
    }

    #[test]
    fn failback_only_overwrites_empty_or_older_state() {
        let row = on_redis()
            .begin_failover("p", "gone")
            .and_then(|row| row.finish_failover())
            .expect("taken over");

        for (epoch, expected) in [(7, true), (8, true), (9, false)] {
            assert_eq!(
                row.compare(&found(&row, epoch)).may_be_written_over(),
                expected,
                "{epoch}"
            );
        }
        assert!(
            row.compare(&Found {
                run_id: "run".into(),
                meta: None
            })
            .may_be_written_over()
        );
        assert!(!Finding::Foreign.may_be_written_over());
    }
}
