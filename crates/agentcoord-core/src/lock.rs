//! File locks: requests, outcomes, and reads.

mod path;
mod record;

use std::ops::Deref;

use async_trait::async_trait;
pub use path::LockPath;
pub use record::{HandoverRecord, LockRecord, LockTicketRecord};
use serde::{Deserialize, Serialize};

use crate::error::{Error, Result, Waits};
use crate::ids::{Id, RequestNo, Ticket, Token};
use crate::op::Verb;
use crate::owner::Lane;
use crate::table::Keyed;
use crate::time::WallMs;
use crate::{check, limits};

/// How a lock is held.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LockMode {
    /// No other owner may hold the path, except those above or below this one.
    #[default]
    Exclusive,
    /// Other owners may hold the path too, but only shared.
    Shared,
}

/// The kind of index entry of a request that waits and takes nothing. It sorts before the kinds of holders and waiters.
pub(crate) const ONLOOKING: &str = "f";

/// The state of a request that waits for free paths and takes nothing (see [`WaitLock`]).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Look {
    /// The paths are not free yet.
    Waiting,
    /// The paths became free. The caller has not been answered yet.
    Free,
}

impl LockMode {
    // The kinds of index entries. Scans of a path read them in the order `f`, `h`, `hs`, `w`, `ws`.
    pub(crate) fn holding(self) -> &'static str {
        match self {
            Self::Exclusive => "h",
            Self::Shared => "hs",
        }
    }

    pub(crate) fn waiting(self) -> &'static str {
        match self {
            Self::Exclusive => "w",
            Self::Shared => "ws",
        }
    }
}

/// Requests one lock on one or more paths: all or none.
///
/// # Behavior
/// - `acquire_is_exclusive`: of two sessions only one holds a path.
/// - `acquire_is_all_or_none`: with one path taken, none of the request's paths is held.
/// - `acquire_is_fair`: a request that conflicts with an older waiter waits behind it.
/// - `acquire_again_is_the_same_lease`: the same paths in the same lane give the same token.
/// - `a_command_never_waits_for_its_own_agent`, `a_command_passes_what_waits_for_its_agent`, `siblings_exclude_each_other`.
/// - `a_covered_lock_carries_the_token_above`: an outside resource sees one holder.
/// - `tokens_strictly_increase`: every new lock has a higher token than all before it.
/// - `expired_keys_do_not_delay_an_expired_lock`: its path is free for the next request.
/// - `shared_locks_coexist`, `a_reader_waits_behind_an_older_writer`, `readers_go_together`.
/// - `a_shared_lock_is_not_upgraded`: an exclusive request of a lane that shares the path is refused.
/// - `automatic_locks_conflict_within_their_checkout`: an automatic lock and any other one conflict everywhere.
/// - `an_explicit_lock_is_never_an_automatic_one`.
/// - `a_subtree_conflicts_with_everything_inside`, `a_file_conflicts_with_the_subtrees_above`.
/// - `a_deadlock_is_answered_when_it_would_arise`: the request that would close the cycle is not queued.
/// - `acquire_is_idempotent`: repeating a request returns the first answer.
///
/// # Errors
/// `Stale` when the session has ended; `Invalid` for paths that cannot be locked.
///
/// # Cancel safety
/// Dropped before the answer, the outcome is unknown: send [`WithdrawLock`] with the same request number.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcquireLock {
    /// The paths, sorted, without repeats (see [`AcquireLock::new`]).
    pub paths: Vec<LockPath>,
    /// How to hold them.
    pub mode: LockMode,
    /// The part of the session that requests the lock and will own it.
    pub lane: Lane,
    /// The reason, shown to other sessions.
    pub intent: Option<String>,
    /// Time to live of the lock in milliseconds; none: it lasts as long as the session.
    pub ttl: Option<u64>,
    /// How long to wait in milliseconds: 0 answers at once, none waits without limit.
    pub wait: Option<u64>,
    /// Marks an automatic lock, such as that of a coding agent's hook, and names the checkout that it protects.
    /// Automatic locks of different checkouts do not conflict: their changes meet in a merge. Such a lock never waits.
    pub checkout: Option<Id>,
}

impl AcquireLock {
    /// Makes an exclusive request of the session itself that waits without limit.
    #[must_use]
    pub fn new(mut paths: Vec<LockPath>) -> Self {
        paths.sort();
        paths.dedup();
        Self {
            paths,
            mode: LockMode::Exclusive,
            lane: Lane::default(),
            intent: None,
            ttl: None,
            wait: None,
            checkout: None,
        }
    }
}

impl Verb for AcquireLock {
    const NAME: &'static str = "lock/acquire";
    type Reply = Acquire;

    fn validate(&self) -> Result<()> {
        check::range("paths", self.paths.len() as u64, 1, limits::PATHS as u64)?;
        // A repeated request finds its lock by comparing the lists of paths.
        if !self.paths.is_sorted_by(|a, b| a < b) {
            return Err(Error::invalid("paths", "a list", "sorted paths without repeats"));
        }
        check::note_opt("intent", self.intent.as_deref(), limits::NOTE_BYTES)?;
        check::duration("ttl", self.ttl)?;
        // The rules compare the checkouts of holders only, so such a request must not become a waiter.
        if self.checkout.is_some() && self.wait != Some(0) {
            let given = self.wait.map_or_else(|| "no limit".to_owned(), |wait| wait.to_string());
            return Err(Error::invalid(
                "wait",
                given,
                "0 for an automatic lock, which never waits",
            ));
        }
        check::range("wait", self.wait.unwrap_or(0), 0, limits::DURATION)
    }
}

/// A granted lock, as the rules answer it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// The id of the lock, which releases, renewals and writes under the lock name.
    pub number: Token,
    /// The fencing token, for outside resources. It equals the id, unless a lock of an owner above covers all
    /// paths: then it is the token of that lock.
    pub token: Token,
    /// The paths it covers.
    pub paths: Vec<LockPath>,
    /// How they are held.
    pub mode: LockMode,
    /// The ticket of the granted request. Notices to the holder are sent under this topic.
    pub ticket: Ticket,
    /// Its own deadline, if it has one, as estimated wall time for display.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deadline_at: Option<WallMs>,
    /// True when the owner already held exactly these paths.
    pub reacquired: bool,
}

/// A lock or an older waiter that blocks a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Conflict {
    /// The path.
    pub path: LockPath,
    /// The agent that holds the path or waits for it, by key.
    pub agent: String,
    /// Its name.
    pub name: String,
    /// True when the agent waits for the path and does not hold it.
    pub waiting: bool,
    /// The reason that the agent gave.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub intent: Option<String>,
    /// Since when.
    pub since: WallMs,
    /// The latest end, unless it is renewed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deadline_at: Option<WallMs>,
}

/// The outcome of an acquire or a confirm.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[must_use]
pub enum Acquire {
    /// The lock is held now.
    Granted(Grant),
    /// The request waits under this ticket.
    Queued {
        /// The ticket to confirm with after a wake-up.
        ticket: Ticket,
        /// Milliseconds until the next deadline that may change the outcome; call `tick` then. None: nothing is due.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        tick_in: Option<u64>,
    },
    /// A lock or an older waiter blocks the request, and the request does not wait.
    Contended {
        /// At most eight of the blockers.
        conflicts: Vec<Conflict>,
    },
    /// The request would close a deadlock cycle and was not queued.
    Deadlock {
        /// The waiters of the cycle, the caller first: each waits for the next one, the last for the caller.
        cycle: Vec<Waits>,
    },
    /// The paths are free, and nothing was taken: the answer of [`WaitLock`].
    Free,
    /// The ticket is gone: it waited too long, or its session ended.
    Lapsed {
        /// The ticket.
        ticket: Ticket,
    },
}

/// Waits until paths are free, without taking them.
/// The wait ends when no other owner holds the paths and no older request waits for them. Later requests do not queue
/// behind it.
///
/// # Behavior
/// - `a_wait_ends_when_the_path_is_free`: no other owner holds it, and no older request waits for it; nothing is
///   taken.
/// - `a_wait_delays_no_later_request`: later requests do not queue behind it.
/// - `a_wait_that_would_close_a_cycle_is_a_deadlock`: as with [`AcquireLock`].
///
/// # Errors
/// As [`AcquireLock`].
///
/// # Cancel safety
/// As [`AcquireLock`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WaitLock {
    /// The paths, sorted, without repeats (see [`WaitLock::new`]).
    pub paths: Vec<LockPath>,
    /// How they could be held.
    pub mode: LockMode,
    /// The part of the session that waits; its own locks and those of the owners above are not in the way.
    pub lane: Lane,
    /// The reason, shown to other sessions.
    pub intent: Option<String>,
    /// How long to wait in milliseconds: 0 answers at once, none waits without limit.
    pub wait: Option<u64>,
}

impl WaitLock {
    /// Makes a wait of the session itself, without limit.
    #[must_use]
    pub fn new(paths: Vec<LockPath>) -> Self {
        AcquireLock::new(paths).into()
    }
}

impl From<AcquireLock> for WaitLock {
    fn from(
        AcquireLock {
            paths,
            mode,
            lane,
            intent,
            wait,
            ttl: _,
            checkout: _,
        }: AcquireLock,
    ) -> Self {
        Self {
            paths,
            mode,
            lane,
            intent,
            wait,
        }
    }
}

impl From<WaitLock> for AcquireLock {
    fn from(
        WaitLock {
            paths,
            mode,
            lane,
            intent,
            wait,
        }: WaitLock,
    ) -> Self {
        Self {
            paths,
            mode,
            lane,
            intent,
            wait,
            ttl: None,
            checkout: None,
        }
    }
}

impl Verb for WaitLock {
    const NAME: &'static str = "lock/wait";
    type Reply = Acquire;

    fn validate(&self) -> Result<()> {
        AcquireLock::from(self.clone()).validate()
    }
}

/// Confirms the lock that a wake-up announced. Work under the lock may begin only after this.
///
/// # Behavior
/// - `release_grants_to_the_oldest_waiter`: the release itself offers the lock, and the waiter confirms it.
/// - `unconfirmed_offer_moves_on`: a waiter that does not confirm within the offer time loses the lock to the next.
/// - `a_free_path_is_granted_however_many_wait`, `a_cycle_that_a_release_closes_is_found_at_the_next_look`: a
///   waiter without an offer is checked again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfirmLock {
    /// The ticket from [`Acquire::Queued`].
    pub ticket: Ticket,
}

impl Verb for ConfirmLock {
    const NAME: &'static str = "lock/confirm";
    type Reply = Acquire;

    fn validate(&self) -> Result<()> {
        Ok(())
    }
}

/// Moves the deadline of a lock.
///
/// # Behavior
/// - `renew_checks_the_owner`: only the holding session may renew.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RenewLock {
    /// The id of the lock.
    pub number: Token,
    /// New deadline in milliseconds from now; none removes the deadline.
    pub ttl: Option<u64>,
}

impl Verb for RenewLock {
    const NAME: &'static str = "lock/renew";
    type Reply = Grant;

    fn validate(&self) -> Result<()> {
        check::duration("ttl", self.ttl)
    }
}

/// Releases a lock, or some of its paths.
///
/// # Behavior
/// - `release_never_frees_anothers_lock`: a stale token releases nothing.
/// - `the_system_releases_only_automatic_locks`: it does so for any holder, once the holder's change is committed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReleaseLock {
    /// The id of the lock.
    pub number: Token,
    /// The paths to release; empty means all.
    pub paths: Vec<LockPath>,
}

impl Verb for ReleaseLock {
    const NAME: &'static str = "lock/release";
    type Reply = Released;

    fn validate(&self) -> Result<()> {
        check::range("paths", self.paths.len() as u64, 0, limits::PATHS as u64)
    }
}

/// The outcome of a release or a withdrawal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Released {
    /// The paths.
    pub paths: Vec<LockPath>,
}

/// Undoes an acquire that its caller has given up.
/// Leaves the queue, releases the lock, or voids a request that arrives late.
///
/// # Behavior
/// - `withdraw_leaves_the_queue`, `withdraw_gives_the_grant_back`, `withdraw_voids_a_late_request`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WithdrawLock {
    /// The request number of the acquire, of the same client.
    pub request: RequestNo,
    /// The request number of a confirm of its ticket that may be under way.
    pub confirm: Option<RequestNo>,
}

impl Verb for WithdrawLock {
    const NAME: &'static str = "lock/withdraw";
    type Reply = Released;

    fn validate(&self) -> Result<()> {
        Ok(())
    }
}

/// Takes a path from all locks on it. Only a human actor may do that.
///
/// # Behavior
/// - `only_people_revoke_locks`: an agent is refused.
/// - `a_revoked_lock_passes_on`: the token is stale, the next waiter gets the path, the audit log tells it.
/// - `revoking_a_path_leaves_the_others`: the lock keeps its other paths.
/// - `a_path_is_revoked_from_all_that_share_it`; after the first 64 locks, later steps go on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RevokeLock {
    /// The path, as listings show it.
    pub path: LockPath,
    /// The reason, shown to the holders.
    pub reason: String,
    /// The encoded audit entry of the revocation.
    pub audit: String,
}

impl Verb for RevokeLock {
    const NAME: &'static str = "lock/revoke";
    type Reply = Revoked;

    fn validate(&self) -> Result<()> {
        check::note("reason", &self.reason, limits::NOTE_BYTES)?;
        check::blob("audit", Some(self.audit.as_bytes()))
    }
}

/// What was revoked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revoked {
    /// The locks that have ended, or have lost the path, in this step.
    pub grants: Vec<RevokedGrant>,
}

/// A lock that has lost paths by revocation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RevokedGrant {
    /// Its token, stale from now on.
    pub token: Token,
    /// The holding agent, by key.
    pub agent: String,
    /// The holding agent's name.
    pub name: String,
    /// The paths that it has lost.
    pub paths: Vec<LockPath>,
}

/// A held lock, as listings show it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lock {
    /// What is stored of it.
    pub record: LockRecord,
    /// Own deadline as estimated wall time.
    pub deadline_at: Option<WallMs>,
}

impl Deref for Lock {
    type Target = LockRecord;

    fn deref(&self) -> &LockRecord {
        &self.record
    }
}

/// A request that queues for paths, by its ticket.
pub type Waiter = Keyed<LockTicketRecord>;

/// The holders and waiters of one path.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PathState {
    /// The holders: several when the lock is shared, or when an owner and one above it hold the path.
    pub holders: Vec<Lock>,
    /// The waiters, oldest first.
    pub waiters: Vec<Waiter>,
}

/// The outcome of [`FileLocks::verify`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verified {
    /// True when the token is one of the path's live holders.
    pub current: bool,
    /// The newest live token on the path, when it is held.
    pub current_token: Option<Token>,
}

/// Reads of file locks.
#[async_trait]
pub trait FileLocks: Send + Sync {
    /// Returns every path that is held or waited for, in order of the path. What is over is left out, even if no step
    /// has settled it.
    async fn list(&self) -> Result<Vec<(LockPath, PathState)>>;

    /// Returns the holders and waiters of exactly this path.
    async fn at(&self, path: &LockPath) -> Result<PathState>;

    /// Returns everything that may conflict with a path, in order of the path: the holders and waiters of the path
    /// itself, of the subtrees above, and, for a subtree, of everything inside.
    ///
    /// # Behavior
    /// - `a_file_in_a_held_subtree_is_held`
    async fn around(&self, path: &LockPath) -> Result<Vec<(LockPath, PathState)>>;

    /// Returns every lock of one session, also those that it has not confirmed yet.
    async fn of_session(&self, session: &Id) -> Result<Vec<Lock>>;

    /// Checks whether a token still protects a path, by a lock on it or on a subtree that it lies in.
    ///
    /// # Behavior
    /// - `verify_knows_stale_tokens`: after release, expiry or the session's end the token is not current.
    /// - `a_file_in_a_held_subtree_is_held`
    async fn verify(&self, path: &LockPath, token: Token) -> Result<Verified>;
}
