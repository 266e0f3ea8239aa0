//! What blocks a lock request: conflicting locks, and older conflicting waiters.
//!
//! Owners form a tree ([`crate::owner`]). A request isn't blocked by the locks and waits of its own owner or the owners
//! above it. Nor is it blocked by a waiter for one of those locks, because it would then be waiting for itself.
//!
//! An owner's path starts with the path of each owner above it, so `a.starts_with(b)` means that `a` is `b` or is below
//! it.

use crate::ids::Token;
use crate::limits;
use crate::lock::{LockMode, LockPath};
use crate::machine::lock::overlap::{Overlap, OverlapScan, PAGE_SIZE, holder_kinds};
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::owner::ancestors_and_self;
use crate::record::{LockRecord, LockTicketRecord};
use crate::table::{Entry, Range};

/// The maximum number of conflicts listed in a reply, and of blockers examined per waiter.
pub(super) const MAX_CONFLICTS: usize = 8;

/// What blocks a request, and on which path.
pub(super) enum Blocker {
    Holder(LockPath, LockRecord),
    Waiter(LockPath, LockTicketRecord),
}

pub(super) struct Blockers {
    /// The first few, with each path's holders before its waiters.
    pub(super) first: Vec<Blocker>,
    /// Whether there are none at all.
    pub(super) is_clear: bool,
}

/// Finds up to `limit` holders and older waiters of these kinds that block a request.
pub(super) fn find_blockers(
    txn: &mut Transaction<'_>,
    request: &LockTicketRecord,
    kinds: &'static [&'static str],
    limit: usize,
) -> TransactionResult<Blockers> {
    let mut first = Vec::new();
    let mut owners = Lineage::new(&request.owner);
    let mut scan = OverlapScan::new(txn, &["path"], &request.paths, kinds, request.seq);

    while first.len() < limit
        && let Some(overlap) = scan.next(txn)?
    {
        first.extend(resolve_blocker(txn, request, &overlap, &mut owners)?);
    }

    // A truncated search proves nothing, because a lock that it didn't reach may conflict.
    Ok(Blockers {
        is_clear: first.is_empty() && !scan.is_truncated,
        first,
    })
}

/// Returns the holder or waiter behind an index entry if it blocks the request, whose lineage is `owners`.
pub(super) fn resolve_blocker(
    txn: &mut Transaction<'_>,
    request: &LockTicketRecord,
    overlap: &Overlap,
    owners: &mut Lineage<'_>,
) -> TransactionResult<Option<Blocker>> {
    let path = LockPath::parse(&overlap.path)?;

    if overlap.is_holder {
        let Some(lock) = txn.get::<LockRecord>(&overlap.key)? else {
            return Ok(None);
        };
        // An owner above is waiting for this one to finish. If its lock were in the way, both would wait forever.
        if request.owner.starts_with(&lock.owner) {
            return Ok(None);
        }
        // Automatic locks of different checkouts protect different files.
        let are_both_automatic = lock.checkout.is_some() && request.checkout.is_some();
        if are_both_automatic && lock.checkout != request.checkout {
            return Ok(None);
        }
        return Ok(Some(Blocker::Holder(path, lock)));
    }

    let Some(waiter) = txn.get::<LockTicketRecord>(&overlap.key)? else {
        return Ok(None);
    };
    if request.owner.starts_with(&waiter.owner) || owners.blocks_waiter(txn, &waiter)? {
        return Ok(None);
    }
    Ok(Some(Blocker::Waiter(path, waiter)))
}

/// An owner and the owners above it, with what they hold.
pub(super) struct Lineage<'a> {
    owner: &'a str,
    /// The owners that hold anything, starting at the root. Loaded on first use.
    holders: Option<Vec<HoldingOwner<'a>>>,
}

/// An owner that holds at least one lock.
#[derive(Clone, Copy)]
struct HoldingOwner<'a> {
    owner: &'a str,
    /// If this is false, all of its locks are exclusive.
    may_have_shared: bool,
}

impl<'a> Lineage<'a> {
    pub(super) fn new(owner: &'a str) -> Self {
        Self { owner, holders: None }
    }

    fn load_holders(&mut self, txn: &mut Transaction<'_>) -> TransactionResult<&[HoldingOwner<'a>]> {
        if self.holders.is_none() {
            let mut holders = Vec::new();
            for owner in ancestors_and_self(self.owner) {
                let held = txn.scan(&Range::under(&["held", owner]), PAGE_SIZE)?;
                // There may be a shared lock beyond a full page, so let `is_upgrade` search for it.
                let may_have_shared = held.len() == PAGE_SIZE || held.iter().any(is_shared_lock);
                if !held.is_empty() {
                    holders.push(HoldingOwner { owner, may_have_shared });
                }
            }
            self.holders = Some(holders);
        }
        Ok(self.holders.as_deref().unwrap_or_default())
    }

    /// Returns whether a waiter is waiting for a lock that one of these owners holds.
    fn blocks_waiter(&mut self, txn: &mut Transaction<'_>, waiter: &LockTicketRecord) -> TransactionResult<bool> {
        for HoldingOwner { owner, .. } in self.load_holders(txn)?.to_vec() {
            // A waiter below this owner isn't blocked by its locks, so it isn't waiting for them.
            if !waiter.owner.starts_with(owner)
                && holds_overlapping(txn, owner, &waiter.paths, holder_kinds(waiter.mode))?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns whether a request would upgrade one of these owners' shared locks to an exclusive one.
    pub(super) fn is_upgrade(
        &mut self,
        txn: &mut Transaction<'_>,
        request: &LockTicketRecord,
    ) -> TransactionResult<bool> {
        for HoldingOwner { owner, may_have_shared } in self.load_holders(txn)?.to_vec() {
            let could_upgrade = may_have_shared && request.mode == LockMode::Exclusive;
            if could_upgrade && holds_overlapping(txn, owner, &request.paths, &["hs"])? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Finds the owner's own newest confirmed lock with exactly the same paths, mode and checkout.
    pub(super) fn find_same_lock(
        &mut self,
        txn: &mut Transaction<'_>,
        request: &LockTicketRecord,
    ) -> TransactionResult<Option<LockRecord>> {
        let Some(first) = request.paths.first() else {
            return Ok(None);
        };
        let owner = self.owner;
        // The owner itself comes last, if it holds anything.
        if self.load_holders(txn)?.last().is_none_or(|last| last.owner != owner) {
            return Ok(None);
        }

        let range = Range::under(&["held", owner, first.as_str(), request.mode.holder_kind()]);
        for entry in txn.scan(&range, limits::WORK_PER_STEP)?.iter().rev() {
            let lock = txn.get::<LockRecord>(entry.key())?;
            let is_same = |lock: &LockRecord| lock.paths == request.paths && lock.checkout == request.checkout;
            if let Some(lock) = lock.filter(|lock| lock.offer.is_none() && is_same(lock)) {
                return Ok(Some(lock));
            }
        }
        Ok(None)
    }

    /// Finds the token that a lock on `paths` inherits from these owners: the highest one among their locks that cover
    /// all of the paths.
    ///
    /// That way, a resource that checks tokens sees a single holder and accepts each owner in turn.
    pub(super) fn inherited_token(
        &mut self,
        txn: &mut Transaction<'_>,
        paths: &[LockPath],
    ) -> TransactionResult<Option<Token>> {
        let covers = |lock: &LockRecord| {
            paths
                .iter()
                .all(|path| path.covering().iter().any(|covering| lock.paths.contains(covering)))
        };

        let mut token = None;
        for HoldingOwner { owner, .. } in self.load_holders(txn)?.to_vec() {
            // A lock that covers every path also covers the first, so there's no need to search the others.
            let mut scan = OverlapScan::new(txn, &["held", owner], &paths[..1], &["h", "hs"], 0);
            while let Some(overlap) = scan.next(txn)? {
                let lock = txn.get::<LockRecord>(&overlap.key)?.filter(covers);
                token = token.max(lock.map(|lock| lock.token));
            }
        }
        Ok(token)
    }
}

/// Returns whether an entry in the `held` index belongs to a shared lock.
fn is_shared_lock(entry: &Entry) -> bool {
    matches!(entry.parts()[..], [_index, _owner, _path, kind, ..] if kind == LockMode::Shared.holder_kind())
}

/// Returns whether an owner holds a lock of these kinds that overlaps these paths. Locks held by the owners below it
/// don't count.
fn holds_overlapping(
    txn: &mut Transaction<'_>,
    owner: &str,
    paths: &[LockPath],
    kinds: &'static [&'static str],
) -> TransactionResult<bool> {
    let mut scan = OverlapScan::new(txn, &["held", owner], paths, kinds, 0);
    Ok(scan.next(txn)?.is_some())
}

/// Returns whether locking any of these paths would mean waiting for another owner. If there are very many locks, it
/// only checks some of them, which is good enough for a heuristic.
pub(in crate::machine) fn is_held_by_others(
    txn: &mut Transaction<'_>,
    owner: &str,
    paths: &[LockPath],
) -> TransactionResult<bool> {
    let mut scan = OverlapScan::new(txn, &["path"], paths, holder_kinds(LockMode::Exclusive), 0)
        .with_limit(limits::LOCKS_COMPARED);

    while let Some(overlap) = scan.next(txn)? {
        let lock = txn.get::<LockRecord>(&overlap.key)?;
        if lock.is_some_and(|lock| !owner.starts_with(&lock.owner)) {
            return Ok(true);
        }
    }
    Ok(false)
}
