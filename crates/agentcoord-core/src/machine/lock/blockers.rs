//! What blocks a lock request: conflicting locks, and older conflicting waiters.
//!
//! Owners form a tree ([`crate::owner`]). A request isn't blocked by the locks and waits of its own owner or the owners
//! above it. Nor is it blocked by a waiter for one of those locks, because it would then be waiting for itself.

use crate::ids::Token;
use crate::limits;
use crate::lock::{LockMode, LockPath};
use crate::machine::lock::overlap::{Met, PAGE, Walk, holders};
use crate::machine::step::{Ruled, Step};
use crate::owner::lineage;
use crate::record::{LockRecord, LockTicketRecord};
use crate::table::Range;

/// The maximum number of conflicts listed in a reply, and of blockers examined per waiter.
pub(super) const CONFLICTS: usize = 8;

/// What blocks a request, and on which path.
pub(super) enum Blocker {
    Holder(LockPath, LockRecord),
    Waiter(LockPath, LockTicketRecord),
}

pub(super) struct Blockers {
    /// The first few, with each path's holders before its waiters.
    pub(super) first: Vec<Blocker>,
    /// Whether there are none at all.
    pub(super) none: bool,
}

pub(super) fn blockers(
    step: &mut Step<'_>,
    asked: &LockTicketRecord,
    kinds: &'static [&'static str],
    most: usize,
) -> Ruled<Blockers> {
    let (mut first, mut above) = (Vec::new(), Above::new(&asked.owner));
    let mut walk = Walk::new(step, &["path"], &asked.paths, kinds, asked.seq);
    while first.len() < most
        && let Some(met) = walk.next(step)?
    {
        first.extend(blocker(step, asked, &met, &mut above)?);
    }
    // A truncated search proves nothing, because a lock that it didn't reach may conflict.
    Ok(Blockers {
        none: first.is_empty() && !walk.cut,
        first,
    })
}

/// Returns the holder or waiter behind an index entry if it blocks the request. `above` holds the request's owners.
pub(super) fn blocker(
    step: &mut Step<'_>,
    asked: &LockTicketRecord,
    met: &Met,
    above: &mut Above<'_>,
) -> Ruled<Option<Blocker>> {
    let path = LockPath::parse(&met.path)?;
    if met.holds {
        // Automatic locks of different checkouts protect different files.
        let are_apart =
            |lock: &LockRecord| lock.checkout.is_some() && asked.checkout.is_some() && lock.checkout != asked.checkout;
        let lock = step.get::<LockRecord>(&met.key)?;
        // An owner above is waiting for this one to finish. If its lock were in the way, both would wait forever.
        let lock = lock.filter(|lock| !asked.owner.starts_with(&lock.owner) && !are_apart(lock));
        return Ok(lock.map(|lock| Blocker::Holder(path, lock)));
    }
    match step.get::<LockTicketRecord>(&met.key)? {
        Some(waiter) if !asked.owner.starts_with(&waiter.owner) && !above.block(step, &waiter)? => {
            Ok(Some(Blocker::Waiter(path, waiter)))
        }
        _ => Ok(None),
    }
}

/// An owner and the owners above it, with what they hold.
pub(super) struct Above<'a> {
    owner: &'a str,
    /// The owners that hold anything, starting at the root, and whether any of their locks may be shared. Loaded on
    /// first use.
    holding: Option<Vec<(&'a str, bool)>>,
}

impl<'a> Above<'a> {
    pub(super) fn new(owner: &'a str) -> Self {
        Self { owner, holding: None }
    }

    fn holding(&mut self, step: &mut Step<'_>) -> Ruled<&[(&'a str, bool)]> {
        if self.holding.is_none() {
            let mut holding = Vec::new();
            for owner in lineage(self.owner) {
                let held = step.scan(&Range::under(&["held", owner]), PAGE)?;
                // There may be a shared lock beyond a full page, so let `forbid` search for it.
                let shares =
                    held.len() == PAGE || held.iter().any(|entry| entry.parts()[3] == LockMode::Shared.holding());
                if !held.is_empty() {
                    holding.push((owner, shares));
                }
            }
            self.holding = Some(holding);
        }
        Ok(self.holding.as_deref().unwrap_or_default())
    }

    fn block(&mut self, step: &mut Step<'_>, waiter: &LockTicketRecord) -> Ruled<bool> {
        for (owner, _) in self.holding(step)?.to_vec() {
            // A waiter below this owner isn't blocked by its locks, so it isn't waiting for them.
            if !waiter.owner.starts_with(owner) && holds(step, owner, &waiter.paths, holders(waiter.mode))? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns whether a request would upgrade one of these owners' shared locks to an exclusive one.
    pub(super) fn forbid(&mut self, step: &mut Step<'_>, asked: &LockTicketRecord) -> Ruled<bool> {
        for (owner, shares) in self.holding(step)?.to_vec() {
            if shares && asked.mode == LockMode::Exclusive && holds(step, owner, &asked.paths, &["hs"])? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Finds the owner's own newest confirmed lock with exactly the same paths, mode and checkout.
    pub(super) fn same_lock(&mut self, step: &mut Step<'_>, asked: &LockTicketRecord) -> Ruled<Option<LockRecord>> {
        let Some(first) = asked.paths.first() else {
            return Ok(None);
        };
        let owner = self.owner;
        // The owner itself comes last, if it holds anything.
        if self.holding(step)?.last().is_none_or(|(last, _)| *last != owner) {
            return Ok(None);
        }
        let parts = ["held", owner, first.as_str(), asked.mode.holding()];
        for entry in step
            .scan(&Range::under(&parts), limits::WORK_PER_STEP)?
            .into_iter()
            .rev()
        {
            let lock = step.get::<LockRecord>(entry.key())?;
            let is_same = |lock: &LockRecord| lock.paths == asked.paths && lock.checkout == asked.checkout;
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
    pub(super) fn token(&mut self, step: &mut Step<'_>, paths: &[LockPath]) -> Ruled<Option<Token>> {
        let covers = |lock: &LockRecord| {
            paths
                .iter()
                .all(|path| path.covering().iter().any(|p| lock.paths.contains(p)))
        };
        let mut token = None;
        for (owner, _) in self.holding(step)?.to_vec() {
            // A lock that covers every path also covers the first, so there's no need to search the others.
            let mut walk = Walk::new(step, &["held", owner], &paths[..1], &["h", "hs"], 0);
            while let Some(met) = walk.next(step)? {
                let lock = step.get::<LockRecord>(&met.key)?.filter(covers);
                token = token.max(lock.map(|lock| lock.token));
            }
        }
        Ok(token)
    }
}

/// Returns whether an owner holds a lock of these kinds that overlaps these paths. Locks held by the owners below it
/// don't count.
fn holds(step: &mut Step<'_>, owner: &str, paths: &[LockPath], kinds: &'static [&'static str]) -> Ruled<bool> {
    let mut walk = Walk::new(step, &["held", owner], paths, kinds, 0);
    Ok(walk.next(step)?.is_some())
}

/// Returns whether locking any of these paths would mean waiting for another owner. If there are very many locks, it
/// only checks some of them, which is good enough for a heuristic.
pub(in crate::machine) fn is_held_by_others(step: &mut Step<'_>, owner: &str, paths: &[LockPath]) -> Ruled<bool> {
    let mut walk = Walk::new(step, &["path"], paths, holders(LockMode::Exclusive), 0).at_most(limits::LOCKS_COMPARED);
    while let Some(met) = walk.next(step)? {
        if step
            .get::<LockRecord>(&met.key)?
            .is_some_and(|lock| !owner.starts_with(&lock.owner))
        {
            return Ok(true);
        }
    }
    Ok(false)
}
