//! Stored records for locks.

use super::{LockMode, LockPath, Look, WATCHER_KIND};
use crate::ids::{Id, Ticket, Token};
use crate::table::{Counts, Entry, Record, Table, index, record};
use crate::time::{LeaseMs, WallMs};

fn count_subtrees(paths: &[LockPath]) -> i64 {
    i64::try_from(paths.iter().filter(|path| path.is_subtree()).count()).unwrap_or(0)
}

record! {
    /// A lock.
    LockRecord {
        /// The lock's ID, which its holder uses to renew and release it.
        number: Token,
        /// The fencing token that external resources see. It may be inherited from an ancestor owner's lock.
        token: Token,
        /// The holding session.
        session: Id,
        /// The path of its [owner](crate::owner).
        owner: String,
        /// The holding agent's key.
        agent: String,
        /// The holding agent's name.
        name: String,
        /// How the paths are held.
        mode: LockMode,
        /// The paths.
        paths: Vec<LockPath>,
        /// When it was acquired.
        since: WallMs,
        /// The ticket of the granted request.
        ticket: Ticket;
        /// The reason for the lock.
        intent: String,
        /// Its own deadline on the [lease clock](crate::time). For a real time, use
        /// [`Lock::deadline_at`](super::Lock::deadline_at()).
        deadline: LeaseMs,
        /// The deadline for the waiter to confirm the lock. Only set until it's confirmed.
        offer: LeaseMs,
        /// The checkout that an automatic lock protects. See [`AcquireLock::checkout`](super::AcquireLock::checkout).
        checkout: Id
    }
}

impl Record for LockRecord {
    const TABLE: Table = Table::Lock;

    fn entries(&self, key: &str, out: &mut Vec<Entry>) {
        let kind = self.mode.holder_kind();
        let number = self.number.0;
        for path in &self.paths {
            out.push(index::path(path.as_str(), kind, number, key));
            out.push(index::held(&self.owner, path.as_str(), kind, number, key));
        }
        out.push(index::owned(self.session.as_str(), Table::Lock, key));

        // The offer's deadline takes precedence, because the TTL only starts once the lock is confirmed.
        if let Some(at) = self.offer.or(self.deadline) {
            out.push(index::due(at, Table::Lock, key));
        }
    }

    fn count(&self, counts: &mut Counts, sign: i64) {
        counts.locks += sign * i64::try_from(self.paths.len()).unwrap_or(0);
        counts.subtrees += sign * count_subtrees(&self.paths);
    }
}

record! {
    /// A queued lock request.
    LockTicketRecord {
        /// Its position in every queue that it's in.
        seq: u64,
        /// The waiting session.
        session: Id,
        /// The path of its [owner](crate::owner).
        owner: String,
        /// The waiting agent's key.
        agent: String,
        /// The waiting agent's name.
        name: String,
        /// The requested mode.
        mode: LockMode,
        /// The paths.
        paths: Vec<LockPath>,
        /// When it started waiting.
        since: WallMs;
        /// The reason for the request.
        intent: String,
        /// The TTL that the lock will have once it's granted, in milliseconds.
        ttl: u64,
        /// When the wait times out.
        deadline: LeaseMs,
        /// The lock that it has been offered and must confirm.
        offered: Token,
        /// Set if the request waits without acquiring. See [`WaitLock`](super::WaitLock).
        look: Look,
        /// The checkout for an automatic lock. Those requests never wait, so this is never actually stored.
        checkout: Id
    }
}

impl LockTicketRecord {
    /// Returns whether the request will acquire the paths. One that only waits for them doesn't hold up other requests.
    #[must_use]
    pub fn acquires(&self) -> bool {
        self.look.is_none()
    }

    /// Returns whether the request is still in the queue. It leaves the queue once it has an offer.
    #[must_use]
    pub fn is_queued(&self) -> bool {
        self.offered.is_none() && self.look != Some(Look::Free)
    }
}

impl Record for LockTicketRecord {
    const TABLE: Table = Table::LockTicket;

    fn entries(&self, key: &str, out: &mut Vec<Entry>) {
        out.push(index::owned(self.session.as_str(), Table::LockTicket, key));

        if self.is_queued() {
            out.push(index::waits(&self.owner, key));
            let kind = if self.acquires() {
                self.mode.waiter_kind()
            } else {
                WATCHER_KIND
            };
            for path in &self.paths {
                out.push(index::path(path.as_str(), kind, self.seq, key));
            }
        }

        // An offer that arrives just before the timeout still counts.
        if let Some(at) = self.deadline
            && self.offered.is_none()
        {
            out.push(index::due(at, Table::LockTicket, key));
        }
    }

    fn count(&self, counts: &mut Counts, sign: i64) {
        counts.lock_waiters += sign;
        counts.subtrees += sign * count_subtrees(&self.paths);
    }
}

record! {
    /// Work deferred to later transactions: freed paths whose waiters haven't been checked yet, an owner whose locks
    /// haven't all been released, or a revoked path that some locks still hold.
    ///
    /// `from` is the index position reached within the first path. For a revoked path, `news` is the notice for its
    /// holders, and `last` is the highest-numbered lock that loses it.
    #[derive(Default)]
    HandoverRecord { paths: Vec<LockPath>; from: String, owner: String, news: String, last: Token }
}

impl Record for HandoverRecord {
    const TABLE: Table = Table::Handover;

    fn entries(&self, key: &str, out: &mut Vec<Entry>) {
        out.push(index::due(0, Table::Handover, key));
    }
}
