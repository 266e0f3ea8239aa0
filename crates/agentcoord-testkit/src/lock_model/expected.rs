//! The expected results of the lock rules, written as plainly as possible.

use agentcoord_core::ids::Id;
use agentcoord_core::lock::{LockMode, LockPath};
use agentcoord_core::record::{LockRecord, LockTicketRecord};

/// Returns whether a lock or request conflicts with another one of an unrelated owner.
fn conflicts(paths: &[LockPath], mode: LockMode, other_paths: &[LockPath], other_mode: LockMode) -> bool {
    let both_shared = mode == LockMode::Shared && other_mode == LockMode::Shared;
    let overlaps = |path: &LockPath| other_paths.iter().any(|other| path.overlaps(other));
    !both_shared && paths.iter().any(overlaps)
}

fn lock_conflicts_with(lock: &LockRecord, request: &LockTicketRecord) -> bool {
    conflicts(&lock.paths, lock.mode, &request.paths, request.mode)
}

/// Returns whether two locks are automatic ones of different checkouts.
fn are_different_checkouts(one: Option<&Id>, other: Option<&Id>) -> bool {
    one.is_some() && other.is_some() && one != other
}

/// Returns whether all locks are free of conflicts, ignoring those between an owner and its ancestors.
pub(super) fn is_conflict_free(locks: &[LockRecord]) -> bool {
    locks.iter().enumerate().all(|(index, lock)| {
        locks[index + 1..].iter().all(|other| {
            let related = lock.owner.starts_with(&other.owner) || other.owner.starts_with(&lock.owner);
            let in_other_checkout = are_different_checkouts(lock.checkout.as_ref(), other.checkout.as_ref());
            related || in_other_checkout || !conflicts(&lock.paths, lock.mode, &other.paths, other.mode)
        })
    })
}

/// Returns whether a request would upgrade a shared lock held by its owner, or by an ancestor, to an exclusive one.
pub(super) fn is_upgrade(request: &LockTicketRecord, locks: &[LockRecord]) -> bool {
    let is_exclusive_acquire = request.look.is_none() && request.mode == LockMode::Exclusive;
    let is_same_lock = |lock: &LockRecord| {
        (&lock.owner, &lock.paths, lock.mode, &lock.checkout)
            == (&request.owner, &request.paths, request.mode, &request.checkout)
    };
    let shares = |lock: &LockRecord| {
        lock.mode == LockMode::Shared && request.owner.starts_with(&lock.owner) && lock_conflicts_with(lock, request)
    };

    is_exclusive_acquire
        && locks.iter().any(shares)
        && !locks.iter().any(|lock| lock.offer.is_none() && is_same_lock(lock))
}

/// Returns the owners that block a request.
pub(super) fn find_blockers<'a>(
    request: &LockTicketRecord,
    locks: &'a [LockRecord],
    waiters: &'a [LockTicketRecord],
) -> Vec<&'a str> {
    let is_self_or_ancestor = |owner: &str| request.owner.starts_with(owner);
    let blocks = |lock: &LockRecord, waiter: &LockTicketRecord| {
        let in_other_checkout = are_different_checkouts(lock.checkout.as_ref(), waiter.checkout.as_ref());
        !in_other_checkout && !waiter.owner.starts_with(&lock.owner) && lock_conflicts_with(lock, waiter)
    };

    let holders = locks
        .iter()
        .filter(|lock| !is_self_or_ancestor(&lock.owner) && blocks(lock, request))
        .map(|lock| &*lock.owner);

    let older = waiters.iter().filter(|waiter| {
        let comes_first = waiter.seq < request.seq && waiter.offered.is_none() && waiter.look.is_none();
        // A waiter doesn't block the requester if it's waiting for the requester or one of its ancestors.
        let waits_for_requester = || {
            locks
                .iter()
                .any(|lock| is_self_or_ancestor(&lock.owner) && blocks(lock, waiter))
        };
        let is_conflict = conflicts(&waiter.paths, waiter.mode, &request.paths, request.mode);
        comes_first && is_conflict && !is_self_or_ancestor(&waiter.owner) && !waits_for_requester()
    });
    holders.chain(older.map(|waiter| &*waiter.owner)).collect()
}

/// Returns the lane that an owner belongs to.
pub(super) fn lane_of(owner: &str) -> &str {
    owner.split('#').next().unwrap_or(owner)
}

/// Returns whether a request would be blocked if lanes held their locks themselves, as shell agents do.
pub(super) fn is_blocked_without_guards(
    request: &LockTicketRecord,
    locks: &[LockRecord],
    waiters: &[LockTicketRecord],
) -> bool {
    let strip_lock = |lock: &LockRecord| LockRecord {
        owner: lane_of(&lock.owner).to_owned(),
        ..lock.clone()
    };
    let strip_waiter = |waiter: &LockTicketRecord| LockTicketRecord {
        owner: lane_of(&waiter.owner).to_owned(),
        ..waiter.clone()
    };

    let locks: Vec<_> = locks.iter().map(strip_lock).collect();
    let waiters: Vec<_> = waiters.iter().map(strip_waiter).collect();
    !find_blockers(&strip_waiter(request), &locks, &waiters).is_empty()
}

/// Returns whether a request is waiting for itself, meaning that one of its blockers is waiting, directly or through a
/// descendant, for the requester or one of its ancestors. Only the waiters in `queue` can block others.
pub(super) fn waits_for_itself(
    request: &LockTicketRecord,
    locks: &[LockRecord],
    waiters: &[LockTicketRecord],
    queue: &[LockTicketRecord],
) -> bool {
    let mut reached = find_blockers(request, locks, queue);
    let mut index = 0;
    while index < reached.len() {
        let owner = lane_of(reached[index]);
        if request.owner.starts_with(owner) {
            return true;
        }

        let descendants = waiters
            .iter()
            .filter(|waiter| waiter.offered.is_none() && waiter.owner.starts_with(owner));
        for waiter in descendants {
            for next in find_blockers(waiter, locks, queue) {
                if !reached.contains(&next) {
                    reached.push(next);
                }
            }
        }
        index += 1;
    }
    false
}
