//! Grants freed paths to their waiters, a bounded amount per transaction.
//!
//! When a holder or waiter goes away, its paths are recorded ([`FreedPath`]). After reaping, and again at the end of
//! the transaction, up to [`limits::WORK_PER_STEP`] of their waiters are checked. The rest are saved in a record that's
//! due immediately, so that any later transaction picks them up.

use crate::ids::Ticket;
use crate::limits;
use crate::lock::{LockPath, Look, WATCHER_KIND};
use crate::machine::lock::blockers::{Blocker, Lineage, MAX_CONFLICTS, find_blockers};
use crate::machine::lock::grant::grant_lock;
use crate::machine::lock::overlap::{Region, conflicting_kinds};
use crate::machine::lock::release::{free_paths, release_owner_locks, revoke_path};
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::machine::work::FreedPath;
use crate::record::{HandoverRecord, LockTicketRecord};
use crate::table::{Entry, Range, index, pad};
use crate::time::NEVER;

/// The maximum number of freed paths that one transaction handles.
const PATHS_PER_TRANSACTION: usize = 4 * limits::WORK_PER_STEP;
/// The extra cost of an offer, whose writes cost as much as three checks.
const OFFER_COST: usize = 2;

/// Which part of an [`index::path`] entry is the path.
const PATH_PART: usize = 1;
/// Which part of a waiter's [`index::path`] entry is its place in the queue.
const SEQ_PART: usize = 3;

/// How far a check of the waiters in some part of the index got.
enum Progress {
    Finished,
    /// The transaction ran out of budget. A later one continues from this position in the index.
    StoppedAt(Vec<u8>),
}

/// What to check along with a waiter.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    WaiterOnly,
    /// Also check the waits of the holders that block it. This waiter doesn't block those, because it's waiting for
    /// their owners. Any waiter that's skipped here is found when it asks again.
    FollowHolders,
}

/// Continues the work that an earlier transaction left unfinished: releasing an owner's locks, revoking a path, or
/// checking the waiters of freed paths. See [`HandoverRecord`] for the fields that each of those uses.
pub(in crate::machine) fn resume_handover(txn: &mut Transaction<'_>, key: &str) -> TransactionResult<()> {
    let Some(record) = txn.get::<HandoverRecord>(key)? else {
        return Ok(());
    };
    // Whatever is still left after this transaction gets a new record.
    txn.delete::<HandoverRecord>(key)?;

    if let Some(owner) = record.owner {
        return release_owner_locks(txn, owner);
    }
    if let ([path], Some(notice), Some(last)) = (&record.paths[..], &record.news, record.last) {
        return revoke_path(txn, path, last, notice).map(drop);
    }

    // The saved position only applies to the first path. The others start from the beginning.
    let mut from = record.from.unwrap_or_default().into_bytes();
    for path in record.paths {
        txn.work.freed_paths.push_back(FreedPath {
            path,
            from: std::mem::take(&mut from),
        });
    }
    Ok(())
}

/// Grants the freed paths to every waiter that's no longer blocked.
pub(in crate::machine) fn hand_over_paths(txn: &mut Transaction<'_>) -> TransactionResult<()> {
    if txn.state.counts.lock_waiters == 0 {
        txn.work.freed_paths.clear();
    }

    let mut paths_left = PATHS_PER_TRANSACTION;
    while let Some(freed) = txn.work.freed_paths.pop_front() {
        if paths_left == 0 {
            txn.work.freed_paths.push_front(freed);
            break;
        }
        paths_left -= 1;

        if let Progress::StoppedAt(from) = check_overlapping_waiters(txn, &freed.path, freed.from)? {
            txn.work.freed_paths.push_front(FreedPath { path: freed.path, from });
            break;
        }
    }

    // Without this record, the remaining waiters would get nothing until they asked again.
    if let Some(first) = txn.work.freed_paths.front() {
        let from = String::from_utf8_lossy(&first.from).into_owned();
        let record = HandoverRecord {
            paths: txn.work.freed_paths.drain(..).map(|freed| freed.path).collect(),
            from: Some(from).filter(|from| !from.is_empty()),
            ..HandoverRecord::default()
        };
        let key = txn.next_seq().to_string();
        txn.put(&key, &record)?;
    }
    Ok(())
}

/// Checks the waiters that a freed path may unblock, starting at the index position `from`.
fn check_overlapping_waiters(txn: &mut Transaction<'_>, path: &LockPath, from: Vec<u8>) -> TransactionResult<Progress> {
    for region in Region::overlapping(path, txn.state.counts.subtrees > 0) {
        let mut range = region.range(&["path"]);
        // An earlier transaction has checked the waiters here.
        if range.to <= from {
            continue;
        }

        let progress = match &region {
            Region::Exact(path) => check_queue_head(txn, path, &from)?,
            Region::Prefix(_) => {
                if range.from < from {
                    range.from.clone_from(&from);
                }
                check_queues_in(txn, range)?
            }
        };
        if let Progress::StoppedAt(position) = progress {
            return Ok(Progress::StoppedAt(position));
        }
    }
    Ok(Progress::Finished)
}

/// Checks the head of the queue for each path in a range of the `path` index.
fn check_queues_in(txn: &mut Transaction<'_>, mut range: Range) -> TransactionResult<Progress> {
    while let Some(entry) = txn.scan(&range, 1)?.pop() {
        let path = entry.parts()[PATH_PART].to_owned();
        if let Progress::StoppedAt(position) = check_queue_head(txn, &path, &range.from)? {
            return Ok(Progress::StoppedAt(position));
        }

        // A path without waiters costs a scan, too.
        txn.work.checks_left = txn.work.checks_left.saturating_sub(1);
        range.from = Range::under(&["path", &path]).to;
    }
    Ok(Progress::Finished)
}

/// Checks the waiters that could be next for a path: those that don't take a lock, the oldest exclusive waiter, and the
/// shared waiters ahead of it.
fn check_queue_head(txn: &mut Transaction<'_>, path: &str, from: &[u8]) -> TransactionResult<Progress> {
    let mut watchers = Range::under(&["path", path, WATCHER_KIND]);
    watchers.from = watchers.from.max(from.to_vec());
    let after_watchers = watchers.to.clone();
    if let Progress::StoppedAt(position) = check_waiters_in(txn, watchers)? {
        return Ok(Progress::StoppedAt(position));
    }

    // The oldest exclusive waiter blocks everyone behind it, so they don't need checking, however many there are.
    let first_exclusive = txn.scan(&Range::under(&["path", path, "w"]), 1)?.pop();
    let mut seq_bound = pad(NEVER);
    if let Some(first_exclusive) = first_exclusive {
        if txn.work.checks_left == 0 {
            // The requests that don't take a lock are done, so the next transaction starts after them.
            return Ok(Progress::StoppedAt(from.to_vec().max(after_watchers)));
        }
        seq_bound = first_exclusive.parts()[SEQ_PART].to_owned();
        check_waiter(txn, first_exclusive.key(), Scope::FollowHolders)?;
    }

    let shared_waiters = Range {
        from: Range::under(&["path", path, "ws"]).from.max(from.to_vec()),
        to: Entry::of(&["path", path, "ws", &seq_bound]).0,
    };
    check_waiters_in(txn, shared_waiters)
}

/// Checks the waiters in a range, in order.
fn check_waiters_in(txn: &mut Transaction<'_>, mut range: Range) -> TransactionResult<Progress> {
    while range.from < range.to
        && let Some(entry) = txn.scan(&range, 1)?.pop()
    {
        if txn.work.checks_left == 0 {
            return Ok(Progress::StoppedAt(entry.0));
        }
        check_waiter(txn, entry.key(), Scope::FollowHolders)?;
        range = range.after(&entry);
    }
    Ok(Progress::Finished)
}

/// Offers the lock to a waiter if nothing blocks it, or removes the waiter if its session has ended.
fn check_waiter(txn: &mut Transaction<'_>, key: &str, scope: Scope) -> TransactionResult<()> {
    txn.work.checks_left = txn.work.checks_left.saturating_sub(1);
    let Some(waiter) = txn.get::<LockTicketRecord>(key)?.filter(LockTicketRecord::is_queued) else {
        return Ok(());
    };

    if txn.live_session(&waiter.session)?.is_none() {
        txn.delete::<LockTicketRecord>(key)?;
        // Other waiters may have been blocked by this one alone.
        free_paths(txn, &waiter.paths);
        return Ok(());
    }

    let limit = match scope {
        // One blocker is enough to know that the waiter has to keep waiting.
        Scope::WaiterOnly => 1,
        Scope::FollowHolders => MAX_CONFLICTS,
    };
    let found = find_blockers(txn, &waiter, conflicting_kinds(waiter.mode), limit)?;
    if scope == Scope::FollowHolders {
        check_waits_of_holders(txn, &found.first)?;
    }

    if found.is_clear {
        offer_lock(txn, key, waiter)?;
    }
    Ok(())
}

/// Checks the requests that the holders among these blockers, and the owners below them, are waiting on.
fn check_waits_of_holders(txn: &mut Transaction<'_>, blockers: &[Blocker]) -> TransactionResult<()> {
    for blocker in blockers {
        let Blocker::Holder(_, lock) = blocker else { continue };
        let waits = index::owner_and_descendants("waits", &lock.owner);
        for entry in txn.scan(&waits, limits::WORK_PER_STEP)? {
            check_waiter(txn, entry.key(), Scope::WaiterOnly)?;
        }
    }
    Ok(())
}

/// Wakes a waiter that nothing blocks, and offers it the lock if it asked for one.
fn offer_lock(txn: &mut Transaction<'_>, key: &str, mut waiter: LockTicketRecord) -> TransactionResult<()> {
    txn.wake(key);
    let until = txn.state.clock.offer_until();

    // This request only waits for the paths to become free. Keep that result for as long as an offer lasts. A caller
    // that comes later checks again.
    if !waiter.acquires() {
        waiter.look = Some(Look::Free);
        waiter.deadline = Some(until);
        return txn.put(key, &waiter);
    }

    let mut owners = Lineage::new(&waiter.owner);
    if owners.find_same_lock(txn, &waiter)?.is_some() || owners.is_upgrade(txn, &waiter)? {
        // The owners have acquired locks through other requests in the meantime. The waiter gets its reply when it asks
        // again.
        return Ok(());
    }

    txn.work.checks_left = txn.work.checks_left.saturating_sub(OFFER_COST);
    let lock = grant_lock(txn, &Ticket::from(key.to_owned()), &waiter, &mut owners, Some(until))?;
    waiter.offered = Some(lock.number);
    txn.put(key, &waiter)
}
