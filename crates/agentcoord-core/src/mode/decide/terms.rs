//! What goes into a decision about the active backend, and what comes out of it.

use crate::ids::{Epoch, Id};
use crate::mode::{Found, ModeRow, ModeWord, epoch_at};

/// What a host is trying to achieve.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Goal {
    /// Get an active backend.
    Serve,
    /// Find out whether this epoch's Redis is lost, because it isn't responding as the row says it should.
    CheckRedis(Epoch),
    /// Get an active backend even though the database was lost.
    Recover,
    /// Switch to SQLite at this person's request.
    UseFiles(String),
    /// Switch to Redis, using the copy of the SQLite state that was started in this epoch and generation.
    UseRedis(Epoch, u64),
    /// Share the Redis namespace with other hosts, at a person's request.
    Share,
    /// Allow failover to SQLite, which was filled while Redis was active in this epoch.
    Protect(Epoch),
    /// Require SQLite to be refilled before a failover, if it's missing changes that neither Redis nor the journals
    /// have.
    Refill,
    /// Stop failback from waiting for this process, which reported the outage.
    Withdraw(String),
    /// Prevent failover to SQLite, because the workspace is being deleted.
    Retire,
}

/// The backends that a workspace may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Engines {
    /// SQLite only.
    Sqlite,
    /// Redis only. Other hosts may share it.
    Redis,
    /// Redis, falling back to SQLite while Redis is down. A single host owns the workspace.
    Both,
}

/// What a host knows when it decides.
#[derive(Clone, Debug)]
pub struct Known {
    /// The current row. It's `None` before a backend has been chosen, and if the database was lost or rolled back.
    pub row: Option<ModeRow>,
    /// The last active backend, according to the mode word.
    pub last: Option<ModeWord>,
    /// Whether the database exists. It may have been restored from a backup.
    pub has_database: bool,
    /// The backends that may be used.
    pub engines: Engines,
    /// This host.
    pub host: Id,
    /// This process, in the form used by [`ModeRow::reported_by`].
    pub reporter: String,
    /// A new random ID, for state that has never been in Redis.
    pub new_instance: String,
    /// Seconds since 2025.
    pub now: u64,
    /// The latest probe result, or `None` if Redis hasn't been probed yet.
    pub redis: Option<Probed>,
    /// Whether Redis has lost changes that this host saw in the row's epoch.
    pub has_lost: bool,
    /// Whether SQLite is missing changes that Redis has trimmed from its log.
    pub is_behind: bool,
    /// Whether the row was in the middle of a switch when this decision began.
    pub was_interrupted: bool,
    /// Whether [`Question::Install`] found a gap between SQLite and the journals.
    pub has_gap: bool,
    /// Whether Redis had the whole state when [`Question::Fetch`] asked for it.
    pub was_fetched: bool,
    /// Whether this decision created the namespace in Redis.
    pub has_founded: bool,
    /// Whether [`Question::Clear`] found that the namespace in Redis has never been changed.
    pub is_unused: bool,
    /// Whether one of the failback's questions failed.
    pub has_failed: bool,
    /// The questions answered so far.
    pub answered: Vec<Question>,
}

/// The answer to [`Question::Probe`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Probed {
    /// Redis accepts writes.
    There(Found),
    /// Redis is gone, for this reason. Waiting won't help.
    Gone(String),
}

/// The next step of a decision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Next {
    /// The row is in effect, and there's nothing left to do.
    Serve,
    /// Write this row.
    Write(ModeRow),
    /// Ask this question and carry out the action that goes with it.
    Ask(Question),
    /// The goal can't be reached. The row is left unchanged.
    Refuse(Refusal),
}

/// What a host finds out or does between writing one row and the next.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Question {
    /// What does Redis report about itself and the namespace?
    Probe,
    /// May this clone of the repository use the namespace?
    Join,
    /// Which host created the namespace? If it doesn't exist, create it in this epoch.
    Found(Epoch),
    /// Is the state in Redis in today's format? If not, convert it, or fail if this process isn't allowed to.
    Convert,
    /// Which epoch is Redis in? If nothing has changed since the probe, start this epoch for this owner.
    Raise(Epoch, Option<Id>),
    /// Is the namespace in Redis still unused? If so, empty SQLite, which makes it a complete replica.
    Clear,
    /// Do the journals pick up where SQLite left off? If so, apply them and make SQLite active.
    Install,
    /// Does Redis have the whole state? If so, copy it into SQLite.
    Fetch,
    /// Make SQLite active without the changes that were lost.
    InstallPart,
    /// Is Redis closed for the failback, so that no more transactions run there?
    Close,
    /// Have the last changes been copied to the other backend?
    CopyRest,
    /// Has Redis opened the copy?
    Open,
}

/// Why a decision cannot be carried out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The database is lost, although this mode word shows that there was one.
    DatabaseLost(ModeWord),
    /// Redis isn't responding, and falling back to SQLite isn't allowed.
    Away(String),
    /// The namespace in Redis belongs to another host.
    OwnedElsewhere,
    /// Redis has a different namespace with the same name.
    Foreign,
    /// Redis has newer state than this host, whose state directory must be an old copy.
    Newer,
    /// The namespace is closed because it's being deleted.
    Closed,
    /// Another host has moved the workspace to its own SQLite database.
    MovedAway,
    /// Redis doesn't have the workspace.
    NotThere,
    /// Redis has state that this host may not overwrite.
    NotOurs,
    /// The workspace uses SQLite.
    OnFiles,
    /// Redis or the row changed in the meantime.
    Changed,
    /// A manual move was interrupted, and only a person can finish it.
    Interrupted,
    /// A question failed. The host has the error.
    Failed,
}

impl Known {
    pub(super) fn has_asked(&self, question: &Question) -> bool {
        self.answered.contains(question)
    }

    pub(super) fn has_raised(&self) -> bool {
        self.answered
            .iter()
            .any(|question| matches!(question, Question::Raise(..)))
    }

    pub(super) fn last_epoch(&self) -> Option<Epoch> {
        self.row
            .as_ref()
            .map(|row| row.epoch)
            .or_else(|| self.last.map(|word| word.epoch))
    }

    /// Returns an epoch that starts now and is higher than every known one.
    pub(super) fn new_epoch_after(&self, found: Option<Epoch>) -> Epoch {
        epoch_at(self.now, self.last_epoch().max(found))
    }
}
