//! Requests, replies and queries for file locks.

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
    /// No other owner can hold the path, except this owner's ancestors and descendants.
    #[default]
    Exclusive,
    /// Other owners can also hold the path, but only in shared mode.
    Shared,
}

/// The index entry kind for a request that waits without acquiring. It sorts before the kinds for holders and waiters.
pub(crate) const WATCHER_KIND: &str = "f";

/// The state of a request that waits for paths to become free without acquiring them. See [`WaitLock`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Look {
    /// The paths aren't free yet.
    Waiting,
    /// The paths have become free, but the caller hasn't received the reply yet.
    Free,
}

impl LockMode {
    // Index entry kinds. Scanning a path returns them in the order `f`, `h`, `hs`, `w`, `ws`.
    pub(crate) fn holder_kind(self) -> &'static str {
        match self {
            Self::Exclusive => "h",
            Self::Shared => "hs",
        }
    }

    pub(crate) fn waiter_kind(self) -> &'static str {
        match self {
            Self::Exclusive => "w",
            Self::Shared => "ws",
        }
    }
}

/// Acquires a lock on one or more paths. It gets either all of them or none.
///
/// # Behavior
/// - `acquire_is_exclusive`: only one session can hold a path at a time.
/// - `acquire_is_all_or_none`: if any path is taken, the request acquires none of them.
/// - `acquire_is_fair`: a request that conflicts with an older waiter waits behind it.
/// - `acquire_again_is_the_same_lease`: requesting the same paths in the same lane returns the same token.
/// - `a_command_never_waits_for_its_own_agent`, `command_skips_its_agents_waiters`,
///   `siblings_exclude_each_other`.
/// - `covered_lock_inherits_its_token`: an external resource sees a single holder.
/// - `tokens_strictly_increase`: every new lock has a higher token than any earlier one.
/// - `expired_keys_do_not_delay_an_expired_lock`: its path is free for the next request.
/// - `shared_locks_coexist`, `a_reader_waits_behind_an_older_writer`, `readers_are_granted_together`.
/// - `a_shared_lock_is_not_upgraded`: a lane that holds a shared lock can't request an exclusive one on the same path.
/// - `automatic_locks_conflict_within_their_checkout`: an automatic lock conflicts with an explicit one in any
///   checkout.
/// - `explicit_and_automatic_locks_are_separate`.
/// - `a_subtree_conflicts_with_everything_inside`, `a_file_conflicts_with_the_subtrees_above`.
/// - `request_that_would_deadlock_is_refused`: the request that would complete the cycle isn't queued.
/// - `request_passes_a_waiter_that_waits_for_it`, `waiter_moves_up_if_the_queue_closes_a_cycle`: a path that nobody
///   holds is never part of a deadlock.
/// - `acquire_is_idempotent`: repeating a request returns the original reply.
///
/// # Errors
/// Returns `Stale` if the session has ended, or `Invalid` if a path can't be locked.
///
/// # Cancel safety
/// If the future is dropped before the reply arrives, the outcome is unknown. Send [`WithdrawLock`] with the same
/// request number to undo it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcquireLock {
    /// The paths, sorted and deduplicated. See [`AcquireLock::new`].
    pub paths: Vec<LockPath>,
    /// How to hold them.
    pub mode: LockMode,
    /// The lane within the session that will own the lock.
    pub lane: Lane,
    /// The reason, shown to other sessions.
    pub intent: Option<String>,
    /// The lock's TTL in milliseconds. If `None`, it lasts as long as the session.
    pub ttl: Option<u64>,
    /// How long to wait, in milliseconds. 0 returns immediately, and `None` waits indefinitely.
    pub wait: Option<u64>,
    /// Marks this as an automatic lock, such as one taken by a coding agent's hook, and identifies the checkout it
    /// protects. Automatic locks in different checkouts don't conflict, because those changes will be merged later.
    /// Requests for automatic locks never wait.
    pub checkout: Option<Id>,
}

impl AcquireLock {
    /// Creates a request for an exclusive lock that's owned by the session itself and waits indefinitely.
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
        // A repeated request finds its lock by comparing path lists.
        if !self.paths.is_sorted_by(|a, b| a < b) {
            return Err(Error::invalid("paths", "a list", "sorted paths without duplicates"));
        }

        check::text_opt("intent", self.intent.as_deref(), limits::NOTE_BYTES)?;
        check::duration("ttl", self.ttl)?;

        // The rules only compare checkouts for holders, so an automatic lock must never become a waiter.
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

/// A granted lock, as returned by the rules.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// The lock's ID, used to release it, renew it and fence writes with it.
    pub number: Token,
    /// The fencing token to pass to external resources. It's the same as the ID, unless an ancestor owner's lock covers
    /// all the paths, in which case it's that lock's token.
    pub token: Token,
    /// The paths it covers.
    pub paths: Vec<LockPath>,
    /// How they are held.
    pub mode: LockMode,
    /// The ticket of the granted request, which is also the topic for notifying the holder.
    pub ticket: Ticket,
    /// The lock's own deadline, if any, as an estimated wall time for display.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deadline_at: Option<WallMs>,
    /// Whether the owner already held exactly these paths.
    pub reacquired: bool,
}

/// A lock or an older waiter that blocks a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Conflict {
    /// The path.
    pub path: LockPath,
    /// The key of the agent that holds or is waiting for the path.
    pub agent: String,
    /// The agent's name.
    pub name: String,
    /// Whether the agent is waiting for the path rather than holding it.
    pub waiting: bool,
    /// The reason that the agent gave.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub intent: Option<String>,
    /// When the agent acquired the path or started waiting.
    pub since: WallMs,
    /// When it will expire, unless it's renewed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deadline_at: Option<WallMs>,
}

/// The outcome of an acquire or a confirm.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[must_use]
pub enum Acquire {
    /// The lock was acquired.
    Granted(Grant),
    /// The request is waiting in the queue.
    Queued {
        /// The ticket to confirm with after a wake-up.
        ticket: Ticket,
        /// Milliseconds until the next deadline that could change the outcome, at which point the caller should send a
        /// `tick`. `None` if nothing is scheduled.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        tick_in: Option<u64>,
    },
    /// The request is blocked by a lock or an older waiter, and didn't ask to wait.
    Contended {
        /// Up to eight of the blockers.
        conflicts: Vec<Conflict>,
    },
    /// Waiting would cause a deadlock, so the request wasn't queued.
    Deadlock {
        /// The waiters in the cycle, starting with the caller. Each waits for the next, and the last waits for the
        /// caller.
        cycle: Vec<Waits>,
    },
    /// The paths are free, and nothing was acquired. This is the reply to a [`WaitLock`].
    Free,
    /// The ticket is no longer valid, because the wait timed out or the session ended.
    Lapsed {
        /// The ticket.
        ticket: Ticket,
    },
}

/// Waits for paths to become free, without acquiring them.
///
/// The wait is over once no other owner holds the paths and no older request is waiting for them. Later requests don't
/// queue behind it.
///
/// # Behavior
/// - `a_wait_ends_when_the_path_is_free`: no other owner holds it and no older request is waiting for it. Nothing is
///   acquired.
/// - `wait_does_not_delay_later_requests`: later requests don't queue behind it.
/// - `a_wait_that_would_close_a_cycle_is_a_deadlock`: as with [`AcquireLock`].
///
/// # Errors
/// The same as for [`AcquireLock`].
///
/// # Cancel safety
/// The same as for [`AcquireLock`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WaitLock {
    /// The paths, sorted and deduplicated. See [`WaitLock::new`].
    pub paths: Vec<LockPath>,
    /// The mode in which the paths need to be available.
    pub mode: LockMode,
    /// The lane within the session that's waiting. Its own locks and its ancestors' locks don't block it.
    pub lane: Lane,
    /// The reason, shown to other sessions.
    pub intent: Option<String>,
    /// How long to wait, in milliseconds. 0 returns immediately, and `None` waits indefinitely.
    pub wait: Option<u64>,
}

impl WaitLock {
    /// Creates a request that waits indefinitely, on behalf of the session itself.
    #[must_use]
    pub fn new(paths: Vec<LockPath>) -> Self {
        AcquireLock::new(paths).into()
    }
}

impl From<AcquireLock> for WaitLock {
    fn from(request: AcquireLock) -> Self {
        Self {
            paths: request.paths,
            mode: request.mode,
            lane: request.lane,
            intent: request.intent,
            wait: request.wait,
        }
    }
}

impl From<WaitLock> for AcquireLock {
    fn from(request: WaitLock) -> Self {
        Self {
            paths: request.paths,
            mode: request.mode,
            lane: request.lane,
            intent: request.intent,
            wait: request.wait,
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

/// Accepts a lock that was offered to a waiting agent. The agent must do this before it relies on the lock.
///
/// # Behavior
/// - `release_grants_to_the_oldest_waiter`: the release itself offers the lock, and the waiter confirms it.
/// - `unconfirmed_offer_moves_on`: if a waiter doesn't confirm in time, the lock goes to the next one.
/// - `a_free_path_is_granted_however_many_wait`, `cycle_closed_by_a_release_is_found_on_the_next_poll`: a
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

/// Sets a new deadline for a lock.
///
/// # Behavior
/// - `renew_checks_the_owner`: only the session that holds the lock can renew it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RenewLock {
    /// The lock's ID.
    pub number: Token,
    /// The new deadline, in milliseconds from now. `None` removes the deadline.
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
/// - `only_the_holder_releases_a_lock`: a stale token releases nothing.
/// - `the_system_releases_only_automatic_locks`: AgentCoord releases them for any holder, once the holder's change is
///   committed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReleaseLock {
    /// The lock's ID.
    pub number: Token,
    /// The paths to release, or empty to release all of them.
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
    /// The paths that were released.
    pub paths: Vec<LockPath>,
}

/// Cancels a lock request after the caller has stopped waiting for the lock.
///
/// Depending on how far the request got, this removes it from the queue, releases the lock, or voids it in case it
/// arrives late.
///
/// # Behavior
/// - `withdraw_leaves_the_queue`, `withdraw_releases_the_grant`, `withdraw_voids_a_late_request`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WithdrawLock {
    /// The acquire's request number. It must come from the same client.
    pub request: RequestNo,
    /// The request number of a confirm for the same ticket, if one may be in flight.
    pub confirm: Option<RequestNo>,
}

impl Verb for WithdrawLock {
    const NAME: &'static str = "lock/withdraw";
    type Reply = Released;

    fn validate(&self) -> Result<()> {
        Ok(())
    }
}

/// Lets a person forcibly unlock a path. Its holders keep any other paths that they've locked.
///
/// # Behavior
/// - `only_people_revoke_locks`: an agent is refused.
/// - `revoked_lock_goes_to_a_waiter`: the token becomes stale, the next waiter gets the path, and the audit log records it.
/// - `revoking_a_path_leaves_the_others`: the lock keeps its other paths.
/// - `revoke_applies_to_all_shared_holders`: the first transaction handles 64 locks, and later ones handle the rest.
/// - `revoking_one_lock_spares_other_and_later_holders`
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RevokeLock {
    /// The path, as shown in listings.
    pub path: LockPath,
    /// The ID of the only lock to take the path from. If that lock doesn't have it, the request is refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number: Option<Token>,
    /// The reason, shown to the holders.
    pub reason: String,
    /// The encoded audit entry for the revocation.
    pub audit: String,
}

impl Verb for RevokeLock {
    const NAME: &'static str = "lock/revoke";
    type Reply = Revoked;

    fn validate(&self) -> Result<()> {
        check::text("reason", &self.reason, limits::NOTE_BYTES)?;
        check::blob("audit", Some(self.audit.as_bytes()))
    }
}

/// What was revoked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revoked {
    /// The locks that this transaction released or removed the path from.
    pub grants: Vec<RevokedGrant>,
}

/// A lock that lost paths to a revocation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RevokedGrant {
    /// Its token, which is now stale.
    pub token: Token,
    /// The holding agent's key.
    pub agent: String,
    /// The holding agent's name.
    pub name: String,
    /// The paths it lost.
    pub paths: Vec<LockPath>,
}

/// A held lock, as shown in listings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lock {
    /// The stored record.
    pub record: LockRecord,
    /// The lock's own deadline, as an estimated wall time.
    pub deadline_at: Option<WallMs>,
}

impl Deref for Lock {
    type Target = LockRecord;

    fn deref(&self) -> &LockRecord {
        &self.record
    }
}

/// A queued lock request, keyed by its ticket.
pub type Waiter = Keyed<LockTicketRecord>;

/// The holders and waiters of one path.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PathState {
    /// The holders. There can be several if the lock is shared, or if both an owner and its ancestor hold the path.
    pub holders: Vec<Lock>,
    /// The waiters, oldest first.
    pub waiters: Vec<Waiter>,
}

/// The outcome of [`FileLocks::verify`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verified {
    /// Whether the token belongs to one of the path's current holders.
    pub current: bool,
    /// The newest valid token for the path, if it's held.
    pub current_token: Option<Token>,
}

/// Read access to file locks.
#[async_trait]
pub trait FileLocks: Send + Sync {
    /// Returns every path that has a holder or waiter, sorted by path. Expired entries are left out, even if no
    /// transaction has cleaned them up yet.
    async fn list(&self) -> Result<Vec<(LockPath, PathState)>>;

    /// Returns the holders and waiters of exactly this path.
    async fn at(&self, path: &LockPath) -> Result<PathState>;

    /// Returns everything that could conflict with a path, sorted by path. That includes the holders and waiters of the
    /// path itself, of the subtrees that contain it and, if it's a subtree, of everything inside it.
    ///
    /// # Behavior
    /// - `subtree_lock_covers_its_files`
    #[doc(hidden)]
    async fn around(&self, path: &LockPath) -> Result<Vec<(LockPath, PathState)>>;

    /// Returns all of a session's locks, including any it hasn't confirmed yet.
    #[doc(hidden)]
    async fn of_session(&self, session: &Id) -> Result<Vec<Lock>>;

    /// Checks whether a token still protects a path, through a lock on either the path or a subtree that contains it.
    ///
    /// # Behavior
    /// - `verify_detects_stale_tokens`: a token is no longer current once the lock is released or expires, or its session
    ///   ends.
    /// - `subtree_lock_covers_its_files`
    async fn verify(&self, path: &LockPath, token: Token) -> Result<Verified>;
}
