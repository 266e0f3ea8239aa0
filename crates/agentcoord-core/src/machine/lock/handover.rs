//! Grants freed paths to their waiters, a bounded amount per step.
//!
//! When a holder or waiter goes away, its paths are recorded ([`FreedPath`]). After reaping, and again at the end of
//! the step, up to [`limits::WORK_PER_STEP`] of their waiters are checked. The rest are saved in a record that's due
//! immediately, so that any later step picks them up.

use crate::ids::Ticket;
use crate::limits;
use crate::lock::{LockPath, Look, WATCHER_KIND};
use crate::machine::lock::blockers::{Blocker, Lineage, MAX_CONFLICTS, find_blockers};
use crate::machine::lock::grant::grant_lock;
use crate::machine::lock::overlap::{Region, conflicting_kinds};
use crate::machine::lock::release::{free_paths, release_owner_locks, revoke_path};
use crate::machine::step::{Step, StepResult};
use crate::machine::work::FreedPath;
use crate::record::{HandoverRecord, LockTicketRecord};
use crate::table::{Entry, Range, index, pad};
use crate::time::NEVER;

/// The maximum number of freed paths that one step handles.
const PATHS_PER_STEP: usize = 4 * limits::WORK_PER_STEP;
/// The extra cost of an offer, whose writes cost as much as three checks.
const OFFER_COST: usize = 2;

/// Which part of an [`index::path`] entry is the path.
const PATH_PART: usize = 1;
/// Which part of a waiter's [`index::path`] entry is its place in the queue.
const SEQ_PART: usize = 3;

/// How far a check of the waiters in some part of the index got.
enum Progress {
    Finished,
    /// The step ran out of budget. A later step continues from this position in the index.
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

/// Continues the work that an earlier step left unfinished: releasing an owner's locks, revoking a path, or checking
/// the waiters of freed paths. See [`HandoverRecord`] for the fields that each of those uses.
pub(in crate::machine) fn resume_handover(step: &mut Step<'_>, key: &str) -> StepResult<()> {
    let Some(record) = step.get::<HandoverRecord>(key)? else {
        return Ok(());
    };
    // Whatever is still left after this step gets a new record.
    step.delete::<HandoverRecord>(key)?;

    if let Some(owner) = record.owner {
        return release_owner_locks(step, owner);
    }
    if let ([path], Some(notice), Some(last)) = (&record.paths[..], &record.news, record.last) {
        return revoke_path(step, path, last, notice).map(drop);
    }

    // The saved position only applies to the first path. The others start from the beginning.
    let mut from = record.from.unwrap_or_default().into_bytes();
    for path in record.paths {
        step.work.freed_paths.push_back(FreedPath {
            path,
            from: std::mem::take(&mut from),
        });
    }
    Ok(())
}

/// Grants the freed paths to every waiter that's no longer blocked.
pub(in crate::machine) fn hand_over_paths(step: &mut Step<'_>) -> StepResult<()> {
    if step.state.counts.lock_waiters == 0 {
        step.work.freed_paths.clear();
    }

    let mut paths_left = PATHS_PER_STEP;
    while let Some(freed) = step.work.freed_paths.pop_front() {
        if paths_left == 0 {
            step.work.freed_paths.push_front(freed);
            break;
        }
        paths_left -= 1;

        if let Progress::StoppedAt(from) = check_overlapping_waiters(step, &freed.path, freed.from)? {
            step.work.freed_paths.push_front(FreedPath { path: freed.path, from });
            break;
        }
    }

    // Without this record, the remaining waiters would get nothing until they asked again.
    if let Some(first) = step.work.freed_paths.front() {
        let from = String::from_utf8_lossy(&first.from).into_owned();
        let record = HandoverRecord {
            paths: step.work.freed_paths.drain(..).map(|freed| freed.path).collect(),
            from: Some(from).filter(|from| !from.is_empty()),
            ..HandoverRecord::default()
        };
        let key = step.next_seq().to_string();
        step.put(&key, &record)?;
    }
    Ok(())
}

/// Checks the waiters that a freed path may unblock, starting at the index position `from`.
fn check_overlapping_waiters(step: &mut Step<'_>, path: &LockPath, from: Vec<u8>) -> StepResult<Progress> {
    for region in Region::overlapping(path, step.state.counts.subtrees > 0) {
        let mut range = region.range(&["path"]);
        // An earlier step has checked the waiters here.
        if range.to <= from {
            continue;
        }

        let progress = match &region {
            Region::Exact(path) => check_queue_head(step, path, &from)?,
            Region::Prefix(_) => {
                if range.from < from {
                    range.from.clone_from(&from);
                }
                check_queues_in(step, range)?
            }
        };
        if let Progress::StoppedAt(position) = progress {
            return Ok(Progress::StoppedAt(position));
        }
    }
    Ok(Progress::Finished)
}

/// Checks the head of the queue for each path in a range of the `path` index.
fn check_queues_in(step: &mut Step<'_>, mut range: Range) -> StepResult<Progress> {
    while let Some(entry) = step.scan(&range, 1)?.pop() {
        let path = entry.parts()[PATH_PART].to_owned();
        if let Progress::StoppedAt(position) = check_queue_head(step, &path, &range.from)? {
            return Ok(Progress::StoppedAt(position));
        }

        // A path without waiters costs a scan, too.
        step.work.checks_left = step.work.checks_left.saturating_sub(1);
        range.from = Range::under(&["path", &path]).to;
    }
    Ok(Progress::Finished)
}

/// Checks the waiters that could be next for a path: those that don't take a lock, the oldest exclusive waiter, and the
/// shared waiters ahead of it.
fn check_queue_head(step: &mut Step<'_>, path: &str, from: &[u8]) -> StepResult<Progress> {
    let mut watchers = Range::under(&["path", path, WATCHER_KIND]);
    watchers.from = watchers.from.max(from.to_vec());
    let after_watchers = watchers.to.clone();
    if let Progress::StoppedAt(position) = check_waiters_in(step, watchers)? {
        return Ok(Progress::StoppedAt(position));
    }

    // The oldest exclusive waiter blocks everyone behind it, so they don't need checking, however many there are.
    let first_exclusive = step.scan(&Range::under(&["path", path, "w"]), 1)?.pop();
    let mut seq_bound = pad(NEVER);
    if let Some(first_exclusive) = first_exclusive {
        if step.work.checks_left == 0 {
            // The requests that don't take a lock are done, so the next step starts after them.
            return Ok(Progress::StoppedAt(from.to_vec().max(after_watchers)));
        }
        seq_bound = first_exclusive.parts()[SEQ_PART].to_owned();
        check_waiter(step, first_exclusive.key(), Scope::FollowHolders)?;
    }

    let shared_waiters = Range {
        from: Range::under(&["path", path, "ws"]).from.max(from.to_vec()),
        to: Entry::of(&["path", path, "ws", &seq_bound]).0,
    };
    check_waiters_in(step, shared_waiters)
}

/// Checks the waiters in a range, in order.
fn check_waiters_in(step: &mut Step<'_>, mut range: Range) -> StepResult<Progress> {
    while range.from < range.to
        && let Some(entry) = step.scan(&range, 1)?.pop()
    {
        if step.work.checks_left == 0 {
            return Ok(Progress::StoppedAt(entry.0));
        }
        check_waiter(step, entry.key(), Scope::FollowHolders)?;
        range = range.after(&entry);
    }
    Ok(Progress::Finished)
}

/// Offers the lock to a waiter if nothing blocks it, or removes the waiter if its session has ended.
fn check_waiter(step: &mut Step<'_>, key: &str, scope: Scope) -> StepResult<()> {
    step.work.checks_left = step.work.checks_left.saturating_sub(1);
    let Some(waiter) = step.get::<LockTicketRecord>(key)?.filter(LockTicketRecord::is_queued) else {
        return Ok(());
    };

    if step.live_session(&waiter.session)?.is_none() {
        step.delete::<LockTicketRecord>(key)?;
        // Other waiters may have been blocked by this one alone.
        free_paths(step, &waiter.paths);
        return Ok(());
    }

    let limit = match scope {
        // One blocker is enough to know that the waiter has to keep waiting.
        Scope::WaiterOnly => 1,
        Scope::FollowHolders => MAX_CONFLICTS,
    };
    let found = find_blockers(step, &waiter, conflicting_kinds(waiter.mode), limit)?;
    if scope == Scope::FollowHolders {
        check_waits_of_holders(step, &found.first)?;
    }

    if found.is_clear {
        offer_lock(step, key, waiter)?;
    }
    Ok(())
}

/// Checks the requests that the holders among these blockers, and the owners below them, are waiting on.
fn check_waits_of_holders(step: &mut Step<'_>, blockers: &[Blocker]) -> StepResult<()> {
    for blocker in blockers {
        let Blocker::Holder(_, lock) = blocker else { continue };
        let waits = index::owner_and_descendants("waits", &lock.owner);
        for entry in step.scan(&waits, limits::WORK_PER_STEP)? {
            check_waiter(step, entry.key(), Scope::WaiterOnly)?;
        }
    }
    Ok(())
}

/// Wakes a waiter that nothing blocks, and offers it the lock if it asked for one.
fn offer_lock(step: &mut Step<'_>, key: &str, mut waiter: LockTicketRecord) -> StepResult<()> {
    step.wake(key);
    let until = step.state.clock.offer_until();

    // This request only waits for the paths to become free. Keep that result for as long as an offer lasts. A caller
    // that comes later checks again.
    if !waiter.acquires() {
        waiter.look = Some(Look::Free);
        waiter.deadline = Some(until);
        return step.put(key, &waiter);
    }

    let mut owners = Lineage::new(&waiter.owner);
    if owners.find_same_lock(step, &waiter)?.is_some() || owners.is_upgrade(step, &waiter)? {
        // The owners have acquired locks through other requests in the meantime. The waiter gets its reply when it asks
        // again.
        return Ok(());
    }

    step.work.checks_left = step.work.checks_left.saturating_sub(OFFER_COST);
    let lock = grant_lock(step, &Ticket::from(key.to_owned()), &waiter, &mut owners, Some(until))?;
    waiter.offered = Some(lock.number);
    step.put(key, &waiter)
}
