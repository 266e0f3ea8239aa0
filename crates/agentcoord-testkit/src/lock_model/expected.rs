//! The expected results of the lock rules, written as plainly as possible.

use agentcoord_core::ids::Id;
use agentcoord_core::lock::{LockMode, LockPath};
use agentcoord_core::record::{LockRecord, LockTicketRecord};

/// Returns whether two requests or locks of unrelated owners conflict.
fn conflict(one: (&[LockPath], LockMode), other: (&[LockPath], LockMode)) -> bool {
    let shared = one.1 == LockMode::Shared && other.1 == LockMode::Shared;
    !shared
        && one
            .0
            .iter()
            .any(|path| other.0.iter().any(|theirs| path.overlaps(theirs)))
}

fn of_lock(lock: &LockRecord) -> (&[LockPath], LockMode) {
    (&lock.paths, lock.mode)
}

fn of_waiter(waiter: &LockTicketRecord) -> (&[LockPath], LockMode) {
    (&waiter.paths, waiter.mode)
}

/// Returns whether two locks are automatic ones of different checkouts.
fn are_apart(one: Option<&Id>, other: Option<&Id>) -> bool {
    one.is_some() && other.is_some() && one != other
}

/// Returns whether all locks are free of conflicts, ignoring those between an owner and its ancestors.
pub(super) fn one_holder(locks: &[LockRecord]) -> bool {
    locks.iter().enumerate().all(|(at, lock)| {
        locks[at + 1..].iter().all(|other| {
            let related = lock.owner.starts_with(&other.owner) || other.owner.starts_with(&lock.owner);
            let apart = are_apart(lock.checkout.as_ref(), other.checkout.as_ref());
            related || apart || !conflict(of_lock(lock), of_lock(other))
        })
    })
}

/// Returns whether a request would upgrade a shared lock held by its owner, or by an ancestor, to an exclusive one.
pub(super) fn is_upgrade(asked: &LockTicketRecord, locks: &[LockRecord]) -> bool {
    let takes = asked.look.is_none() && asked.mode == LockMode::Exclusive;
    let has_it = |lock: &LockRecord| {
        (&lock.owner, &lock.paths, lock.mode, &lock.checkout)
            == (&asked.owner, &asked.paths, asked.mode, &asked.checkout)
    };
    let shares = |lock: &LockRecord| {
        lock.mode == LockMode::Shared
            && asked.owner.starts_with(&lock.owner)
            && conflict(of_lock(lock), of_waiter(asked))
    };
    takes && locks.iter().any(shares) && !locks.iter().any(|lock| lock.offer.is_none() && has_it(lock))
}

/// Returns the owners that block a request.
pub(super) fn blockers<'a>(
    asked: &LockTicketRecord,
    locks: &'a [LockRecord],
    waiters: &'a [LockTicketRecord],
) -> Vec<&'a str> {
    let passes = |owner: &str| asked.owner.starts_with(owner);
    let blocks = |lock: &LockRecord, waiter: &LockTicketRecord| {
        let apart = are_apart(lock.checkout.as_ref(), waiter.checkout.as_ref());
        !apart && !waiter.owner.starts_with(&lock.owner) && conflict(of_lock(lock), of_waiter(waiter))
    };
    let holders = locks
        .iter()
        .filter(|lock| !passes(&lock.owner) && blocks(lock, asked))
        .map(|lock| &*lock.owner);
    let older = waiters.iter().filter(|waiter| {
        let comes_first = waiter.seq < asked.seq && waiter.offered.is_none() && waiter.look.is_none();
        // A waiter doesn't block the requester if it's waiting for the requester or one of its ancestors.
        let waits_for_asker = || locks.iter().any(|lock| passes(&lock.owner) && blocks(lock, waiter));
        let conflicts = conflict(of_waiter(waiter), of_waiter(asked));
        comes_first && conflicts && !passes(&waiter.owner) && !waits_for_asker()
    });
    holders.chain(older.map(|waiter| &*waiter.owner)).collect()
}

/// Returns whether a request is waiting for itself, meaning that one of its blockers is waiting, directly or through a
/// descendant, for the requester or one of its ancestors.
pub(super) fn waits_for_itself(asked: &LockTicketRecord, locks: &[LockRecord], waiters: &[LockTicketRecord]) -> bool {
    let mut reached = blockers(asked, locks, waiters);
    let mut at = 0;
    while at < reached.len() {
        let owner = reached[at];
        if asked.owner.starts_with(owner) {
            return true;
        }
        for waiter in waiters
            .iter()
            .filter(|waiter| waiter.offered.is_none() && waiter.owner.starts_with(owner))
        {
            for next in blockers(waiter, locks, waiters) {
                if !reached.contains(&next) {
                    reached.push(next);
                }
            }
        }
        at += 1;
    }
    false
}
