//! What blocks a lock request: conflicting locks, and older conflicting waiters.
//!
//! Owners form a tree ([`crate::owner`]). The locks and waits of a request's owner and of the owners above it do not block it,
//! and neither does a waiter that waits for one of these locks: that would be waiting for itself.

use crate::ids::Token;
use crate::limits;
use crate::lock::{LockMode, LockPath};
use crate::machine::lock::overlap::{Met, PAGE, Walk, holders};
use crate::machine::step::{Ruled, Step};
use crate::owner::lineage;
use crate::record::{LockRecord, LockTicketRecord};
use crate::table::Range;

/// Most conflicts that an answer names, and blockers of a waiter that are looked at.
pub(super) const CONFLICTS: usize = 8;

/// What blocks a request, and the path on which it does.
pub(super) enum Blocker {
    Holder(LockPath, LockRecord),
    Waiter(LockPath, LockTicketRecord),
}

pub(super) struct Blockers {
    /// Some of them, holders of a path before its waiters.
    pub(super) first: Vec<Blocker>,
    /// True when there are none.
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
    // A search that was cut short proves nothing: a lock that it has not reached may conflict.
    Ok(Blockers {
        none: first.is_empty() && !walk.cut,
        first,
    })
}

/// Reads what an index entry stands for, if that blocks a request. `above` are the owners of the request.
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
        // An owner above waits for the end of this one. If its lock were in the way, both would wait for ever.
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
    /// The owners that hold anything, from the root on, and whether any of it may be shared; read at the first use.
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
                // Behind a full page there may be a shared lock. `forbid` then searches for it.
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
            // A waiter below this owner passes its locks, so it does not wait for them.
            if !waiter.owner.starts_with(owner) && holds(step, owner, &waiter.paths, holders(waiter.mode))? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Checks whether a request would turn a lock that these owners share into an exclusive one.
    pub(super) fn forbid(&mut self, step: &mut Step<'_>, asked: &LockTicketRecord) -> Ruled<bool> {
        for (owner, shares) in self.holding(step)?.to_vec() {
            if shares && asked.mode == LockMode::Exclusive && holds(step, owner, &asked.paths, &["hs"])? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Finds the newest confirmed lock of the owner itself with exactly these paths in this mode and for the same
    /// checkout.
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

    /// Finds the token that a lock on some paths shares with a lock of these owners: the highest of those that cover
    /// all paths.
    ///
    /// A resource that checks tokens so sees one holder, and accepts each of the owners in turn.
    pub(super) fn token(&mut self, step: &mut Step<'_>, paths: &[LockPath]) -> Ruled<Option<Token>> {
        let covers = |lock: &LockRecord| {
            paths
                .iter()
                .all(|path| path.covering().iter().any(|p| lock.paths.contains(p)))
        };
        let mut token = None;
        for (owner, _) in self.holding(step)?.to_vec() {
            // A lock that covers all paths also covers the first one, so the others need no search.
            let mut walk = Walk::new(step, &["held", owner], &paths[..1], &["h", "hs"], 0);
            while let Some(met) = walk.next(step)? {
                let lock = step.get::<LockRecord>(&met.key)?.filter(covers);
                token = token.max(lock.map(|lock| lock.token));
            }
        }
        Ok(token)
    }
}

/// Checks whether an owner holds something of these kinds that overlaps with these paths. What the owners below it hold
/// does not count.
fn holds(step: &mut Step<'_>, owner: &str, paths: &[LockPath], kinds: &'static [&'static str]) -> Ruled<bool> {
    let mut walk = Walk::new(step, &["held", owner], paths, kinds, 0);
    Ok(walk.next(step)?.is_some())
}

/// Checks whether a lock on any of these paths would wait for the lock of another owner. Of very many locks it looks at
/// some, which is enough for a guess.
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
